"""The last line of `make test` never hides a failure of forge."""

import pytest

from tests.support.plugins.with_forge import forge_counts

TOTALS = "Ran 2 test suites in 1s (2s CPU time): {passed} tests passed, {failed} failed, 0 skipped"


@pytest.mark.parametrize(
    ("output", "status", "expected"),
    [
        pytest.param(TOTALS.format(passed=7, failed=0), 0, (7, 0), id="all pass"),
        pytest.param(TOTALS.format(passed=7, failed=3), 1, (7, 3), id="failures"),
        pytest.param(TOTALS.format(passed=7, failed=0), -9, (7, 1), id="killed"),
        pytest.param("Error: Compiler run failed", 1, (0, 1), id="does not compile"),
        pytest.param("No tests found in project!", 0, (0, 1), id="no tests"),
    ],
)
def test_forge_counts__output_and_exit_status__give_the_passed_and_failed_counts(
    output, status, expected
):
    """A run that is killed, does not compile or finds no tests counts as one failure."""
    counts = forge_counts(output, status)
    assert (counts["passed"], counts["failed"]) == expected
