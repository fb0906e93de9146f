"""Defines the results of preflight checks, and prints them."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass
from enum import Enum

from rackstream.domain.errors import ConfigurationError, RackstreamError


class Verdict(Enum):
    """A check's result. GOOD is fine, BAD stops the service from working, and NOTED is a remark.
    UNCHECKED means that the check could not be made. Only BAD changes an exit status."""

    GOOD = "✓"
    BAD = "✗"
    NOTED = "–"
    UNCHECKED = "?"


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one preflight check. `subject` names its topic in a word or two. `remedy` says
    how to fix a problem, unless `text` already does. `extent` counts the affected things."""

    verdict: Verdict
    subject: str
    text: str
    remedy: str | None = None
    extent: int = 1

    def __str__(self) -> str:
        line = f"{self.verdict.value} {self.subject:<10} {self.text}"
        return line if self.remedy is None else f"{line}\n{'→':>12} {self.remedy}"


def good(subject: str, text: str) -> Finding:
    return Finding(Verdict.GOOD, subject, text)


def bad(subject: str, text: str, remedy: str | None = None) -> Finding:
    return Finding(Verdict.BAD, subject, text, remedy)


def noted(subject: str, text: str) -> Finding:
    return Finding(Verdict.NOTED, subject, text)


def unchecked(subject: str, text: str) -> Finding:
    return Finding(Verdict.UNCHECKED, subject, text)


async def run_steps(
    steps: Mapping[str, Callable[[], Awaitable[Finding]]],
) -> AsyncIterator[Finding]:
    """Run each check in `steps` and yield its finding. A check that raises yields a bad finding."""
    for subject, step in steps.items():
        try:
            yield await step()
        except RackstreamError as error:
            yield bad(subject, error.message)


async def report(findings: AsyncIterator[Finding]) -> int:
    """Print the findings as they come. Returns the exit status: 0 if no problem was found,
    otherwise 1.
    """
    problems = 0
    skipped = 0
    async for finding in findings:
        print(finding, flush=True)
        problems += finding.verdict is Verdict.BAD
        skipped += finding.verdict is Verdict.UNCHECKED
    if skipped:
        print(f"{skipped} not checked: see ? above")
    print("no problems found" if not problems else f"{problems} to be solved before the start")
    return min(problems, 1)


def report_invalid_settings(error: ConfigurationError) -> int:
    """Print each invalid setting as a finding, and return the exit status 1."""
    problems = error.value if isinstance(error.value, list) else [error.message]
    for problem in problems:
        print(bad("settings", str(problem)))
    return 1
