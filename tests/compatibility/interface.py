"""Rackstream's public interface as statements, one a line: `subject: what holds of it`.

A statement that begins with `needs` or `may be` is a demand on the user. All others are offers.
A break removes an offer, or adds a demand to a subject that the release had.
"""

import argparse
import inspect
import json
import re
import runpy
import sys
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from enum import Enum
from functools import reduce
from importlib import import_module
from pathlib import Path
from typing import Any, get_args, get_overloads
from unittest.mock import patch

import click
from ape.cli import ConnectedProviderCommand
from pydantic_core import PydanticUndefined

from rackstream.base import settings
from rackstream.chain import contract_releases
from rackstream.cli.root import COMMANDS
from scripts._toolchain.reference import rest_documents
from tests.compatibility.file_keys import files
from tests.compatibility.json_keys import json_keys
from tests.compatibility.manual import is_demand, shown, subject_of
from tests.compatibility.stored import RELEASES, ROOT
from tests.support.cli.command_tree import find_command

RECORD = RELEASES / "interface"
SCRIPTS = ("demo", "deploy", "up")

DOCUMENTED_IMPORTS = {
    "rackstream.client": (
        *("Answered", "ApiKey", "ApiKey.parse", "ApiKey.payer", "ApiKey.signer", "ask"),
        *("AsyncPayingTransport", "PayingTransport", "Terms", "Terms.from_record"),
        *("Balance", "ChainClient", "OwnReceipt", "Signer", "VoucherChannel", "Wallet"),
        *("Client", "Client.ask", "Client.balance", "Client.close", "Client.get"),
        *("Client.openai", "Client.receipts", "Client.stream", "Client.transport"),
        *("Client.ask_async", "Client.spending", "Spending"),
        *("BadApiKey", "GatewayUnavailable", "OfferRefused", "PaymentRefused"),
        *("RackstreamError", "SpendLimitReached"),
    ),
    "rackstream.domain.payments.model_statement": (
        "SignedModelStatement",
        "SignedModelStatement.from_json",
        "SignedModelStatement.verify",
    ),
    "rackstream.domain.payments.published_batches": (
        "PublishedBatch",
        "PublishedBatch.from_json",
        "PublishedBatch.require_root",
    ),
    "rackstream.domain.payments.receipts_token": (
        "ReceiptsToken",
        "ReceiptsToken.text",
        "receipts_request",
    ),
    "rackstream.cli.scripting": ("REHEARSAL", "deploy_script"),
    "rackstream.console.extras": ("ape_init_extras",),
}
"""What the docs of a release tell users to import."""

SERVICES = (
    *("access", "admissions", "agent", "audit", "client", "gateway", "keeper", "mcp", "ngram"),
    *("oracle", "statement", "web"),
)
"""Commands `rackstream NAME` that parse their arguments with argparse."""


def broken(released: Iterable[str], today: Iterable[str]) -> list[str]:
    """The released offers that are gone, and the demands that are new."""
    before, now = set(released), set(today)
    subjects = {subject_of(line) for line in before}
    return [
        *sorted(f"gone: {line}" for line in before - now if not is_demand(line)),
        *sorted(
            f"new: {line}"
            for line in now - before
            if is_demand(line) and subject_of(line) in subjects
        ),
    ]


# -- commands -------------------------------------------------------------------------------------


def scripts() -> Iterator[str]:
    """`ape run NAME`: options and arguments of every script."""
    for name in SCRIPTS:
        command = import_module(f"scripts.{name}").cli
        yield f"ape run: has {name}"
        if isinstance(command, ConnectedProviderCommand):
            yield f"{name}: --network takes a value"
        for parameter in command.params:
            for spelling in (*parameter.opts, *parameter.secondary_opts):
                yield from (f"{name}: {line}" for line in _of_click(spelling, parameter))


