"""Waterfall whose stablecoin turns hostile after income was taken.

Every vice of `HostileUsd` against every way in which money enters and leaves: supported, deferred,
or refused by name. Whatever happens, the waterfall owes no more than it holds, but for what the
stablecoin itself took from it; that is the loss of whoever withdraws last, of all its clusters.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from rackstream.own.platform.rollout import RoleHolders
from tests.support.contracts.hostile import (
    REENTRANT,
    Hostile,
    Moment,
    Vice,
    deploy_hostile,
    error,
    less_fee,
)
from tests.support.contracts.income import DAY
from tests.support.contracts.oracle import let_name_reporters
from tests.support.contracts.revenue import REF, SHARES, IncomeCluster, open_income_cluster
from tests.support.contracts.scenario import EPOCH_SECONDS, USD, Scenario
from tests.support.deployments.record import deploy_system

EARLIER_INCOME = 100 * USD
PAYMENT = 50 * USD
DEBT_SERVICE = 5 * USD
DRAWN = 3 * USD
DOCUMENT = b"\x44" * 32
PAID_FIELD = {
    "withdrawOperatingCost": "operatorPaid",
    "withdrawTranche": "tranchesPaid",
    "drawReserve": "reserveDrawn",
}
WITHDRAWALS = list(PAID_FIELD)
BLOCKS_PAYOUTS = {Vice.RETURNS_FALSE, Vice.RETURNS_TWO, Vice.PAUSED}
BLOCKS_DEPOSITS = BLOCKS_PAYOUTS | {Vice.FEE_OF_ALL, Vice.MOVES_NOTHING, Vice.HIDES_BALANCES}
TRANSFER_MOMENTS = [Moment.BEFORE_TRANSFER, Moment.AFTER_TRANSFER]


class Books(NamedTuple):
    cluster: Any
    neighbour: Any


@dataclass(frozen=True)
class Deployment:
    """Two clusters with `EARLIER_INCOME`. Only the first has distributed it."""

    faulty_usd: Hostile
    cluster: IncomeCluster
    neighbour_id: int
    payee: AccountAPI

    @property
    def waterfall(self) -> ContractInstance:
        return self.cluster.waterfall

    @property
    def books(self) -> Books:
        ids = (self.cluster.cluster_id, self.neighbour_id)
        return Books(*(self.faulty_usd.view(self.waterfall, "state", each) for each in ids))

    @property
    def surplus(self) -> int:
        """What the waterfall holds beyond all that it owes; negative where it owes more."""
        owed = 0
        for s in self.books:
            levels = ("operatorAssigned", "tranchesAssigned", "reserveAssigned", "holdersAssigned")
            assert s["received"] == s["undistributed"] + sum(s[level] for level in levels)
            out = ("operatorPaid", "tranchesPaid", "reserveDrawn", "holdersStreamed")
            owed += s["received"] - sum(s[each] for each in out)
        return self.faulty_usd.balance(self.waterfall) - owed

    @property
    def payment_call(self) -> tuple[Any, ...]:
        """The customer's call that pays `PAYMENT`."""
        call = ("receiveIncome", self.cluster.cluster_id, PAYMENT, 0, REF)
        return (self.cluster.customer, self.waterfall, *call)

    def withdrawal(self, function: str) -> tuple[tuple[Any, ...], int, Any]:
        """The call, what it pays, and to whom."""
        cluster_id = self.cluster.cluster_id
        scenario = self.cluster.scenario
        sender, arguments, amount, payee = {
            "withdrawOperatingCost": (
                scenario.operator,
                (self.payee,),
                self.books.cluster["operatorEarned"],
                self.payee,
            ),
            "withdrawTranche": (
                self.payee,
                (self.cluster.senior,),
                DEBT_SERVICE,
                self.cluster.senior,
            ),
            "drawReserve": (scenario.trustee, (DRAWN, self.payee, DOCUMENT), DRAWN, self.payee),
        }[function]
        return (sender, self.waterfall, function, cluster_id, *arguments), amount, payee

    def withdraw_everything(self) -> None:
        """All three withdrawals, each with its amount."""
        for function in WITHDRAWALS:
            call, amount, payee = self.withdrawal(function)
            before = self.faulty_usd.balance(payee)
            self.faulty_usd.send(*call)
            assert self.faulty_usd.balance(payee) == before + amount > 0


