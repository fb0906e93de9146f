"""The keys that each command prints with `--json`. The library returns them as `Outcome.details`.

Commands build most of these keys by hand, and some only in rare states, so they are read from the
source. The search starts at a command's function, and follows every call that passes on `run`.
"""

import ast
import inspect
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

import click

import rackstream
from rackstream.cli.root import COMMANDS
from rackstream.kit.cli.json_output import camel_case
from rackstream.kit.cli.run import Run
from tests.support.cli.command_tree import find_command

PACKAGE = Path(rackstream.__file__).parent
MAX_DEPTH = 6
CONTAINERS = {"dict", "list", "Mapping", "Sequence", "tuple", "Any", "object", "str", "None"}


@dataclass(frozen=True)
class Definition:
    """A function, method or class, and the dotted name of its module."""

    module: str
    node: ast.AST


@dataclass
class Source:
    """The package's definitions by name, and the modules that each module imports."""

    definitions: dict = field(default_factory=lambda: defaultdict(list))
    imports: dict = field(default_factory=lambda: defaultdict(set))
    library_verbs: list = field(default_factory=list)

    def find(self, name: str | None, module: str) -> list[Definition]:
        """The definitions that `name` can mean in `module`: its own, or else imported ones."""
        named = self.definitions.get(name, [])
        own = [found for found in named if found.module == module]
        return own or [found for found in named if found.module in self.imports[module]]


@cache
def _source() -> Source:
    source = Source()
    for path in PACKAGE.rglob("*.py"):
        module = ".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts)
        for node in ast.walk(ast.parse(path.read_text())):
            match node:
                case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                    source.definitions[node.name].append(Definition(module, node))
                case ast.ImportFrom(module=parent, names=names):
                    source.imports[module] |= {parent, *(f"{parent}.{a.name}" for a in names)}
                case ast.Call(func=ast.Name(id="Verb"), args=[ast.Constant(verb), action, *_]):
                    source.library_verbs.append((verb, _last_name(action), module))
    return source


def _last_name(node: ast.AST) -> str | None:
    return getattr(node, "attr", None) or getattr(node, "id", None)


def _names(node: ast.AST) -> set[str]:
    return {part.id for part in ast.walk(node) if isinstance(part, ast.Name)}


def _assigned(name: str, scope: Definition) -> Iterator[ast.AST]:
    """The values that a function assigns or appends to a variable, or draws it from in a loop."""
    for node in ast.walk(scope.node):
        match node:
            case (
                ast.Assign(targets=[ast.Name(id=target)], value=value)
                | ast.AugAssign(target=ast.Name(id=target), value=value)
                | ast.AnnAssign(target=ast.Name(id=target), value=value)
                | ast.Call(func=ast.Attribute(ast.Name(id=target), "append"), args=[value])
                | ast.comprehension(target=ast.Name(id=target), iter=value)
            ) if target == name:
                yield value


def _classes_in(annotation: ast.AST | None, scope: Definition) -> list[Definition]:
    names = map(_last_name, ast.walk(annotation)) if annotation else ()
    named = (found for name in names for found in _source().find(name, scope.module))
    return [found for found in named if isinstance(found.node, ast.ClassDef)]


def _classes_of(node: ast.AST, scope: Definition, depth: int = 0) -> list[Definition]:
    """The classes of an expression's value or of its entries, as far as annotations tell."""
    match node:
        case ast.Await(value=value):
            return _classes_of(value, scope, depth)
        case ast.Name(id=name) if depth < MAX_DEPTH:
            values = list(_assigned(name, scope))
            inferred = [kind for value in values for kind in _classes_of(value, scope, depth + 1)]
            return inferred if values else _classes_in(node, scope)
        case ast.Call(func=function):
            kinds = []
            for found in _meanings(function, scope, depth):
                is_class = isinstance(found.node, ast.ClassDef)
                kinds += [found] if is_class else _classes_in(found.node.returns, found)
            return kinds
    return []


def _meanings(node: ast.AST, scope: Definition, depth: int = 0) -> list[Definition]:
    """The functions, methods or classes that a name or an attribute can mean."""
    name = _last_name(node)
    owners = _classes_of(node.value, scope, depth) if isinstance(node, ast.Attribute) else []
    if not owners:
        return _source().find(name, scope.module)
    return [
        Definition(owner.module, member)
        for owner in owners
        for member in owner.node.body
        if getattr(member, "name", None) == name
    ]