def _of_click(spelling: str, parameter: click.Parameter) -> Iterator[str]:
    if parameter.required:
        yield f"needs {spelling}"
    if getattr(parameter, "is_flag", False):
        yield f"{spelling} is a flag"
    elif isinstance(parameter.type, click.Choice):
        yield from (f"{spelling} takes {choice}" for choice in parameter.type.choices)
    else:
        yield f"{spelling} takes a value"
    if getattr(parameter, "multiple", False):
        yield f"{spelling} may stand several times"
    if parameter.envvar:
        yield f"{spelling} is read from {parameter.envvar}"
    # The default of ape's --verbosity is its logger's level at the time of the import.
    default = None if "--verbosity" in parameter.opts else parameter.default
    if isinstance(default, bytes):
        yield f"{spelling} is 0x{default.hex()} by default"
    elif default:
        yield f"{spelling} is {default} by default"


def verbs() -> Iterator[str]:
    """`rackstream NOUN VERB`, and the other commands that click parses."""
    for name in COMMANDS:
        yield from _of_command(f"rackstream {name}", find_command([name])[0])


def _of_command(path: str, command: click.Command) -> Iterator[str]:
    yield "{}: has {}".format(*path.rsplit(" ", 1))
    for name, inner in getattr(command, "commands", {}).items():
        yield from _of_command(f"{path} {name}", inner)
    arguments = [part for part in command.params if isinstance(part, click.Argument)]
    for parameter in command.params:
        # An argument's place is promised, not its name.
        places = [f"argument {arguments.index(parameter) + 1}"] if parameter in arguments else []
        for spelling in places or (*parameter.opts, *parameter.secondary_opts):
            yield from (f"{path}: {statement}" for statement in _of_click(spelling, parameter))


class _Parsed(Exception):
    def __init__(self, parser: argparse.ArgumentParser) -> None:
        self.parser = parser


def services() -> Iterator[str]:
    """Arguments of the services, as `rackstream NAME` and as `python -m MODULE`."""
    for name in SERVICES:
        yield from _of_parser(f"rackstream {name}", _parser_of("rackstream", name))
    sandbox = "rackstream.access.ssh_sandbox"
    with _fixed_machine():
        parser = _parser_of(sandbox)
    yield from _of_parser(sandbox, parser)


@contextmanager
def _fixed_machine() -> Iterator[None]:
    """Show 100 GB of memory and no GPU, so that defaults are the same on every machine."""
    memory = {"SC_PHYS_PAGES": 25_000_000, "SC_PAGE_SIZE": 4_000}
    with patch("os.sysconf", memory.__getitem__), patch.object(Path, "glob", return_value=[]):
        yield


def _parser_of(module: str, *arguments: str) -> argparse.ArgumentParser:
    def stop(parser: argparse.ArgumentParser, *_: object) -> None:
        raise _Parsed(parser)

    with (
        patch.object(argparse.ArgumentParser, "parse_args", stop),
        patch.object(sys, "argv", [module, *arguments]),
        warnings.catch_warnings(),
    ):
        # runpy warns if another test has imported the module.
        warnings.filterwarnings("ignore", ".*found in sys.modules", RuntimeWarning)
        try:
            runpy.run_module(module, run_name="__main__")
        except _Parsed as parsed:
            return parsed.parser
    raise AssertionError(f"{module} parses no arguments")


def _of_parser(name: str, parser: argparse.ArgumentParser) -> Iterator[str]:
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for command, inner in action.choices.items():
                yield f"{name}: has {command}"
                yield from _of_parser(f"{name} {command}", inner)
            continue
        for spelling in action.option_strings or [f"<{action.dest}>"]:
            yield f"{name}: has {spelling}"
            if action.required:
                yield f"{name}: needs {spelling}"
            yield from (f"{name}: {spelling} takes {choice}" for choice in action.choices or ())
            if action.default not in (None, argparse.SUPPRESS):
                yield f"{name}: {spelling} is {action.default} by default"