@pytest.fixture(scope="module")
def deployment(
    scenario: Scenario,
    deployer: AccountAPI,
    role_holders: RoleHolders,
    admin: AccountAPI,
    oracle_admin: AccountAPI,
    customer: AccountAPI,
    holder: AccountAPI,
    keeper: AccountAPI,
) -> Iterator[Deployment]:
    with deploy_hostile(deployer) as faulty_usd:
        system = deploy_system(deployer, role_holders, stablecoin=faulty_usd.usd.address)
        let_name_reporters(system, oracle_admin, admin)
        scenario = replace(scenario, system=system)
        neighbour_id, _ = scenario.live_cluster([holder], [SHARES])
        cluster = open_income_cluster(scenario, oracle_admin, customer, holder)
        cluster.waterfall.receiveIncome(neighbour_id, EARLIER_INCOME, 0, REF, sender=customer)
        cluster.senior.accrue(DEBT_SERVICE, 0, sender=customer)
        cluster.receive(EARLIER_INCOME, at=cluster.start + EPOCH_SECONDS)
        cluster.report(epochs_after_first=0, energy_wh=100)
        cluster.distribute()
        yield Deployment(faulty_usd, cluster, neighbour_id, keeper)


def distribute_and_get_deferral(deployment: Deployment) -> bytes | None:
    """Distribute: the reason for which the holders' part was deferred; None if it was streamed."""
    receipt = deployment.cluster.distribute()
    deferred = receipt.decode_logs(deployment.waterfall.HoldersDeferred)
    streamed = receipt.decode_logs(deployment.waterfall.HoldersStreamed)
    assert len(deferred) + len(streamed) == 1
    return bytes(deferred[0].reason) if deferred else None


@pytest.mark.parametrize("vice", sorted(BLOCKS_DEPOSITS), ids=str)
def test_receive_income__stablecoin_fails_or_delivers_nothing__refused_until_it_works(
    deployment, vice
):
    faulty_usd = deployment.faulty_usd
    transfer_failed = error("SafeERC20FailedOperation(address)", faulty_usd.usd)
    refusal = {
        Vice.FEE_OF_ALL: error("Waterfall_ZeroAmount()"),
        Vice.MOVES_NOTHING: error("Waterfall_ZeroAmount()"),
        Vice.RETURNS_FALSE: transfer_failed,
        Vice.RETURNS_TWO: transfer_failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
        Vice.HIDES_BALANCES: error("HostileUsd_BalancesHidden()"),
    }[vice]

    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(*deployment.payment_call) == refusal

    faulty_usd.set_vice(Vice.NONE)
    assert deployment.books.cluster["received"] == EARLIER_INCOME
    assert deployment.surplus == 0

    faulty_usd.send(*deployment.payment_call)
    assert distribute_and_get_deferral(deployment) is None

    deployment.withdraw_everything()
    assert deployment.surplus == 0


@pytest.mark.parametrize("vice", sorted(set(Vice) - BLOCKS_DEPOSITS), ids=str)
def test_receive_income__faulty_stablecoin_delivers_something__counts_what_arrived(
    deployment, vice
):
    faulty_usd = deployment.faulty_usd
    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(*deployment.payment_call) is None
    faulty_usd.send(*deployment.payment_call)
    faulty_usd.set_vice(Vice.NONE)

    arrived = less_fee(PAYMENT) if vice is Vice.FEE else PAYMENT
    assert deployment.books.cluster["received"] == EARLIER_INCOME + arrived
    assert deployment.surplus == 0

    faulty_usd.send(*deployment.payment_call)
    assert distribute_and_get_deferral(deployment) is None

    deployment.withdraw_everything()
    assert deployment.surplus == 0


