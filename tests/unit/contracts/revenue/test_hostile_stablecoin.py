"""Waterfall whose stablecoin turns hostile after income was taken.

Every vice of `HostileUsd` against every way in which money enters and leaves: supported, deferred,
or refused by name. Whatever happens, the waterfall owes no more than it holds, but for what the
stablecoin itself took from it; that is the loss of whoever withdraws last, of all its clusters.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from rackstream.features.platform.rollout import RoleHolders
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
WITHDRAWALS = ["withdrawOperatingCost", "withdrawTranche", "drawReserve"]
TRANSFERS = [Moment.BEFORE_TRANSFER, Moment.AFTER_TRANSFER]


@dataclass(frozen=True)
class Deployment:
    """Two clusters with `EARLIER_INCOME`. Only the first has distributed it."""

    hostile: Hostile
    cluster: IncomeCluster
    neighbour_id: int
    payee: AccountAPI

    @property
    def waterfall(self) -> ContractInstance:
        return self.cluster.waterfall

    @property
    def states(self) -> list[Any]:
        """The books of both clusters."""
        ids = (self.cluster.cluster_id, self.neighbour_id)
        return [self.hostile.view(self.waterfall, "state", each) for each in ids]

    @property
    def surplus(self) -> int:
        """What the waterfall holds beyond all that it owes; negative where it owes more."""
        owed = 0
        for s in self.states:
            levels = ("operatorAssigned", "tranchesAssigned", "reserveAssigned", "holdersAssigned")
            assert s["received"] == s["undistributed"] + sum(s[level] for level in levels)
            out = ("operatorPaid", "tranchesPaid", "reserveDrawn", "holdersStreamed")
            owed += s["received"] - sum(s[each] for each in out)
        return self.hostile.balance(self.waterfall) - owed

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
                self.states[0]["operatorEarned"],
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
            before = self.hostile.balance(payee)
            self.hostile.send(*call)
            assert self.hostile.balance(payee) == before + amount > 0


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
    with deploy_hostile(deployer) as hostile:
        system = deploy_system(deployer, role_holders, stablecoin=hostile.usd.address)
        let_name_reporters(system, oracle_admin, admin)
        scenario = replace(scenario, system=system)
        neighbour_id, _ = scenario.live_cluster([holder], [SHARES])
        cluster = open_income_cluster(scenario, oracle_admin, customer, holder)
        cluster.waterfall.receiveIncome(neighbour_id, EARLIER_INCOME, 0, REF, sender=customer)
        cluster.senior.accrue(DEBT_SERVICE, 0, sender=customer)
        cluster.receive(EARLIER_INCOME, at=cluster.start + EPOCH_SECONDS)
        cluster.report(epochs_after_first=0, energy_wh=100)
        cluster.distribute()
        yield Deployment(hostile, cluster, neighbour_id, keeper)


def distribute_and_get_deferral(deployment: Deployment) -> bytes | None:
    """Distribute: the reason for which the holders' part was deferred; None if it was streamed."""
    receipt = deployment.cluster.distribute()
    deferred = receipt.decode_logs(deployment.waterfall.HoldersDeferred)
    streamed = receipt.decode_logs(deployment.waterfall.HoldersStreamed)
    assert len(deferred) + len(streamed) == 1
    return bytes(deferred[0].reason) if deferred else None


@pytest.mark.parametrize("vice", Vice, ids=str)
def test_receive_income__faulty_stablecoin__counts_the_amount_received_or_reverts(deployment, vice):
    hostile = deployment.hostile
    failed = error("SafeERC20FailedOperation(address)", hostile.usd)
    refusal = {
        Vice.FEE_OF_ALL: error("Waterfall_ZeroAmount()"),
        Vice.MOVES_NOTHING: error("Waterfall_ZeroAmount()"),
        Vice.RETURNS_FALSE: failed,
        Vice.RETURNS_TWO: failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
        Vice.HIDES_BALANCES: error("HostileUsd_BalancesHidden()"),
    }.get(vice)
    hostile.set_vice(vice)
    assert hostile.refusal(*deployment.payment_call) == refusal
    if refusal is None:
        hostile.send(*deployment.payment_call)
    hostile.set_vice(Vice.NONE)
    arrived = 0 if refusal else less_fee(PAYMENT) if vice is Vice.FEE else PAYMENT
    assert deployment.states[0]["received"] == EARLIER_INCOME + arrived
    assert deployment.surplus == 0

    hostile.send(*deployment.payment_call)
    assert distribute_and_get_deferral(deployment) is None

    deployment.withdraw_everything()
    assert deployment.surplus == 0