def console() -> Iterator[str]:
    """The verbs of `ape console`."""
    for verb, function in import_module("ape_console_extras").ape_init_extras().items():
        yield f"console: has {verb}"
        yield from _of_signature(verb, function)


def _of_signature(name: str, function: Callable[..., Any]) -> Iterator[str]:
    signature = inspect.signature(function).parameters
    parameters = [parameter for name, parameter in signature.items() if name != "self"]
    for place, parameter in enumerate(parameters, start=1):
        is_named = parameter.kind is parameter.KEYWORD_ONLY
        yield f"{name}: takes {parameter.name}" + ("" if is_named else f" as argument {place}")
        if parameter.default is parameter.empty:
            yield f"{name}: needs {parameter.name}"
        elif parameter.default is not None and not inspect.isfunction(parameter.default):
            yield f"{name}: {parameter.name} is {parameter.default} by default"


def imports() -> Iterator[str]:
    """What READMEs tell customers and issuers to import."""
    for module, names in DOCUMENTED_IMPORTS.items():
        for name in names:
            yield f"{module}: has {name}"
            found: Any = reduce(getattr, name.split("."), import_module(module))
            if callable(found) and not (inspect.isclass(found) and issubclass(found, Exception)):
                yield from _of_signature(f"{module}.{name}", found)


def library() -> Iterator[str]:
    """`import rackstream`: its names, the verbs of its classes, and the fields of their results."""
    package = import_module("rackstream")
    for name in package.__all__:
        yield f"rackstream: has {name}"
        found = getattr(package, name)
        if inspect.isfunction(found):
            yield from _of_call(f"rackstream.{name}", found)
        elif inspect.isclass(found) and not issubclass(found, Exception):
            yield from _of_class(name, found)
    results = import_module("rackstream.library.results")
    for name, found in inspect.getmembers(results, inspect.isclass):
        if found.__module__ == results.__name__:
            fields = getattr(found, "model_fields", ())
            yield from (f"results.{name}: has {field}" for field in fields)


def classes() -> Iterator[str]:
    """The members of each class that `rackstream.client` exports."""
    package = import_module("rackstream.client")
    for name in package.__all__:
        found = getattr(package, name)
        if inspect.isclass(found) and not issubclass(found, Exception):
            yield from _of_class(name, found)


def _of_class(name: str, kind: type) -> Iterator[str]:
    for member in {*dir(kind), *inspect.get_annotations(kind)}:
        if not member.startswith("_"):
            yield f"{name}: has {member}"
            method = getattr(kind, member, None)
            if inspect.isfunction(method) or inspect.ismethod(method):
                yield from _of_call(f"{name}.{member}", method)


def _of_call(name: str, function: Callable[..., Any]) -> Iterator[str]:
    """An overloaded function makes the offers of each overload, and only the demands of all."""
    forms = [set(_of_form(name, form)) for form in (function, *get_overloads(function))]
    yield from set.intersection(*forms)
    yield from (line for line in set.union(*forms) if not is_demand(line))


def _of_form(name: str, function: Callable[..., Any]) -> Iterator[str]:
    """A signature without `**options`. These are a command's flags, which `verbs` records."""
    parameters = inspect.signature(function).parameters.values()
    rest = {parameter.name for parameter in parameters if parameter.kind is parameter.VAR_KEYWORD}
    return (line for line in _of_signature(name, function) if line.split()[2] not in rest)


def make() -> Iterator[str]:
    """The targets of the Makefile with the variables that they read."""
    text = (ROOT / "Makefile").read_text()
    own = set(re.findall(r"^([A-Z_]+) :?=", text, re.MULTILINE)) | {"CURDIR"}
    for found in re.finditer(r"^([a-z-]+):(.*)\n((?:\t.*\n)*)", text, re.MULTILINE):
        target, described, recipe = found.groups()
        yield f"make: has {target}"
        named = re.findall(r"\b([A-Z_]+)=", described.partition("##")[2])
        read = re.findall(r"\$\(([A-Z_]+)\)", recipe)
        yield from (f"make {target}: reads {name}" for name in {*named, *read} - own)
        for kind in re.findall(r"^\t([a-z]+)\) ", recipe, re.MULTILINE):
            yield f"make {target}: KIND takes {kind}"