@pytest.mark.parametrize("vice", Vice, ids=str)
def test_distribute__faulty_stablecoin__splits_the_income_and_streams_or_defers_it(
    deployment, vice
):
    faulty_usd = deployment.faulty_usd
    before = deployment.books.cluster
    faulty_usd.send(*deployment.payment_call)
    faulty_usd.set_vice(vice)
    deferral_reason = distribute_and_get_deferral(deployment)
    faulty_usd.set_vice(Vice.NONE)
    after = deployment.books.cluster

    # The split moves no money, so no fault stops it. The holders get most of the payment.
    assert after["undistributed"] == 0
    assert after["operatorAssigned"] >= before["operatorAssigned"]
    assert after["reserveAssigned"] > before["reserveAssigned"]
    holders_part = after["holdersAssigned"] - before["holdersAssigned"]
    assert holders_part > PAYMENT * 8 // 10  # All but the costs and the reserve's tenth.

    # These faults defer the stream. The reason is an error, or the answer of `approve`.
    short = "ClusterShare_FundingShort(uint256,uint256)"
    assert deferral_reason == {
        Vice.FEE: error(short, holders_part, less_fee(holders_part)),
        Vice.FEE_OF_ALL: error(short, holders_part, 0),
        Vice.MOVES_NOTHING: error(short, holders_part, 0),
        Vice.RETURNS_FALSE: error("SafeERC20FailedOperation(address)", faulty_usd.usd),
        Vice.RETURNS_TWO: (2).to_bytes(32, "big"),
        Vice.REFUSES_APPROVAL: b"\0" * 32,
        Vice.PAUSED: error("HostileUsd_Paused()"),
        Vice.HIDES_BALANCES: error("HostileUsd_BalancesHidden()"),
    }.get(vice)

    # Only the 1 % surcharge leaves the waterfall with less than it owes.
    deficit = holders_part // 100 if vice is Vice.SURCHARGE else 0
    assert deployment.surplus == -deficit
    if deferral_reason is not None:
        assert after["holdersStreamed"] == before["holdersStreamed"]
        # An approval that was made, whatever it answered, stands until the next one replaces it.
        allowance = holders_part if vice is Vice.RETURNS_TWO else 0
        found = faulty_usd.view(
            faulty_usd.usd, "allowance", deployment.waterfall, deployment.cluster.share
        )
        assert found == allowance
        assert distribute_and_get_deferral(deployment) is None

    # The holders' part has now reached the share, at the first or the second attempt.
    funded = faulty_usd.view(deployment.cluster.share, "streamState")["fundedUsd6"]
    assert funded == faulty_usd.balance(deployment.cluster.share) == after["holdersAssigned"]

    deployment.withdraw_everything()
    assert deployment.surplus == -deficit


@pytest.mark.parametrize("function", WITHDRAWALS)
@pytest.mark.parametrize("vice", sorted(BLOCKS_PAYOUTS), ids=str)
def test_withdraw__transfer_fails__refused_and_paid_in_full_later(deployment, vice, function):
    faulty_usd = deployment.faulty_usd
    call, due, payee = deployment.withdrawal(function)
    transfer_failed = error("SafeERC20FailedOperation(address)", faulty_usd.usd)
    refusal = {
        Vice.RETURNS_FALSE: transfer_failed,
        Vice.RETURNS_TWO: transfer_failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
    }[vice]

    before, neighbour_before = deployment.books
    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(*call) == refusal

    faulty_usd.set_vice(Vice.NONE)
    faulty_usd.send(*call)
    assert faulty_usd.balance(payee) == due
    after, neighbour_after = deployment.books

    assert after[PAID_FIELD[function]] == due
    assert after["undistributed"] == before["undistributed"] == 0
    assert neighbour_after["undistributed"] == neighbour_before["undistributed"] == EARLIER_INCOME
    assert deployment.surplus == 0