@pytest.mark.parametrize("vice", Vice, ids=str)
def test_distribute__faulty_stablecoin__splits_the_income_and_streams_or_defers_it(
    deployment, vice
):
    hostile = deployment.hostile
    before = deployment.states[0]
    hostile.send(*deployment.payment_call)
    hostile.set_vice(vice)
    reason = distribute_and_get_deferral(deployment)
    hostile.set_vice(Vice.NONE)
    after = deployment.states[0]
    assert after["undistributed"] == 0
    assert after["operatorAssigned"] >= before["operatorAssigned"]
    assert after["reserveAssigned"] > before["reserveAssigned"]
    holders = after["holdersAssigned"] - before["holdersAssigned"]
    assert holders > PAYMENT * 8 // 10
    short = "ClusterShare_FundingShort(uint256,uint256)"
    assert reason == {
        Vice.FEE: error(short, holders, less_fee(holders)),
        Vice.FEE_OF_ALL: error(short, holders, 0),
        Vice.MOVES_NOTHING: error(short, holders, 0),
        Vice.RETURNS_FALSE: error("SafeERC20FailedOperation(address)", hostile.usd),
        Vice.RETURNS_TWO: (2).to_bytes(32, "big"),
        Vice.REFUSES_APPROVAL: b"\0" * 32,
        Vice.PAUSED: error("HostileUsd_Paused()"),
        Vice.HIDES_BALANCES: error("HostileUsd_BalancesHidden()"),
    }.get(vice)
    taken = holders // 100 if vice is Vice.SURCHARGE else 0
    assert deployment.surplus == -taken
    if reason is not None:
        assert after["holdersStreamed"] == before["holdersStreamed"]
        # An approval that was made, whatever it answered, stands until the next one replaces it.
        allowance = holders if vice is Vice.RETURNS_TWO else 0
        found = hostile.view(
            hostile.usd, "allowance", deployment.waterfall, deployment.cluster.share
        )
        assert found == allowance
        assert distribute_and_get_deferral(deployment) is None
    funded = hostile.view(deployment.cluster.share, "streamState")["fundedUsd6"]
    assert funded == hostile.balance(deployment.cluster.share) == after["holdersAssigned"]

    deployment.withdraw_everything()
    assert deployment.surplus == -taken


