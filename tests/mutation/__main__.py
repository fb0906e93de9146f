"""`make verify KIND=mutate`: make mutants, judge a sample, and hold what survives to account.

1. Copy the working tree as it is now: whatever changes meanwhile changes nothing here.
2. Make every mutant of the money code: of the contracts, or with `--python` of the package.
3. Draw the sample; judge it, the results of earlier runs on the same files taken as they are.
4. Write the report. Status 1 if too few were killed, or a survivor is not explained, or an
   explanation has nothing to explain.
"""

import argparse
import fcntl
import json
import signal
import sys
from collections.abc import Iterable, Sequence
from fnmatch import fnmatch
from pathlib import Path

from rich.console import Console
from rich.progress import (
    BarColumn,
    MofNCompleteColumn,
    Progress,
    TextColumn,
    TimeElapsedColumn,
    TimeRemainingColumn,
)

from tests.mutation.judging import Judge, Results, Verdict
from tests.mutation.mutants import Mutant, mutants_of
from tests.mutation.python_mutants import LOGIC, python_mutants_of
from tests.mutation.python_suites import FIRST_STAGE, FLOORS_WITH_FEATURES, PACKAGE, PythonSuites
from tests.mutation.report import REQUIRED, Report
from tests.mutation.sampling import SEED, sample
from tests.mutation.suites import Suites
from tests.mutation.survivors import EXPLAINED, explained, problems
from tests.mutation.syntax import Source, SourceError, trees
from tests.mutation.unreached import unreached_guards
from tests.mutation.workspace import JudgementError, Workspace, snapshot

ROOT = Path(__file__).resolve().parents[2]
CACHE = ROOT / ".toolchain" / "mutation"
REPORT = ROOT / "out" / "verify" / "mutation.json"
UNREACHED = REPORT.with_name("unreached.txt")

MONEY = (
    "contracts/share/*.sol",
    "contracts/revenue/*.sol",
    "contracts/compliance/*.sol",
    "contracts/payments/*.sol",
    "contracts/finance/*.sol",
    "contracts/market/*.sol",
    "contracts/oracle/*.sol",
    "contracts/access/*.sol",
    "contracts/registry/*.sol",
    "contracts/libraries/OperatingCost.sol",
)
PYTHON_MONEY = (
    f"{PACKAGE}domain/*.py",
    f"{PACKAGE}domain/*/*.py",
    f"{PACKAGE}domain/*/*/*.py",
    *(
        f"{PACKAGE}{floor}/*/{part}.py"
        for floor in FLOORS_WITH_FEATURES
        for part in ("plans", "plans/*", "*reader", "reader/*", "*/reader", "tasks")
    ),
)
SAMPLE = 120
"""Judged in well under forty minutes on two cores."""
WORKERS = 2
LOG_COLUMNS = 120


def main() -> None:
    arguments = _arguments()
    # As Ctrl-C: the runs in progress are ended, what they were about is tried again next time.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("mutate: ended from outside"))
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("mutate: another one is at work")
        _run(arguments)


