"""A pytest plugin that runs forge beside the Python tests, and ends with one count for both."""

import os
import re
import subprocess
import tempfile
from collections import Counter
from collections.abc import Generator
from contextlib import suppress

import psutil
import pytest

_TOTALS = re.compile(r"(?P<passed>\d+) tests? passed, (?P<failed>\d+) failed, (?P<skipped>\d+) sk")
_PROGRESS_SECONDS = 15


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--forge", metavar="PROFILE", help="also run `forge test` with this profile")


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    profile = config.getoption("forge")
    if profile is not None and not hasattr(config, "workerinput"):
        config.pluginmanager.register(ForgeRun(profile))


def forge_counts(output: str, status: int) -> Counter[str]:
    """Count forge's results. A run that breaks down, or finds no test, counts as a failure."""
    totals = _TOTALS.search(output)
    if totals is None:
        return Counter(failed=1)
    counts = Counter({outcome: int(number) for outcome, number in totals.groupdict().items()})
    return counts | Counter(failed=1) if status else counts


class ForgeRun:
    def __init__(self, profile: str) -> None:
        self._log = tempfile.NamedTemporaryFile("r", encoding="utf-8")  # noqa: SIM115
        with open(self._log.name, "w") as output:
            environment = {**os.environ, "FOUNDRY_PROFILE": profile}
            self._forge = subprocess.Popen(
                ["forge", "test"], env=environment, stdout=output, stderr=subprocess.STDOUT
            )

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> Generator[None]:
        yield
        if session.exitstatus not in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED):
            return
        terminal = session.config.pluginmanager.get_plugin("terminalreporter")
        counts = self._finish(terminal)
        counts.update({outcome: len(reports) for outcome, reports in terminal.stats.items()})
        failed = counts["failed"] + counts["error"]
        if failed:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        line = f"{counts['passed']} passed, {failed} failed"
        terminal.write_line(line, bold=True, red=bool(failed), green=not failed)

    def _finish(self, terminal: pytest.TerminalReporter) -> Counter[str]:
        output = ""
        while self._forge.poll() is None:
            output += self._log.read()
            suites = output.count("Suite result")
            terminal.write_line(f"forge: {suites} suites done" if suites else "forge: compiling")
            terminal.flush()
            with suppress(subprocess.TimeoutExpired):
                self._forge.wait(_PROGRESS_SECONDS)
        output += self._log.read()
        counts = forge_counts(output, self._forge.returncode)
        terminal.write_line(output if counts["failed"] else f"forge: {counts['passed']} passed")
        return counts

    def pytest_unconfigure(self) -> None:
        if self._forge.poll() is None:
            with suppress(psutil.NoSuchProcess):
                for compiler in psutil.Process(self._forge.pid).children(recursive=True):
                    compiler.terminate()
            self._forge.terminate()
        self._forge.wait()
        self._log.close()