@pytest.mark.parametrize("function", WITHDRAWALS)
@pytest.mark.parametrize("vice", Vice, ids=str)
def test_withdraw__faulty_stablecoin__pays_or_reverts_and_the_other_cluster_is_unchanged(
    deployment, vice, function
):
    hostile = deployment.hostile
    call, due, payee = deployment.withdrawal(function)
    failed = error("SafeERC20FailedOperation(address)", hostile.usd)
    refusal = {
        Vice.RETURNS_FALSE: failed,
        Vice.RETURNS_TWO: failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
    }.get(vice)
    before = deployment.states
    hostile.set_vice(vice)
    assert hostile.refusal(*call) == refusal
    if refusal is None:
        hostile.send(*call)
    hostile.set_vice(Vice.NONE)
    if refusal is not None:
        hostile.send(*call)
    arrived = {Vice.FEE: less_fee(due), Vice.FEE_OF_ALL: 0, Vice.MOVES_NOTHING: 0}.get(vice, due)
    assert hostile.balance(payee) == arrived
    name = {"withdrawOperatingCost": "operatorPaid", "withdrawTranche": "tranchesPaid"}
    after = deployment.states
    assert after[0][name.get(function, "reserveDrawn")] == due
    assert after[0]["undistributed"] == before[0]["undistributed"] == 0
    assert after[1]["undistributed"] == before[1]["undistributed"] == EARLIER_INCOME
    taken = {Vice.SURCHARGE: due // 100, Vice.MOVES_NOTHING: -due}.get(vice, 0)
    assert deployment.surplus == -taken


@pytest.mark.parametrize("vice", [Vice.FEE, Vice.RETURNS_FALSE, Vice.REFUSES_APPROVAL], ids=str)
def test_draw_reserve__faulty_stablecoin_and_undistributed_income__distributes_first(
    deployment, vice
):
    hostile = deployment.hostile
    hostile.send(*deployment.payment_call)
    call, due, payee = deployment.withdrawal("drawReserve")
    hostile.set_vice(vice)
    if vice is Vice.RETURNS_FALSE:
        failed = error("SafeERC20FailedOperation(address)", hostile.usd)
        assert hostile.refusal(*call) == failed
        hostile.set_vice(Vice.NONE)
        assert deployment.states[0]["undistributed"] == PAYMENT
        return
    hostile.send(*call)
    hostile.set_vice(Vice.NONE)
    state = deployment.states[0]
    assert hostile.balance(payee) == (less_fee(due) if vice is Vice.FEE else due)
    assert state["undistributed"] == 0
    assert state["holdersStreamed"] < state["holdersAssigned"]
    assert deployment.surplus == 0
    assert distribute_and_get_deferral(deployment) is None


@pytest.mark.parametrize("listed", ["customer", "payee", "tranche", "share", "waterfall"])
def test_withdraw__one_party_blacklisted__blocks_only_its_transfers(deployment, listed):
    hostile = deployment.hostile
    cluster = deployment.cluster
    hostile.send(*deployment.payment_call)
    account = {
        "customer": cluster.customer,
        "payee": deployment.payee,
        "tranche": cluster.senior,
        "share": cluster.share,
        "waterfall": deployment.waterfall,
    }[listed]
    refusal = error("HostileUsd_Blacklisted(address)", account)
    hostile.blacklist(account)
    all_stop = listed == "waterfall"
    assert hostile.refusal(*deployment.payment_call) == (
        refusal if all_stop or listed == "customer" else None
    )
    for function in WITHDRAWALS:
        call, _, payee = deployment.withdrawal(function)
        is_listed = payee.address == account.address
        assert hostile.refusal(*call) == (refusal if all_stop or is_listed else None)
    reason = refusal if listed in ("share", "waterfall") else None
    assert distribute_and_get_deferral(deployment) == reason
    assert deployment.surplus == 0

    hostile.blacklist(None)
    hostile.send(*deployment.payment_call)
    assert distribute_and_get_deferral(deployment) is None

    deployment.withdraw_everything()
    assert deployment.surplus == 0


@pytest.fixture
def stablecoin_with_roles(deployment: Deployment, registrar: AccountAPI) -> Deployment:
    """The stablecoin itself is operator and trustee, and has money that the waterfall may take."""
    scenario = deployment.cluster.scenario
    usd = deployment.hostile.usd
    for power, granter in ((roles.OPERATOR, scenario.issuer), (roles.TRUSTEE, registrar)):
        role = roles.over(power, deployment.cluster.cluster_id)
        scenario.system.authority.grantRole(role, usd, 0, sender=granter)
    deployment.hostile.send(deployment.payee, usd, "mint", usd, EARLIER_INCOME)
    deployment.hostile.call_back(
        Moment.APPROVAL, (usd, "approve", deployment.waterfall, EARLIER_INCOME)
    )
    deployment.hostile.send(deployment.payee, usd, "approve", usd, 0)
    return deployment


def calls_of_all_powers(deployment: Deployment) -> list[tuple[Any, ...]]:
    cluster_id = deployment.cluster.cluster_id
    usd = deployment.hostile.usd
    return [
        (deployment.waterfall, "withdrawOperatingCost", cluster_id, usd),
        (deployment.waterfall, "withdrawTranche", cluster_id, deployment.cluster.senior),
        (deployment.waterfall, "drawReserve", cluster_id, 1, usd, DOCUMENT),
        (deployment.waterfall, "receiveIncome", cluster_id, 5, 0, REF),
        (deployment.waterfall, "distribute", cluster_id),
        (deployment.waterfall, "distribute", deployment.neighbour_id),
        (deployment.waterfall, "applySpec", cluster_id),
    ]


@pytest.mark.parametrize(
    ("outer", "moment"),
    [
        *((outer, moment) for outer in ["receiveIncome", *WITHDRAWALS] for moment in TRANSFERS),
        *(("distribute", moment) for moment in Moment),
    ],
)
def test_waterfall__stablecoin_with_every_role_reenters__inner_calls_revert(
    stablecoin_with_roles, outer, moment
):
    deployment = stablecoin_with_roles
    hostile = stablecoin_with_roles.hostile
    calls = {
        "receiveIncome": deployment.payment_call,
        "distribute": (
            deployment.payee,
            deployment.waterfall,
            "distribute",
            deployment.neighbour_id,
        ),
    }
    call = calls.get(outer) or deployment.withdrawal(outer)[0]
    before = deployment.states
    hostile.call_back(moment, *calls_of_all_powers(deployment))
    hostile.send(*call)
    assert hostile.callback_errors() == [REENTRANT] * 7
    after = deployment.states
    name, amount = {
        "receiveIncome": ("received", PAYMENT),
        "withdrawOperatingCost": ("operatorPaid", before[0]["operatorEarned"]),
        "withdrawTranche": ("tranchesPaid", DEBT_SERVICE),
        "drawReserve": ("reserveDrawn", DRAWN),
    }.get(outer, ("received", 0))
    assert after[0][name] - before[0][name] == amount
    if outer == "distribute":
        assert after[1]["undistributed"] == 0
        assert after[1]["holdersStreamed"] == after[1]["holdersAssigned"] > 0
    assert deployment.surplus == 0


def test_waterfall__stablecoin_calls_it_during_an_unrelated_transfer__no_reentrancy_error(
    stablecoin_with_roles,
):
    """The control for the reentrancy test. Only `applySpec` fails: no change is scheduled."""
    deployment = stablecoin_with_roles
    hostile = stablecoin_with_roles.hostile
    hostile.call_back(Moment.BEFORE_TRANSFER, *calls_of_all_powers(deployment))
    hostile.send(deployment.cluster.customer, hostile.usd, "transfer", deployment.payee, 0)
    *done, no_spec = hostile.callback_errors()
    assert done == [None] * 6
    assert no_spec is not None
    assert no_spec[:4] == error("Waterfall_NoSpecToApply(uint32,uint32,uint32)", 0, 0, 0)[:4]
    assert deployment.surplus == 0


@pytest.mark.parametrize("moment", TRANSFERS, ids=str)
@pytest.mark.parametrize(
    ("change", "refusal"),
    [
        (1, None),
        (-1, None),
        (-PAYMENT, error("Waterfall_ZeroAmount()")),
        (-PAYMENT - 1, error("Waterfall_ZeroAmount()")),
    ],
    ids=["up", "down", "down by all", "below what it was"],
)
def test_receive_income__balance_changed_during_the_transfer__counts_the_actual_increase(
    deployment, change, refusal, moment
):
    hostile = deployment.hostile
    arrived = PAYMENT if moment is Moment.AFTER_TRANSFER else 0
    balance = hostile.balance(deployment.waterfall) + arrived + change
    hostile.call_back(moment, (hostile.usd, "rebase", deployment.waterfall, balance))
    assert hostile.refusal(*deployment.payment_call) == refusal
    if refusal is None:
        hostile.send(*deployment.payment_call)
        assert deployment.states[0]["received"] == EARLIER_INCOME + PAYMENT + change
    assert deployment.surplus == 0


def test_receive_income__claim_pays_the_waterfall_during_the_transfer__counts_it_once(
    deployment, holder
):
    hostile = deployment.hostile
    share = deployment.cluster.share
    hostile.wait(2 * DAY)
    hostile.send(holder, share, "setPayee", deployment.waterfall)
    hostile.call_back(Moment.BEFORE_TRANSFER, (share, "claimFor", holder))
    hostile.send(*deployment.payment_call)
    claimed = hostile.view(share, "claimedUsd6", holder)
    assert (
        deployment.states[0]["received"]
        == EARLIER_INCOME + PAYMENT + claimed
        > EARLIER_INCOME + PAYMENT
    )
    assert deployment.surplus == 0


def test_withdraw__stablecoin_confiscates_money__first_withdrawals_and_streams_are_paid(
    deployment, holder
):
    hostile = deployment.hostile
    cluster = deployment.cluster
    taken = hostile.balance(deployment.waterfall) - 20 * USD
    hostile.rebase(deployment.waterfall, 20 * USD)
    assert deployment.surplus == -taken

    deployment.withdraw_everything()
    # The neighbour's income is not there any more: what its holders are due waits for it.
    hostile.send(deployment.payee, deployment.waterfall, "distribute", deployment.neighbour_id)
    waiting = deployment.states[1]["holdersAssigned"]
    assert waiting > hostile.balance(deployment.waterfall)
    assert deployment.states[1]["holdersStreamed"] == 0

    # What was streamed is in the share, out of reach of all this.
    hostile.wait(2 * DAY)
    hostile.send(holder, cluster.share, "claim")
    assert hostile.balance(holder) >= deployment.states[0]["holdersStreamed"] - 1
    assert deployment.surplus == -taken

    hostile.send(deployment.payee, hostile.usd, "mint", deployment.waterfall, taken)
    hostile.send(deployment.payee, deployment.waterfall, "distribute", deployment.neighbour_id)
    assert deployment.states[1]["holdersStreamed"] >= waiting
    assert deployment.surplus == 0


def test_distribute__no_shares_and_stablecoin_rejects_zero_approvals__reverts(deployment, holder):
    hostile = deployment.hostile
    cluster = deployment.cluster
    hostile.send(holder, cluster.share, "burn", SHARES)
    hostile.send(*deployment.payment_call)
    hostile.set_vice(Vice.REFUSES_ZERO_APPROVAL)
    call = (deployment.payee, deployment.waterfall, "distribute", cluster.cluster_id)
    refusal = error("HostileUsd_ApprovalOfZero(address)", cluster.share)
    assert hostile.refusal(*call) == refusal
    withdrawal, amount, payee = deployment.withdrawal("withdrawTranche")
    hostile.send(*withdrawal)
    assert hostile.balance(payee) == amount

    hostile.set_vice(Vice.NONE)
    assert distribute_and_get_deferral(deployment) is not None
    assert deployment.surplus == 0