# -- settings -------------------------------------------------------------------------------------


def environment() -> Iterator[str]:
    """The variables that the services read."""
    for service in (*SERVICES, "payer"):
        model = getattr(settings, f"{service.title()}Settings")
        prefix = model.model_config["env_prefix"]
        for name, field in model.model_fields.items():
            alias = field.validation_alias
            variables = getattr(alias, "choices", None) or [f"{prefix}{name}".upper()]
            yield from (f"{service}: reads {variable}" for variable in variables)
            if field.is_required():
                yield f"{service}: needs {' or '.join(variables)}"
            for choice in _choices(field.annotation):
                yield f"{service}: {variables[0]} takes {choice}"
            default = field.default
            # An absolute path is a place in the code.
            if default not in (None, PydanticUndefined, ()) and not (
                isinstance(default, Path) and default.is_absolute()
            ):
                shown = default.value if isinstance(default, Enum) else default
                yield f"{service}: {variables[0]} is {shown} by default"


def _choices(annotation: Any) -> list[str]:
    kinds = (annotation, *get_args(annotation))
    return [
        member.value
        for kind in kinds
        if isinstance(kind, type) and issubclass(kind, Enum)
        for member in kind
    ]


# -- REST -----------------------------------------------------------------------------------------

_METHODS = ("get", "put", "post", "delete", "patch")


def rest() -> Iterator[str]:
    """Routes, parameters, bodies and answers of the services."""
    for service, document in rest_documents().items():
        for path, item in document["paths"].items():
            for method in (name for name in _METHODS if name in item):
                # What a path's parameter is called is no promise.
                route = f"{method.upper()} {re.sub('{.*?}', '{}', path)}"
                yield f"{service}: has {route}"
                yield from _of_operation(f"{service} {route}", item[method], document)


def _of_operation(
    subject: str, operation: Mapping[str, Any], document: Mapping[str, Any]
) -> Iterator[str]:
    for parameter in operation.get("parameters", ()):
        name = f"?{parameter['name']}"
        if parameter["in"] == "path":
            continue
        yield f"{subject}: has {name}"
        if parameter.get("required"):
            yield f"{subject}: needs {name}"
        for kind in _kinds(parameter["schema"], document):
            yield f"{subject}: {name} takes {kind}"
    body = operation.get("requestBody", {"content": {}})
    for content in body["content"].values():
        for path, schema, is_sure in _fields(content.get("schema", {}), document):
            yield f"{subject}: has body{path}"
            if is_sure:
                yield f"{subject}: needs body{path}"
            for kind in (*_kinds(schema, document), *_values(schema, document)):
                yield f"{subject}: body{path} takes {kind}"
    for status, answer in operation["responses"].items():
        yield f"{subject}: has {status}"
        if not status.startswith("2"):
            continue
        for content in answer.get("content", {}).values():
            for path, schema, is_sure in _fields(content.get("schema", {}), document):
                yield f"{subject}: has {status}{path}"
                if not is_sure:
                    yield f"{subject} {status}{path}: may be absent"
                for kind in _kinds(schema, document):
                    yield f"{subject} {status}{path}: may be {kind}"
                for value in _values(schema, document):
                    yield f"{subject} {status}{path}: says {value}"


