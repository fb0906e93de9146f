"""Selects the tests that judge a Python mutant.

1. The unit tests that reach its line, nearest first. To find them, the unit tests run once under
   coverage, a folder at a time. A new test repeats only its own file.
2. The page tests and stories, which check most of what the readers compute.
"""

import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cached_property
from hashlib import sha256
from pathlib import Path, PurePosixPath

from coverage import CoverageData

from tests.mutation.mutants import Mutant
from tests.mutation.python_mutants import ON_IMPORT
from tests.mutation.suites import Stage, Suites

PACKAGE = "api/rackstream/"
FLOORS_WITH_FEATURES = ("oracle", "own", "sell", "finance", "invest")
FIRST_STAGE = "unit"
SECOND_STAGE = "pages and stories"
SECONDS = 120
"""After this time, a mutant's remaining unit tests are skipped."""

_UNIT = "tests/unit/"
_PAGES_AND_STORIES = (
    "tests/integration/test_web",
    "tests/e2e/test_deal.py",
    "tests/e2e/advice/test_",
    "tests/browser/test_journeys.py",  # Last: pytest-asyncio fails after Playwright.
)
_NOT_OF_THE_PACKAGE = ("symbolic", "toolchain")
_PYTEST = (sys.executable, "-m", "pytest", "-x", "-q", "-p", "no:cacheprovider")


class PythonSuites(Suites):
    def __init__(self, files: Mapping[str, bytes], cache: Path, *, is_quick: bool = False) -> None:
        super().__init__(files, is_quick=is_quick)
        self._cache = cache
        self._reach: dict[str, dict[int, set[str]]] = {}

    def stages(self, source: str) -> list[Stage]:
        """The second stage, and the coverage runs that are still missing."""
        runs = [run for folder, run in self._coverage_runs.items() if self._judges(folder, source)]
        return [*self._second_stage(), *runs]

    def passed(self, stage: Stage) -> None:
        """Link each test file of a coverage run to its data."""
        for name in self._test_files.keys() & set(stage.command):
            self._test_files[name].symlink_to(Path(stage.environment["COVERAGE_FILE"]).name)

    def stages_of(self, mutant: Mutant) -> list[Stage]:
        return [*self._unit_stage(mutant), *self._second_stage()]

    def _second_stage(self) -> list[Stage]:
        tests = [test for start in _PAGES_AND_STORIES for test in sorted(self._below(start))]
        if self._is_quick or not tests:
            return []
        stage = Stage(SECOND_STAGE, (*_PYTEST, *tests), self._inputs(set(tests)), is_forge=False)
        return [replace(stage, kills_on_import=True)]

    def _unit_stage(self, mutant: Mutant) -> list[Stage]:
        reach = self.reach(mutant.file)
        if mutant.where == ON_IMPORT:
            tests = self._importers(mutant.file).union(*reach.values())
        else:
            tests = reach.get(mutant.line, set())
        if not tests:
            return []
        files = {_file_of(test) for test in tests}
        # A file that runs whole includes its single tests.
        needed = (test for test in tests if test in files or _file_of(test) not in tests)
        ordered = sorted(needed, key=lambda test: (_distance(mutant.file, test), test))
        limits = (f"--session-timeout={SECONDS}", f"--timeout={SECONDS}")
        command = (*_PYTEST, *limits, *ordered)
        stage = Stage(FIRST_STAGE, command, self._inputs(files), is_forge=False)
        return [replace(stage, seconds=3 * SECONDS, kills_on_import=True)]

    def reach(self, source: str) -> dict[int, set[str]]:
        """The tests that run each line. The coverage runs must have passed."""
        if source not in self._reach:
            files_by_data = defaultdict(set)
            for name, link in self._test_files.items():
                if self._judges(_test_folder(name), source):
                    files_by_data[link.resolve(strict=True)].add(name)
            tests = defaultdict(set)
            for data, files in files_by_data.items():
                for line, test in _covered(data, source):
                    if _file_of(test) in files:
                        tests[line].add(test)
            self._reach[source] = dict(tests)
        return self._reach[source]

    def _importers(self, source: str) -> set[str]:
        """The test files that import from a source. They can check a constant without any call."""
        module = source.removeprefix("api/").removesuffix(".py").replace("/", ".")
        return {
            name
            for name in self._test_files
            if self._judges(_test_folder(name), source)
            and f"from {module} import".encode() in self.files[name]
        }

    def _judges(self, folder: str, source: str) -> bool:
        return not self._is_quick or folder == _own_folder(source)

    @cached_property
    def _test_files(self) -> dict[str, Path]:
        """Each test file, with the link to its coverage data. Any change gives it another link."""
        shared = Stage("", (), self._shared_inputs).key(self.files)
        return {
            name: self._cache / sha256(f"{shared} {name} ".encode() + self.files[name]).hexdigest()
            for name in self._below(_UNIT)
            if _is_test(name) and _test_folder(name) not in _NOT_OF_THE_PACKAGE
        }

    @cached_property
    def _coverage_runs(self) -> dict[str, Stage]:
        folders = defaultdict(set)
        for name, link in self._test_files.items():
            if not link.exists():
                folders[_test_folder(name)].add(name)
        self._cache.mkdir(parents=True, exist_ok=True)
        runs = {}
        for folder, tests in sorted(folders.items()):
            command = (*_PYTEST, "--cov", "--cov-context=test", "--cov-report=", *sorted(tests))
            stage = Stage(_UNIT + folder, command, self._inputs(tests), is_forge=False)
            data = self._cache / stage.key(self.files)
            runs[folder] = replace(stage, environment={"COVERAGE_FILE": str(data)})
        return runs

    def _inputs(self, tests: set[str]) -> frozenset[str]:
        return self._shared_inputs | tests

    @cached_property
    def _shared_inputs(self) -> frozenset[str]:
        return frozenset(name for name in self.files if not _is_test(name))


def _covered(file: Path, source: str) -> Iterator[tuple[int, str]]:
    """Yield each line of a source with each test that ran it."""
    data = CoverageData(file)
    data.read()
    for path in data.measured_files():
        if path.endswith(f"/{source}"):
            for line, contexts in data.contexts_by_lineno(path).items():
                yield from ((line, _test_of(context)) for context in contexts if context)


def _is_test(name: str) -> bool:
    return PurePosixPath(name).name.startswith("test_") or name.endswith(".t.sol")


def _test_of(context: str) -> str:
    """Turn pytest-cov's `file::test[case]|phase` into an argument for pytest. A fixture may be
    shared, and only its first user is named, so it stands for the whole file."""
    test, _, phase = context.rpartition("|")
    return test.partition("[")[0] if phase == "run" else _file_of(test)


def _file_of(test: str) -> str:
    return test.partition("::")[0]


def _folder_of(path: str) -> str:
    """A path's floor, feature or contract module."""
    folders = PurePosixPath(path).parent.parts
    has_rooms = path.startswith((*FLOORS_WITH_FEATURES, "host", "contracts"))
    return "/".join(folders[: 2 if has_rooms else 1])


def _test_folder(test: str) -> str:
    return _folder_of(test.removeprefix(_UNIT))


def _own_folder(source: str) -> str:
    return _folder_of(source.removeprefix(PACKAGE))


def _distance(source: str, test: str) -> tuple[bool, bool]:
    """Tests of the source's own folder come first, and among them those named after it."""
    file = _file_of(test)
    return _test_folder(file) != _own_folder(source), PurePosixPath(source).stem not in file