@pytest.mark.parametrize("function", WITHDRAWALS)
@pytest.mark.parametrize("vice", sorted(set(Vice) - BLOCKS_PAYOUTS), ids=str)
def test_withdraw__faulty_transfer_succeeds__counts_as_paid_and_the_other_cluster_is_unchanged(
    deployment, vice, function
):
    faulty_usd = deployment.faulty_usd
    call, due, payee = deployment.withdrawal(function)
    before, neighbour_before = deployment.books
    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(*call) is None
    faulty_usd.send(*call)
    faulty_usd.set_vice(Vice.NONE)

    arrived = {Vice.FEE: less_fee(due), Vice.FEE_OF_ALL: 0, Vice.MOVES_NOTHING: 0}.get(vice, due)
    assert faulty_usd.balance(payee) == arrived
    after, neighbour_after = deployment.books

    assert after[PAID_FIELD[function]] == due
    assert after["undistributed"] == before["undistributed"] == 0
    assert neighbour_after["undistributed"] == neighbour_before["undistributed"] == EARLIER_INCOME

    # The waterfall bears the 1 % surcharge, and keeps money that never moved.
    surplus = {Vice.SURCHARGE: -(due // 100), Vice.MOVES_NOTHING: due}.get(vice, 0)
    assert deployment.surplus == surplus


def test_draw_reserve__transfer_fails__refused_and_income_stays_undistributed(deployment):
    faulty_usd = deployment.faulty_usd
    faulty_usd.send(*deployment.payment_call)
    call, _, _ = deployment.withdrawal("drawReserve")

    faulty_usd.set_vice(Vice.RETURNS_FALSE)
    assert faulty_usd.refusal(*call) == error("SafeERC20FailedOperation(address)", faulty_usd.usd)

    faulty_usd.set_vice(Vice.NONE)
    assert deployment.books.cluster["undistributed"] == PAYMENT


@pytest.mark.parametrize(
    ("vice", "arrived"), [(Vice.FEE, less_fee(DRAWN)), (Vice.REFUSES_APPROVAL, DRAWN)], ids=str
)
def test_draw_reserve__stablecoin_blocks_streaming__distributes_first_and_defers_the_holders_part(
    deployment, vice, arrived
):
    faulty_usd = deployment.faulty_usd
    faulty_usd.send(*deployment.payment_call)
    call, _, payee = deployment.withdrawal("drawReserve")

    faulty_usd.set_vice(vice)
    faulty_usd.send(*call)
    faulty_usd.set_vice(Vice.NONE)

    state = deployment.books.cluster
    assert faulty_usd.balance(payee) == arrived
    assert state["undistributed"] == 0
    assert state["holdersStreamed"] < state["holdersAssigned"]
    assert deployment.surplus == 0
    assert distribute_and_get_deferral(deployment) is None


@pytest.mark.parametrize(
    ("listed", "blocked"),
    [
        pytest.param("customer", {"payment"}, id="customer"),
        pytest.param("payee", {"withdrawOperatingCost", "drawReserve"}, id="payee"),
        pytest.param("tranche", {"withdrawTranche"}, id="tranche"),
        pytest.param("share", {"streaming"}, id="share"),
        pytest.param("waterfall", {"payment", *WITHDRAWALS, "streaming"}, id="waterfall"),
    ],
)
def test_withdraw__one_party_blacklisted__blocks_only_its_transfers(deployment, listed, blocked):
    faulty_usd = deployment.faulty_usd
    cluster = deployment.cluster
    faulty_usd.send(*deployment.payment_call)
    account = {
        "customer": cluster.customer,
        "payee": deployment.payee,
        "tranche": cluster.senior,
        "share": cluster.share,
        "waterfall": deployment.waterfall,
    }[listed]
    refusal = error("HostileUsd_Blacklisted(address)", account)
    faulty_usd.blacklist(account)

    outcomes = {"payment": faulty_usd.refusal(*deployment.payment_call)}
    for function in WITHDRAWALS:
        call, _, _ = deployment.withdrawal(function)
        outcomes[function] = faulty_usd.refusal(*call)
    outcomes["streaming"] = distribute_and_get_deferral(deployment)

    refusals = {step: reason for step, reason in outcomes.items() if reason is not None}
    assert refusals == dict.fromkeys(blocked, refusal)
    assert deployment.surplus == 0

    faulty_usd.blacklist(None)
    faulty_usd.send(*deployment.payment_call)
    assert distribute_and_get_deferral(deployment) is None

    deployment.withdraw_everything()
    assert deployment.surplus == 0


@pytest.fixture
def deployment_with_roles(deployment: Deployment, registrar: AccountAPI) -> Deployment:
    """The stablecoin itself is operator and trustee, and has money that the waterfall may take."""
    scenario = deployment.cluster.scenario
    usd = deployment.faulty_usd.usd
    for power, granter in ((roles.OPERATOR, scenario.issuer), (roles.TRUSTEE, registrar)):
        role = roles.over(power, deployment.cluster.cluster_id)
        scenario.system.authority.grantRole(role, usd, 0, sender=granter)
    deployment.faulty_usd.send(deployment.payee, usd, "mint", usd, EARLIER_INCOME)
    deployment.faulty_usd.call_back(
        Moment.APPROVAL, (usd, "approve", deployment.waterfall, EARLIER_INCOME)
    )
    deployment.faulty_usd.send(deployment.payee, usd, "approve", usd, 0)
    return deployment


def guarded_waterfall_calls(deployment: Deployment) -> list[tuple[Any, ...]]:
    cluster_id = deployment.cluster.cluster_id
    usd = deployment.faulty_usd.usd
    return [
        (deployment.waterfall, "withdrawOperatingCost", cluster_id, usd),
        (deployment.waterfall, "withdrawTranche", cluster_id, deployment.cluster.senior),
        (deployment.waterfall, "drawReserve", cluster_id, 1, usd, DOCUMENT),
        (deployment.waterfall, "receiveIncome", cluster_id, 5, 0, REF),
        (deployment.waterfall, "distribute", cluster_id),
        (deployment.waterfall, "distribute", deployment.neighbour_id),
        (deployment.waterfall, "applySpec", cluster_id),
    ]


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
def test_receive_income__stablecoin_reenters__inner_calls_revert(deployment_with_roles, moment):
    deployment = deployment_with_roles
    inner_calls = guarded_waterfall_calls(deployment)
    deployment.faulty_usd.call_back(moment, *inner_calls)

    deployment.faulty_usd.send(*deployment.payment_call)

    assert deployment.faulty_usd.callback_errors() == [REENTRANT] * len(inner_calls)
    assert deployment.books.cluster["received"] == EARLIER_INCOME + PAYMENT
    assert deployment.surplus == 0


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
@pytest.mark.parametrize("function", WITHDRAWALS)
def test_withdraw__stablecoin_reenters__inner_calls_revert(deployment_with_roles, function, moment):
    deployment = deployment_with_roles
    call, due, _ = deployment.withdrawal(function)
    inner_calls = guarded_waterfall_calls(deployment)
    deployment.faulty_usd.call_back(moment, *inner_calls)

    deployment.faulty_usd.send(*call)

    assert deployment.faulty_usd.callback_errors() == [REENTRANT] * len(inner_calls)
    assert deployment.books.cluster[PAID_FIELD[function]] == due
    assert deployment.surplus == 0


@pytest.mark.parametrize("moment", Moment, ids=str)
def test_distribute__stablecoin_reenters__inner_calls_revert(deployment_with_roles, moment):
    deployment = deployment_with_roles
    faulty_usd = deployment.faulty_usd
    inner_calls = guarded_waterfall_calls(deployment)
    faulty_usd.call_back(moment, *inner_calls)

    faulty_usd.send(deployment.payee, deployment.waterfall, "distribute", deployment.neighbour_id)

    assert faulty_usd.callback_errors() == [REENTRANT] * len(inner_calls)
    cluster, neighbour = deployment.books
    assert cluster["received"] == EARLIER_INCOME
    assert neighbour["undistributed"] == 0
    assert neighbour["holdersStreamed"] == neighbour["holdersAssigned"] > 0
    assert deployment.surplus == 0


def test_waterfall__stablecoin_calls_it_during_an_unrelated_transfer__no_reentrancy_error(
    deployment_with_roles,
):
    """The control for the reentrancy test. Only two calls fail: the new operator has no hours yet,
    and no change is scheduled."""
    deployment = deployment_with_roles
    faulty_usd = deployment_with_roles.faulty_usd
    faulty_usd.call_back(Moment.BEFORE_TRANSFER, *guarded_waterfall_calls(deployment))
    faulty_usd.send(deployment.cluster.customer, faulty_usd.usd, "transfer", deployment.payee, 0)
    withdrawal_error, *other_errors, apply_spec_error = faulty_usd.callback_errors()

    assert other_errors == [None] * 5
    assert {withdrawal_error, apply_spec_error}.isdisjoint({None, REENTRANT})
    assert (
        apply_spec_error[:4] == error("Waterfall_NoSpecToApply(uint32,uint32,uint32)", 0, 0, 0)[:4]
    )
    assert deployment.surplus == 0


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
@pytest.mark.parametrize("change", [1, -1])
def test_receive_income__balance_changed_during_the_transfer__counts_the_actual_increase(
    deployment, change, moment
):
    faulty_usd = deployment.faulty_usd
    arrived = PAYMENT if moment is Moment.AFTER_TRANSFER else 0
    balance = faulty_usd.balance(deployment.waterfall) + arrived + change
    faulty_usd.call_back(moment, (faulty_usd.usd, "rebase", deployment.waterfall, balance))

    assert faulty_usd.refusal(*deployment.payment_call) is None
    faulty_usd.send(*deployment.payment_call)

    assert deployment.books.cluster["received"] == EARLIER_INCOME + PAYMENT + change
    assert deployment.surplus == 0


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
@pytest.mark.parametrize("change", [-PAYMENT, -PAYMENT - 1])
def test_receive_income__rebase_during_the_transfer_cancels_the_payment__refused(
    deployment, change, moment
):
    faulty_usd = deployment.faulty_usd
    arrived = PAYMENT if moment is Moment.AFTER_TRANSFER else 0
    balance = faulty_usd.balance(deployment.waterfall) + arrived + change
    faulty_usd.call_back(moment, (faulty_usd.usd, "rebase", deployment.waterfall, balance))

    assert faulty_usd.refusal(*deployment.payment_call) == error("Waterfall_ZeroAmount()")
    assert deployment.surplus == 0


def test_receive_income__claim_pays_the_waterfall_during_the_transfer__counts_it_once(
    deployment, holder
):
    """After two days of streaming, the holder's income is claimed in the middle of a payment."""
    faulty_usd = deployment.faulty_usd
    share = deployment.cluster.share
    faulty_usd.wait(2 * DAY)
    faulty_usd.send(holder, share, "setPayee", deployment.waterfall)
    faulty_usd.call_back(Moment.BEFORE_TRANSFER, (share, "claimFor", holder))
    faulty_usd.send(*deployment.payment_call)
    claimed = faulty_usd.view(share, "claimedUsd6", holder)

    assert claimed > 0
    assert deployment.books.cluster["received"] == EARLIER_INCOME + PAYMENT + claimed
    assert deployment.surplus == 0


def test_withdraw__stablecoin_confiscates_money__first_withdrawals_and_streams_are_paid(
    deployment, holder
):
    faulty_usd = deployment.faulty_usd
    cluster = deployment.cluster
    deficit = faulty_usd.balance(deployment.waterfall) - 20 * USD
    faulty_usd.rebase(deployment.waterfall, 20 * USD)
    assert deployment.surplus == -deficit

    # The remaining $20 cover the first cluster's withdrawals.
    deployment.withdraw_everything()

    # Too little is left for the neighbouring cluster's holders, so their part is deferred.
    faulty_usd.send(deployment.payee, deployment.waterfall, "distribute", deployment.neighbour_id)
    waiting = deployment.books.neighbour["holdersAssigned"]
    assert waiting > faulty_usd.balance(deployment.waterfall)
    assert deployment.books.neighbour["holdersStreamed"] == 0

    # Income streamed earlier is safe in the share. Rounding may cost one unit.
    faulty_usd.wait(2 * DAY)
    faulty_usd.send(holder, cluster.share, "claim")
    assert faulty_usd.balance(holder) >= deployment.books.cluster["holdersStreamed"] - 1
    assert deployment.surplus == -deficit

    # Once the money is replaced, the deferred part is streamed.
    faulty_usd.send(deployment.payee, faulty_usd.usd, "mint", deployment.waterfall, deficit)
    faulty_usd.send(deployment.payee, deployment.waterfall, "distribute", deployment.neighbour_id)
    assert deployment.books.neighbour["holdersStreamed"] >= waiting
    assert deployment.surplus == 0


def test_distribute__no_shares_and_stablecoin_rejects_zero_approvals__reverts(deployment, holder):
    """Without shares, streaming fails, and the waterfall resets its approval to zero."""
    faulty_usd = deployment.faulty_usd
    cluster = deployment.cluster
    faulty_usd.send(holder, cluster.share, "burn", SHARES)
    faulty_usd.send(*deployment.payment_call)
    faulty_usd.set_vice(Vice.REFUSES_ZERO_APPROVAL)
    call = (deployment.payee, deployment.waterfall, "distribute", cluster.cluster_id)
    refusal = error("HostileUsd_ApprovalOfZero(address)", cluster.share)

    assert faulty_usd.refusal(*call) == refusal

    # A withdrawal needs no approval, so it still works.
    withdrawal, amount, payee = deployment.withdrawal("withdrawTranche")
    faulty_usd.send(*withdrawal)
    assert faulty_usd.balance(payee) == amount

    # With a normal stablecoin, the holders' part is only deferred.
    faulty_usd.set_vice(Vice.NONE)
    assert distribute_and_get_deferral(deployment) is not None
    assert deployment.surplus == 0