def _branches(schema: Mapping[str, Any], document: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """The schemas that a value may have, references followed."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return _branches(document["components"]["schemas"][name], document)
    several = schema.get("anyOf") or schema.get("oneOf")
    if several:
        return [branch for option in several for branch in _branches(option, document)]
    return [schema]


def _kinds(schema: Mapping[str, Any], document: Mapping[str, Any]) -> list[str]:
    return [str(branch.get("type", "anything")) for branch in _branches(schema, document)]


def _values(schema: Mapping[str, Any], document: Mapping[str, Any]) -> list[str]:
    """Those of an enumeration."""
    return [
        str(choice) for branch in _branches(schema, document) for choice in branch.get("enum", ())
    ]


def _fields(
    schema: Mapping[str, Any], document: Mapping[str, Any], path: str = "", is_sure: bool = True
) -> Iterator[tuple[str, Mapping[str, Any], bool]]:
    """(path, schema, whether it is always there) of each field, at any depth."""
    branches = _branches(schema, document)
    is_sure = is_sure and len(branches) == 1
    for branch in branches:
        if "items" in branch:
            yield from _fields(branch["items"], document, f"{path}[]", is_sure)
        for name, field in branch.get("properties", {}).items():
            is_there = is_sure and name in branch.get("required", ())
            yield f"{path}.{name}", field, is_there
            yield from _fields(field, document, f"{path}.{name}", is_there)


# -- contracts ------------------------------------------------------------------------------------


def contracts() -> Iterator[str]:
    """Functions, events and errors of the contracts."""
    for contract, code in contract_releases.newest().contracts.items():
        for entry in code.abi:
            if entry["type"] in ("function", "event", "error"):
                yield f"{contract}: {entry['type']} {_signature(entry)}"


def _signature(entry: Mapping[str, Any]) -> str:
    inputs = ",".join(
        _type(one) + (" indexed" if one.get("indexed") else "") for one in entry["inputs"]
    )
    outputs = ",".join(map(_type, entry.get("outputs", ())))
    return f"{entry['name']}({inputs})" + (f" gives {outputs}" if outputs else "")


def _type(parameter: Mapping[str, Any]) -> str:
    kind = str(parameter["type"])
    if not kind.startswith("tuple"):
        return kind
    return f"({','.join(map(_type, parameter['components']))}){kind.removeprefix('tuple')}"


# -- the demo -------------------------------------------------------------------------------------


def demo(folder: Path) -> Iterator[str]:
    """The files that the demo wrote into its folder for people, and the fields of its summary."""
    for path in folder.rglob("*"):
        name = path.relative_to(folder).as_posix()
        if path.is_file() and not name.startswith((".", "state/")):
            # How many agents there are depends on the trace.
            yield f"demo: writes {re.sub('[0-9]+', 'N', name)}"
    yield from _of_json("summary.json", json.loads((folder / "summary.json").read_text()))


def _of_json(name: str, value: object, path: str = "") -> Iterator[str]:
    if isinstance(value, Mapping):
        for field, inner in value.items():
            yield f"{name}: has {path}.{field}"
            yield from _of_json(name, inner, f"{path}.{field}")
    elif isinstance(value, list):
        for inner in value:
            yield from _of_json(name, inner, f"{path}[]")


def broken_by_demo(folder: Path) -> list[str]:
    """What the manual shows of the demo's folder, and this one lacks."""
    return broken(released("demo"), demo(folder))


# -- releases -------------------------------------------------------------------------------------

INTERFACES: Mapping[str, Callable[[], Iterator[str]]] = {
    function.__name__: function
    for function in (
        scripts,
        verbs,
        services,
        console,
        imports,
        library,
        classes,
        make,
        environment,
        files,
        json_keys,
        rest,
        contracts,
    )
}


def released(interface: str) -> list[str]:
    """What the manual of the newest release shows of one interface."""
    return (RECORD / f"{interface}.txt").read_text().splitlines()


def record(demo_folder: Path, folder: Path) -> None:
    """Write what today's manual shows of each interface into a new folder."""
    folder.mkdir()
    written = {name: statements() for name, statements in INTERFACES.items()}
    for name, statements in {**written, "demo": demo(demo_folder)}.items():
        lines = (f"{line}\n" for line in shown(statements, ROOT))
        (folder / f"{name}.txt").write_text("".join(lines))
