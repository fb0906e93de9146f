"""The replayed waterfall against the rational model that also checks the contract."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import Incoherent
from rackstream.domain.revenue.waterfall_replay import CostTerms, WaterfallReplay
from rackstream.domain.types import EPOCH_SECONDS, Address, Epoch
from tests.model.waterfall import Debt, Terms, WaterfallModel

FIRST = 472_000
LENDERS = [Address("0x" + digit * 40) for digit in "12"]

STEPS = st.lists(
    st.tuples(
        st.sampled_from(
            [
                "wait",
                "wait long",
                "pay",
                "report",
                "distribute",
                "lend",
                "draw",
                "schedule",
                "retire",
            ]
        ),
        st.integers(0, 10**9),
    ),
    max_size=40,
)


def terms(from_epoch: int, seed: int) -> Terms:
    """Odd prices, so that nearly every due has a fraction."""
    return Terms(
        from_epoch=from_epoch,
        gpus=8 + seed % 3,
        max_watts=700,
        pue_bps=12_999,
        tariff_per_kwh=99_991 + seed % 1_000,
        rate_per_gpu_hour=333_337,
        reserve_bps=seed % 5_001,
        reserve_target=seed * 100,
    )


def as_cost_terms(one: Terms) -> CostTerms:
    return CostTerms(
        Epoch(one.from_epoch),
        one.gpus,
        one.max_watts,
        one.pue_bps,
        one.tariff_per_kwh,
        one.rate_per_gpu_hour,
        one.reserve_bps,
        one.reserve_target,
    )


class ModelAndReplay:
    """The same history in the model and in the replay."""

    def __init__(self, available_only: bool) -> None:
        now = FIRST * EPOCH_SECONDS
        self.model = WaterfallModel(
            now,
            FIRST,
            [terms(0, 1_000)],
            [Debt(since=now), Debt(since=now)],
            available_only=available_only,
        )
        self.specs = [as_cost_terms(self.model.specs[0])]
        self.replay = WaterfallReplay(
            Epoch(FIRST),
            self.specs,
            tranches_usd6=dict.fromkeys(LENDERS, 0),
            pays_available_only=available_only,
        )
        self.reported = FIRST - 1

    def step(self, what: str, amount: int) -> None:
        model = self.model
        replay = self.replay
        if what.startswith("wait"):
            model.now += amount % 7_200 * (30 if what == "wait long" else 1)
        elif what == "pay":
            model.received += amount + 1
            replay.receive(amount + 1)
        elif what == "report" and self.reported + 1 < model.epoch:
            self.reported += 1
            model.report(self.reported, amount % 9_000, model.now, amount % 40_000)
            replay.finalize(Epoch(self.reported), model.watt_hours(self.reported), amount % 40_000)
        elif what == "lend":
            model.debts[amount % 2].accrue(model.now, amount % 10**7, amount % 500)
        elif what == "schedule" and not model.last_epoch:
            self.distribute_and_assert_equal()
            latest = max(model.epoch, model.specs[-1].from_epoch) + 1
            model.specs.append(terms(latest, amount % 10**6))
            self.specs.append(as_cost_terms(model.specs[-1]))
        elif what == "retire" and not model.last_epoch and amount % 5 == 0:
            model.last_epoch = model.epoch
            replay.last_epoch = Epoch(model.epoch)
        elif what in ("distribute", "draw"):
            self.distribute_and_assert_equal()
            if what == "draw" and (held := model.reserve - model.drawn):
                model.drawn += amount % held
                replay.draw(amount % held)

    def distribute_and_assert_equal(self) -> None:
        model = self.model
        replay = self.replay
        before = model.operator, model.reserve, model.holders
        dues = {who: debt.due(model.now) for who, debt in zip(LENDERS, model.debts, strict=True)}
        assigned = [debt.assigned for debt in model.debts]
        expected = replay.expected(model.now, dues)
        model.distribute()
        assert (expected.operator_usd6, expected.reserve_usd6, expected.holders_usd6) == tuple(
            after - one
            for one, after in zip(
                before, (model.operator, model.reserve, model.holders), strict=True
            )
        )
        assert [expected.tranches_usd6.get(who, 0) for who in LENDERS] == [
            debt.assigned - one for one, debt in zip(assigned, model.debts, strict=True)
        ]
        assert expected.shortfall_usd6 == model.operator_due() - model.operator
        assert expected.final_cost_usd6 == int(model.final_cost())
        replay.apply(model.now, expected)
        assert replay.undistributed_usd6 == model.undistributed == 0
        if model.can_apply:
            model.apply_spec()
            assert model.applied is not None
            newest = min(replay.next_reserve_epoch(model.now), Epoch(model.epoch))
            assert replay.terms_at(newest).from_epoch == model.applied.from_epoch
            replay.use_reserve_terms(Epoch(model.applied.from_epoch))


@pytest.mark.property
@given(STEPS, st.booleans())
def test_expected__any_history__is_the_models(steps, available_only):
    both = ModelAndReplay(available_only)
    for what, amount in steps:
        both.step(what, amount)
    both.distribute_and_assert_equal()


def test_operator_due__report_is_posted_but_not_final__is_zero_until_it_is_final():
    replay = WaterfallReplay(Epoch(FIRST), [as_cost_terms(terms(from_epoch=0, seed=1))])
    end = (FIRST + 1) * EPOCH_SECONDS
    replay.post(Epoch(FIRST), end)
    long_after = end + 30 * EPOCH_SECONDS
    final_cost, _ = replay.operator_due(long_after)
    assert final_cost == 0
    replay.finalize(Epoch(FIRST), energy_wh=0)
    final_cost, _ = replay.operator_due(long_after)
    assert final_cost > 0


def test_terms_at__before_the_first_specification__is_refused():
    with pytest.raises(Incoherent):
        WaterfallReplay(Epoch(FIRST), [as_cost_terms(terms(FIRST, seed=1))]).terms_at(
            Epoch(FIRST - 1)
        )
