"""Which tests judge the mutants of a source: those that kill fastest first.

1. forge's tests of the source's own module, with few runs: seconds. Where only the mutant is
   compiled, searches cost more than the compiler, so a run with one try of each comes first.
   A module without forge tests has its own unit tests here.
2. The unit tests of every module that uses the source, on a chain.
3. Every forge test that uses the source, as `make test-all` runs it.
4. The models, where one is of a module that uses the source.
"""

import hashlib
import os
import re
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

from rackstream.kit.deployment.contract_build import dependents
from tests.mutation.mutants import Mutant

CODE_SIZE = 1_000_000
"""A mutant may be larger than EIP-170 allows, and so is what is compiled without the optimiser."""

_FORGE = {
    "FOUNDRY_OPTIMIZER": "false",  # A third of the time, and the same program.
    "FOUNDRY_INVARIANT_SHRINK_RUN_LIMIT": "0",  # That a search fails is enough.
    "FOUNDRY_DYNAMIC_TEST_LINKING": "false",  # Only for `_LINKED_MODULES`.
}
_FEW = {
    "FOUNDRY_FUZZ_RUNS": "32",
    "FOUNDRY_INVARIANT_RUNS": "8",
    "FOUNDRY_INVARIANT_DEPTH": "50",
}
_ONCE = dict.fromkeys(_FEW, "1")
LINKED_ARTIFACTS = ".toolchain/forge/linked/out"
_LINKED = {
    "FOUNDRY_DYNAMIC_TEST_LINKING": "true",  # Tests deploy from artifacts, also with `new`.
    # The metadata differs between forge and `artifacts.py`, and Enforcement compares a code hash.
    "FOUNDRY_CBOR_METADATA": "false",
    "FOUNDRY_BYTECODE_HASH": "none",
    "FOUNDRY_OUT": LINKED_ARTIFACTS,
    "FOUNDRY_CACHE_PATH": ".toolchain/forge/linked/cache",
}
_LINKED_MODULES = {"finance", "market"}
"""No test deploys these in a free function, where dynamic linking would keep the old bytecode."""
_CORE_MODELS = ("holding", "stream", "waterfall")
_MODELS = {
    "share": _CORE_MODELS,
    "revenue": _CORE_MODELS,
    "compliance": _CORE_MODELS,
    "finance": ("facility",),
    "market": ("market",),
}
"""Each module's model tests, by how their names start after `tests/model/test_`."""

_SETTINGS = ("package-lock.json", "requirements.lock", "foundry.toml", "ape-config.yaml")
_IMPORT = re.compile(r'^\s*import\b[^;]*?"(\.[^"]+)"\s*;', re.MULTILINE)
_FORGE_FAILURE = re.compile(
    # forge prints an error that it cannot decode as text, which may hold line breaks.
    r"^\[FAIL(?:: (?P<why>(?s:.*?)))?(?:; counterexample.*)?\]"
    # An invariant's name stands behind the calls that broke it.
    r"(?:\n\t\[Sequence\].*\n(?:\t\t.*\n)*)? (?P<test>\w+)\(",
    re.MULTILINE,
)
_PYTEST_FAILURE = re.compile(r"^(?:FAILED|ERROR) (?P<test>\S+)(?: - (?P<why>.*))?", re.MULTILINE)
_IMPORT_FAILURE = re.compile(r"(?:ERROR collecting|while loading conftest) '?(?P<file>[^\s']+)")
_OUT_OF_TIME = "session-timeout: "
"""How pytest-timeout says that it skipped the remaining tests."""
DOES_NOT_COMPILE = 90
"""What `run_pytest` ends with for a source that the compiler refuses."""


@dataclass(frozen=True)
class Stage:
    """One run of some tests."""

    name: str
    command: tuple[str, ...]
    inputs: frozenset[str]
    """Files that decide how it ends, by their paths."""
    environment: Mapping[str, str] = field(default_factory=dict)
    is_forge: bool = True
    rebuilt: tuple[str, ...] = ()
    """The sources whose artifacts carry the mutant. If there are none, its source is changed."""
    seconds: float | None = None
    """How long it may take on a mutant. By default, its time on the original decides."""
    kills_on_import: bool = False
    """Whether a test file that cannot be imported is the mutant's fault, and not a broken tool."""

    def key(self, files: Mapping[str, bytes]) -> str:
        """The same for the same command on the same files, some of them replaced by `files`."""
        said = repr((self.command[1:], sorted(self.environment.items())))
        digest = hashlib.sha256(said.encode())
        for name in sorted(self.inputs):
            digest.update(name.encode() + hashlib.sha256(files[name]).digest())
        return digest.hexdigest()

    def outcome(self, status: int, output: str) -> tuple[str, str] | None:
        """("survived" | "killed" | "invalid", what failed and why); None if none can be said."""
        if status == 0:
            return "survived", ""
        if (self.is_forge and "Compiler run failed" in output) or status == DOES_NOT_COMPILE:
            return "invalid", ""
        if self.kills_on_import and (failed := _IMPORT_FAILURE.search(output)):
            return "killed", f"{failed['file']}: failed on import"
        failure = (_FORGE_FAILURE if self.is_forge else _PYTEST_FAILURE).search(output)
        if failure is None and _OUT_OF_TIME in output:
            return "survived", ""
        if failure is None or status != 1:
            return None
        return "killed", f"{failure['test']}: {failure['why'] or 'failed'}"