def _run(arguments: argparse.Namespace) -> None:
    """Steps 1 to 4. Ends the process with what is wrong."""
    console = Console(highlight=False, width=None if sys.stdout.isatty() else LOG_COLUMNS)
    files = snapshot(ROOT)
    money = PYTHON_MONEY if arguments.python else MONEY
    only = arguments.only or money
    paths = [name for name in files if _matches(name, money) and _matches(name, only)]
    if not paths:
        sys.exit(f"mutate: none of the money code is {' or '.join(only)}")
    prefix = "python" if arguments.python else "tree"
    workspaces = [
        Workspace(ROOT, CACHE / f"{prefix}-{number}") for number in range(arguments.workers)
    ]
    for workspace in workspaces:
        workspace.fill(files)
    try:
        reasons = {
            key: why
            for key, why in explained(EXPLAINED.read_text()).items()
            if _matches(key[0], money) and _matches(key[0], only)
        }
        sources = [Source(path, files[path]) for path in paths]
        if arguments.python:
            suites = PythonSuites(files, CACHE / "coverage", is_quick=arguments.quick)
            made = [mutant for source in sources for mutant in python_mutants_of(source)]
        else:
            suites = Suites(files, is_quick=arguments.quick)
            for workspace in workspaces:
                workspace.allow_large_contracts()
            found = trees(workspaces[0].folder, paths)
            made = [mutant for tree in found for mutant in mutants_of(tree)]
        eligible = [mutant for mutant in made if mutant.operator in LOGIC or not arguments.logic]
        chosen = sample(eligible, arguments.mutants, arguments.seed)
        console.print(f"{len(made)} mutants of {len(paths)} files; {len(chosen)} are judged")
        judge = Judge(suites, Results(CACHE / "results.jsonl"), workspaces)
        if isinstance(suites, PythonSuites):
            _check_originals(console, judge, paths)
            _list_unreached(console, suites, sources)
        else:
            _check_originals(console, judge, dict.fromkeys(mutant.file for mutant in chosen))
        verdicts = _judge(console, judge, chosen)
    except (ValueError, SourceError, JudgementError) as error:
        sys.exit(f"mutate: {error}")
    report = Report(made, verdicts, reasons, LOGIC if arguments.python else ())
    REPORT.parent.mkdir(parents=True, exist_ok=True)
    REPORT.write_text(json.dumps(report.json(), indent=1) + "\n")
    for table in report.tables():
        console.print(table, "")
    if report.classes:
        by_units = float(report.required_score_of(FIRST_STAGE))
        by_all = float(report.required_score)
        console.print(f"logic: {by_units:.1%} killed by unit tests, {by_all:.1%} by both stages")
    wrong = problems(verdicts, made, reasons)
    if not report.is_enough:
        killed = float(report.required_score)
        wrong.append(f"{killed:.1%} killed, and {float(REQUIRED):.0%} are needed")
    if wrong:
        sys.exit("\n\n".join(wrong))


def _check_originals(console: Console, judge: Judge, paths: Iterable[str]) -> None:
    judge.check_originals(
        paths,
        lambda stage, result: console.print(
            f"{stage.name}: passes without a mutant, {result.seconds:.0f} s"
        ),
    )


def _list_unreached(console: Console, suites: PythonSuites, sources: Iterable[Source]) -> None:
    plans = (source for source in sources if "/plans" in source.path)
    lines = [line for plan in plans for line in unreached_guards(plan, suites.reach(plan.path))]
    UNREACHED.parent.mkdir(parents=True, exist_ok=True)
    UNREACHED.write_text("".join(f"{line}\n" for line in lines))
    console.print(f"no unit test reaches {len(lines)} refusals and warnings of plans: {UNREACHED}")


def _judge(console: Console, judge: Judge, mutants: Sequence[Mutant]) -> list[Verdict]:
    verdicts = []
    columns = (
        TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(),
        TimeElapsedColumn(), TimeRemainingColumn(),
    )  # fmt: skip
    with Progress(*columns, console=console) as progress:
        task = progress.add_task("mutants", total=len(mutants))
        for verdict in judge.judge(mutants):
            verdicts.append(verdict)
            progress.advance(task)
            if not console.is_terminal:
                progress.print(f"{len(verdicts)}/{len(mutants)} {verdict.outcome}")
            if verdict.outcome == "survived":
                progress.print(_diff(verdict.mutant), markup=False, soft_wrap=True)
    return verdicts


def _diff(mutant: Mutant) -> str:
    place = f"survived: {mutant.file}:{mutant.line} {mutant.where} ({mutant.operator})"
    return f"{place}\n  - {mutant.was}\n  + {mutant.now}"


def _matches(name: str, patterns: Sequence[str]) -> bool:
    # The star of a pattern would cross folders.
    return any(
        fnmatch(name, pattern) and name.count("/") == pattern.count("/") for pattern in patterns
    )


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tests.mutation", description=(__doc__ or "").split("\n")[0]
    )
    parser.add_argument("--mutants", type=_size, default=SAMPLE, help="how many, or all")
    parser.add_argument("--python", action="store_true", help="the package, not the contracts")
    parser.add_argument("--logic", action="store_true", help="with --python: draw only logic")
    parser.add_argument(
        "--only", nargs="+", metavar="PATTERN", help="some of the money code's files"
    )
    parser.add_argument(
        "--workers", type=_positive, default=WORKERS, help="how many are judged at once"
    )
    parser.add_argument("--seed", default=SEED, help="any word; another one draws another sample")
    parser.add_argument(
        "--quick", action="store_true", help="only the module's own tests: a lower bound"
    )
    return parser.parse_args()


def _size(text: str) -> int | None:
    """A number of mutants, or None for all."""
    return None if text == "all" else _positive(text)


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number from 1 on")
    return int(text)


if __name__ == "__main__":
    main()
