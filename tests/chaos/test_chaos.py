"""A short replay under every fault, and what makes a long one worth its time."""

from collections import Counter
from itertools import pairwise

import pytest

from tests.chaos.changes import EquivocatorSlashed, ReporterReplaced
from tests.chaos.drawing import drawn
from tests.chaos.faults import CHANGES, DISPUTES, HELD, KINDS, PASSING, Kill
from tests.chaos.run import run
from tests.chaos.schedule import FULL, SHORT

SEED = 3


@pytest.mark.chaos
def test_run__short_replay__loses_nothing_and_counts_nothing_twice(tmp_path):
    report = run(SEED, SHORT, tmp_path, print)
    assert report.wrong == ()
    assert report.figures["epochs"] == SHORT.epochs
    assert report.figures["loops crashed"] == 0
    assert sum(strike.fault == Kill.name for strike in report.survived) == SHORT.kills
    assert {strike.fault for strike in report.survived} == {kind.name for kind in KINDS}


def test_drawn__same_seed__same_schedule():
    assert list(drawn(seed=11, scale=FULL).lines()) == list(drawn(seed=11, scale=FULL).lines())
    assert list(drawn(seed=11, scale=FULL).lines()) != list(drawn(seed=12, scale=FULL).lines())


@pytest.mark.parametrize("seed", range(20))
def test_drawn__long_replay__every_fault_and_a_hundred_kills_of_every_kind(seed):
    """The 100 kills are spread over four kinds of process. The minimums, 15 and 8, only make sure
    that no kind of victim or fault is rare."""
    strikes = drawn(seed, FULL).strikes
    killed = Counter(
        strike.target.partition("-")[0] for strike in strikes if strike.fault == Kill.name
    )
    assert killed.total() == 100
    assert min(killed[kind] for kind in ("reporter", "agent", "anvil", "postgresql")) >= 15
    struck = Counter(strike.fault for strike in strikes)
    assert all(struck[kind.name] >= 8 for kind in (*HELD, *PASSING))
    assert all(struck[kind.name] == FULL.changes for kind in CHANGES)
    assert all(struck[kind.name] == FULL.disputes for kind in DISPUTES)
    assert struck[EquivocatorSlashed.name] == 1


@pytest.mark.parametrize("scale", [SHORT, FULL])
@pytest.mark.parametrize("seed", range(20))
def test_drawn__changes_of_who_reports__in_force_in_turn_and_never_of_a_set_without_a_bond(
    seed, scale
):
    """Changes that are due are activated together, so they must be two epochs apart. The liar
    loses its bond when it is punished, and no pending set of reporters may then include it."""
    schedule = drawn(seed, scale)
    (punished,) = [
        strike.epoch for strike in schedule.strikes if strike.fault == EquivocatorSlashed.name
    ]
    dues = [notice.due for notice in schedule.notices]
    assert all(later - earlier >= 2 for earlier, later in pairwise(dues))
    assert dues[-1] < scale.epochs
    for notice in schedule.notices:
        if notice.fault == ReporterReplaced.name:
            # It is in force before the punishment, or it replaces the liar afterwards.
            assert notice.due < punished or (
                punished < notice.epoch and notice.seat == schedule.liar
            )
        else:
            assert notice.seat != schedule.liar