class Suites:
    """The tests of one state of the repository, and what each of them reads."""

    def __init__(self, files: Mapping[str, bytes], *, is_quick: bool = False) -> None:
        self._is_quick = is_quick
        self.files = {name: content for name, content in files.items() if _decides(name)}

    def stages(self, source: str) -> list[Stage]:
        """The runs that judge a source's mutants, in order; if quick, only its module's own."""
        users = dependents(self._imports, {source})
        module = source.split("/")[1]
        tests = sorted(name for name in users if name.endswith(".t.sol"))
        own = [name for name in tests if name.startswith(f"tests/invariant/{module}/")]
        modules = {name.split("/")[1] for name in users if name.startswith("contracts/")}
        folders = (f"tests/unit/contracts/{module}" for module in sorted(modules))
        units = [folder for folder in folders if self._below(f"{folder}/")]
        names = (name for module in modules for name in _MODELS.get(module, ()))
        models = sorted(self._below(*(f"tests/model/test_{name}" for name in names)))
        linking = _LINKED if module in _LINKED_MODULES else {}
        # Each run of the promises goes on until a sale, however few calls it was given.
        examples = [name for name in own if not name.endswith("PromisesInvariants.t.sol")]
        first = [
            *([self._forge("examples", examples, _ONCE | linking)] if own and linking else []),
            *([self._forge("forge", own or tests, _FEW | linking)] if tests else []),
        ]
        own_units = self._own_units(source)
        if tests and own_units and not own:
            # Other modules' forge tests only set this one up.
            first = [self._pytest("own unit", own_units)]
        elif own and own_units and self._is_quick:
            first.append(self._pytest("own unit", own_units))
        later = [
            *([self._pytest("unit", units)] if units else []),
            *([self._forge("forge at length", tests, linking)] if tests else []),
            *([self._pytest("model", models)] if models else []),
        ]
        rebuilt = tuple(sorted(name for name in users if name.startswith("contracts/")))
        return [
            replace(stage, rebuilt=rebuilt) if linking and stage.is_forge else stage
            for stage in ((first or later[:1]) if self._is_quick else first + later)
        ]

    def stages_of(self, mutant: Mutant) -> list[Stage]:
        return self.stages(mutant.file)

    def passed(self, stage: Stage) -> None:
        """Called for each stage that has passed on the original."""

    def _own_units(self, source: str) -> list[str]:
        """The unit tests of a source's module: first those named after it, last after another."""
        module = source.split("/")[1]

        def rank(test: str) -> tuple[int, str]:
            name = Path(test).stem.removeprefix("test_").replace("_", "")
            sources = self._below(f"contracts/{module}/")
            named = {source for source in sources if name.startswith(Path(source).stem.lower())}
            return (0 if source in named else 2 if named else 1), test

        return sorted(self._below(f"tests/unit/contracts/{module}/test_"), key=rank)

    def _forge(self, name: str, tests: list[str], settings: Mapping[str, str]) -> Stage:
        threads = max(1, (os.cpu_count() or 2) // 2)
        command = ("forge", "test", "--fail-fast", "--threads", str(threads))
        size = ("--code-size-limit", str(CODE_SIZE))
        inputs = self._needed(tests) | {name for name in _SETTINGS if name in self.files}
        where = ["--match-path", "{" + ",".join(tests) + "}" if len(tests) > 1 else tests[0]]
        if _LINKED.items() <= settings.items():
            # With dynamic linking, any filter makes forge compile all ABIs again in every run.
            others = sorted(
                path for path in self._below("tests/") - inputs if path.endswith(".sol")
            )
            where = [f"--skip={path}" for path in others]
        return Stage(name, (*command, *size, *where), inputs, {**_FORGE, **settings})

    def _pytest(self, name: str, tests: list[str]) -> Stage:
        command = (sys.executable, "-m", "tests.mutation.run_pytest", *tests)
        inputs = {
            file
            for file in self._below("contracts/", "api/", "tests/support/")
            | self._below(*(test if test.endswith(".py") else f"{test}/" for test in tests))
            | self._below(*(f"{Path(test).parent}/conftest.py" for test in tests))
            | self._below("tests/model/", "tests/conftest.py", "pyproject.toml", *_SETTINGS)
            if not file.startswith("tests/model/test_") or file in tests
        }
        return Stage(name, command, frozenset(inputs), is_forge=False)

    def _below(self, *prefixes: str) -> set[str]:
        return {name for name in self.files if name.startswith(prefixes)}

    @cached_property
    def _imports(self) -> dict[str, frozenset[str]]:
        return {
            name: frozenset(
                os.path.normpath(Path(name).parent / target)
                for target in _IMPORT.findall(content.decode())
            )
            for name, content in self.files.items()
            if name.endswith(".sol")
        }

    def _needed(self, sources: list[str]) -> frozenset[str]:
        """Some sources with all that they import, directly or not."""
        needed: set[str] = set()
        waiting = list(sources)
        while waiting:
            name = waiting.pop()
            if name not in needed:
                needed.add(name)
                waiting.extend(self._imports[name])
        return frozenset(needed)


def _decides(name: str) -> bool:
    """Whether a file could decide how a test of money ends."""
    is_code = name.endswith((".sol", ".py", ".js", ".json")) or name in _SETTINGS
    return (is_code or name == "pyproject.toml") and not name.startswith("tests/mutation/")