class _Search:
    """Collects the keys of one command."""

    def __init__(self) -> None:
        self.keys: set[str] = set()
        self._seen: set[tuple[str, ast.AST]] = set()

    def _is_new(self, purpose: str, node: ast.AST) -> bool:
        is_new = (purpose, node) not in self._seen
        self._seen.add((purpose, node))
        return is_new

    def in_command(self, scope: Definition) -> None:
        if not self._is_new("command", scope.node):
            return
        for call in (node for node in ast.walk(scope.node) if isinstance(node, ast.Call)):
            name = _last_name(call.func)
            arguments = [*call.args, *(keyword.value for keyword in call.keywords)]
            if name in ("say", "report"):
                self._in_keywords(call, scope)
            elif name in ("show", "dumps") and call.args:
                self.in_value(call.args[0], scope)
            elif {"run", "is_json"} & set(map(_last_name, arguments)):
                # `partial(helper, run)` and `verb.call(run)` name the function in another place.
                owner = _last_name(getattr(call.func, "value", call.func))
                for callee in (name, owner, *map(_last_name, call.args[:1])):
                    for found in _source().find(callee, scope.module):
                        self.in_command(found)

    def _in_keywords(self, call: ast.Call, scope: Definition) -> None:
        for keyword in call.keywords:
            self.keys |= {keyword.arg} - {None}
            self.in_value(keyword.value, scope)

    def in_value(self, node: ast.AST, scope: Definition) -> None:
        if not self._is_new("value", node):
            return
        match node:
            case ast.Name(id=name):
                self._in_variable(name, scope)
            case ast.Call():
                self._in_result(node, scope)
            case ast.Attribute(attr="document"):
                for found in _meanings(node, scope):
                    self._in_definition(found)
            case ast.Dict(keys=keys, values=values):
                self.keys |= {key.value for key in keys if isinstance(key, ast.Constant)}
                for value in values:
                    self.in_value(value, scope)
            case ast.ListComp(elt=value) | ast.DictComp(value=value) | ast.Await(value=value):
                self.in_value(value, scope)
            case ast.BinOp() | ast.BoolOp() | ast.IfExp() | ast.List() | ast.Starred():
                for part in ast.iter_child_nodes(node):
                    if part is not getattr(node, "test", None):
                        self.in_value(part, scope)

    def _in_variable(self, name: str, scope: Definition) -> None:
        """Follow everything that the function assigns or appends to a variable."""
        if not self._is_new(f"variable {name}", scope.node):
            return
        for value in _assigned(name, scope):
            self.in_value(value, scope)
        for node in ast.walk(scope.node):
            match node:
                case ast.arg(arg=parameter, annotation=annotation) if parameter == name:
                    self._in_type(annotation, scope)
                case ast.Assign(
                    targets=[ast.Subscript(ast.Name(id=target), ast.Constant(key))], value=value
                ) if target == name:
                    self.keys.add(key)
                    self.in_value(value, scope)
                case ast.For(target=target, iter=items) if name in _names(items):
                    # A loop that completes the entries of a list.
                    for entry in _names(target):
                        self._in_variable(entry, scope)

    def _in_result(self, call: ast.Call, scope: Definition) -> None:
        name = _last_name(call.func)
        if name in ("plain", "list", "sorted", "asdict", "vars") and call.args:
            self.in_value(call.args[0], scope)
        elif name in ("from_record", "of") and isinstance(call.func, ast.Attribute):
            self._in_type(call.func.value, scope)
        else:
            for found in _meanings(call.func, scope):
                self._in_definition(found)

    def _in_definition(self, found: Definition) -> None:
        if isinstance(found.node, ast.ClassDef):
            self._in_class(found)
            return
        returns = found.node.returns
        if not _names(returns) <= CONTAINERS:
            self._in_type(returns, found)
            return
        for node in ast.walk(found.node):
            if isinstance(node, ast.Return) and node.value:
                self.in_value(node.value, found)

    def _in_type(self, annotation: ast.AST | None, scope: Definition) -> None:
        for found in _classes_in(annotation, scope):
            self._in_class(found)

    def _in_class(self, found: Definition) -> None:
        """Add the fields of a JSON model or a dataclass."""
        if not self._is_new("class", found.node):
            return
        for base in found.node.bases:
            self._in_type(base, found)
        for member in found.node.body:
            if isinstance(member, ast.AnnAssign) and not member.target.id.startswith("_"):
                self.keys.add(camel_case(member.target.id))
                self._in_type(member.annotation, found)


def keys_of(name: str, module: str) -> set[str]:
    """The keys that a command's function prints, at any depth."""
    search = _Search()
    for found in _source().find(name, module):
        search.in_command(found)
    return {key for key in search.keys if isinstance(key, str)}


def _literal_keys(function) -> set[str]:
    """The keys of the dictionaries that a function writes out."""
    search = _Search()
    (found,) = _source().find(function.__name__, function.__module__)
    for node in ast.walk(found.node):
        if isinstance(node, ast.Dict | ast.BinOp):
            search.in_value(node, found)
    return search.keys


def _of_command(path: str, command: click.Command) -> Iterator[str]:
    for name, inner in getattr(command, "commands", {}).items():
        yield from _of_command(f"{path} {name}", inner)
    if any("--json" in parameter.opts for parameter in command.params):
        function = inspect.unwrap(getattr(command, "action", command.callback))
        keys = keys_of(function.__name__, function.__module__)
        yield from (f"{path} --json: has {key}" for key in keys)


def json_keys() -> Iterator[str]:
    """The keys of each command, of all commands that send, and of the library's own verbs."""
    for name in COMMANDS.keys() - {"run"}:
        yield from _of_command(f"rackstream {name}", find_command([name])[0])
    shared = set().union(*(_literal_keys(function) for function in (Run.print_json, Run.mined)))
    yield from (f"every command that sends --json: has {key}" for key in shared)
    for verb, function, module in _source().library_verbs:
        yield from (f"Outcome.details of {verb}: has {key}" for key in keys_of(function, module))
