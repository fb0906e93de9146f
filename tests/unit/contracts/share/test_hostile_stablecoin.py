"""ClusterShare whose stablecoin turns hostile after income was taken.

Every vice of `HostileUsd` against every way in which money enters and leaves: supported, or refused
by name. Whatever happens, the share owes no more than it holds, but for what the stablecoin itself
took from it; that is the loss of this share's last claimants and of nobody else.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import ape
import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from ape.managers.accounts import TestAccountManager

from rackstream.chain import roles
from tests.support.chain import built
from tests.support.contracts.hostile import (
    REENTRANT,
    Hostile,
    Moment,
    Vice,
    deploy_hostile,
    error,
    less_fee,
)
from tests.support.contracts.income import DAY, SCALE, UINT256_MAX, deploy_open_share
from tests.support.contracts.scenario import SHARE, USD, Scenario

INCOME = 10_000 * USD
NEW_FUNDING = 1_000 * USD
SHARES = 100 * SHARE
TRANSFERS = [Moment.BEFORE_TRANSFER, Moment.AFTER_TRANSFER]


@pytest.fixture(scope="module")
def hostile(deployer: AccountAPI) -> Iterator[Hostile]:
    with deploy_hostile(deployer) as hostile:
        yield hostile


@pytest.fixture(scope="module")
def borrower(accounts: TestAccountManager) -> AccountAPI:
    return accounts[17]


@pytest.fixture(scope="module")
def lender(accounts: TestAccountManager) -> AccountAPI:
    return accounts[18]


@pytest.fixture(scope="module")
def share(
    scenario: Scenario,
    hostile: Hostile,
    admin: AccountAPI,
    deployer: AccountAPI,
    customer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    borrower: AccountAPI,
    lender: AccountAPI,
) -> ContractInstance:
    """Of three equal holders, for whom `INCOME` has streamed while the stablecoin was good. The
    third has pledged all shares to the deployer and assigned their income to the lender."""
    cluster_id = scenario.register_cluster()
    scenario.open_funding(cluster_id)
    scenario.system.authority.grantRole(roles.ENCUMBRANCER_ROLE, deployer, 0, sender=admin)
    share = open_share(scenario, hostile, cluster_id, customer, [holder, other_holder, borrower])
    hostile.send(borrower, share, "encumber", deployer, SHARES)
    hostile.send(borrower, share, "assignIncome", deployer, SHARES, lender)
    stream(hostile, share, customer, INCOME)
    return share


def open_share(
    scenario: Scenario,
    hostile: Hostile,
    cluster_id: int,
    funder: AccountAPI,
    holders: list[AccountAPI],
) -> ContractInstance:
    share = deploy_open_share(scenario, cluster_id, funder, hostile.usd)
    scenario.issue(share, holders, [SHARES] * len(holders))
    hostile.send(funder, hostile.usd, "mint", funder, 10 * INCOME)
    hostile.send(funder, hostile.usd, "approve", share, UINT256_MAX)
    return share


def stream(hostile: Hostile, share: ContractInstance, funder: AccountAPI, amount_usd6: int) -> None:
    """Fund the share, and wait until all of it has streamed."""
    hostile.send(funder, share, "fund", amount_usd6)
    hostile.wait(2 * DAY)


@pytest.fixture
def owners(
    holder: AccountAPI,
    other_holder: AccountAPI,
    borrower: AccountAPI,
    lender: AccountAPI,
    keeper: AccountAPI,
    hostile: Hostile,
) -> list[tuple[Any, ...]]:
    """The views of all accounts that ever earn in these tests."""
    holders = [holder, other_holder, borrower, keeper, hostile.usd]
    assigned = ("interestState", borrower, lender)
    return [*(("accountState", each) for each in holders), assigned]


def accounts_of(
    hostile: Hostile, share: ContractInstance, owners: list[tuple[Any, ...]]
) -> list[tuple[int, int]]:
    """What each has claimed, in 10⁻⁶ dollars, and earned beside, to the last fraction."""
    states = [hostile.view(share, *view) for view in owners]
    return [(state.get("claimedUsd6", state.get("claimed")), state["earned"]) for state in states]


def incomes(hostile: Hostile, share: ContractInstance, owners: list[tuple[Any, ...]]) -> list[int]:
    """Claimed and earned of each, to the last fraction."""
    accounts = accounts_of(hostile, share, owners)
    return [claimed * SCALE + earned for claimed, earned in accounts]


def earning(hostile: Hostile, share: ContractInstance, owners: list[tuple[Any, ...]]) -> list[int]:
    """The share units whose income each gets."""
    states = [hostile.view(share, *view) for view in owners]
    return [s["units"] if "units" in s else s["balance"] - s["assigned"] for s in states]


def surplus(hostile: Hostile, share: ContractInstance, owners: list[tuple[Any, ...]]) -> int:
    """What the share holds beyond all that it owes, earned or not; negative where it owes more."""
    state = hostile.view(share, "streamState")
    accounts = accounts_of(hostile, share, owners)
    owed = state["fundedUsd6"] - sum(claimed for claimed, _ in accounts)
    streaming = state["indexRemainder"] + state["unstreamed"] + state["fundingRemainder"]
    assert owed * SCALE == sum(earned for _, earned in accounts) + streaming
    return hostile.balance(share) - int(owed)


def shortfall_error(received: int) -> bytes:
    return error("ClusterShare_FundingShort(uint256,uint256)", NEW_FUNDING, received)


@pytest.mark.parametrize("vice", Vice, ids=str)
def test_fund__faulty_stablecoin__takes_the_full_amount_or_reverts(
    hostile, share, customer, holder, other_holder, owners, vice
):
    failed = error("SafeERC20FailedOperation(address)", hostile.usd)
    refusal = {
        Vice.FEE: shortfall_error(less_fee(NEW_FUNDING)),
        Vice.FEE_OF_ALL: shortfall_error(0),
        Vice.MOVES_NOTHING: shortfall_error(0),
        Vice.RETURNS_FALSE: failed,
        Vice.RETURNS_TWO: failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
        Vice.HIDES_BALANCES: error("HostileUsd_BalancesHidden()"),
    }.get(vice)
    hostile.set_vice(vice)
    assert hostile.refusal(customer, share, "fund", NEW_FUNDING) == refusal
    if refusal is None:
        hostile.send(customer, share, "fund", NEW_FUNDING)
    hostile.set_vice(Vice.NONE)
    assert surplus(hostile, share, owners) == 0

    # Once the stablecoin works again, each of the three holders gets a third.
    stream(hostile, share, customer, NEW_FUNDING)
    for owner in (holder, other_holder):
        hostile.send(owner, share, "claim")
    funded = INCOME + NEW_FUNDING * (1 if refusal else 2)
    assert abs(hostile.balance(holder) - funded // 3) <= 1
    assert surplus(hostile, share, owners) == 0


@pytest.mark.parametrize("function", ["claim", "claimFor", "claimTo", "claimAssigned"])
@pytest.mark.parametrize("vice", Vice, ids=str)
def test_claim__faulty_stablecoin__pays_or_reverts_and_other_incomes_are_unchanged(
    hostile, share, deployer, holder, other_holder, borrower, lender, keeper, owners, vice, function
):
    sender, arguments, payee = {
        "claim": (holder, (), holder),
        "claimFor": (keeper, (holder,), holder),
        "claimTo": (deployer, (holder, keeper), keeper),
        "claimAssigned": (keeper, (borrower, lender), lender),
    }[function]
    claim = (sender, share, function, *arguments)
    due = others = hostile.view(share, "claimableUsd6", other_holder)
    failed = error("SafeERC20FailedOperation(address)", hostile.usd)
    refusal = {
        Vice.RETURNS_FALSE: failed,
        Vice.RETURNS_TWO: failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
    }.get(vice)
    before = incomes(hostile, share, owners)
    hostile.set_vice(vice)
    assert hostile.refusal(*claim) == refusal
    if refusal is None:
        hostile.send(*claim)
    hostile.set_vice(Vice.NONE)
    if refusal is not None:
        # It was refused, and is paid as soon as the stablecoin allows it.
        hostile.send(*claim)
    arrived = {Vice.FEE: less_fee(due), Vice.FEE_OF_ALL: 0, Vice.MOVES_NOTHING: 0}.get(vice, due)
    assert hostile.balance(payee) == arrived
    claimant = lender if function == "claimAssigned" else holder
    nothing = error("ClusterShare_NothingToClaim(address)", claimant)
    assert hostile.refusal(*claim) == nothing
    assert incomes(hostile, share, owners) == before
    taken = {Vice.SURCHARGE: due // 100, Vice.MOVES_NOTHING: -due}.get(vice, 0)
    assert surplus(hostile, share, owners) == -taken

    last = (lender, "claimAssigned", borrower, lender) if claimant is holder else (holder, "claim")
    hostile.send(last[0], share, *last[1:])
    if taken > 0:
        # The stablecoin has it: the last claimant waits until it is given back.
        held = hostile.balance(share)
        assert hostile.refusal(other_holder, share, "claim") == error(
            "ERC20InsufficientBalance(address,uint256,uint256)", share, held, others
        )
        hostile.send(keeper, hostile.usd, "mint", share, taken)
    hostile.send(other_holder, share, "claim")
    assert hostile.balance(other_holder) == others


@pytest.mark.parametrize("listed", ["holder", "payee", "share"])
def test_claim__one_party_blacklisted__blocks_only_its_transfers(
    hostile, share, customer, holder, other_holder, keeper, owners, listed
):
    due = hostile.view(share, "claimableUsd6", holder)
    if listed == "payee":
        hostile.send(holder, share, "setPayee", keeper)
    account = {"holder": holder, "payee": keeper, "share": share}[listed]
    refusal = error("HostileUsd_Blacklisted(address)", account)
    hostile.blacklist(account)
    assert hostile.refusal(keeper, share, "claimFor", holder) == refusal
    others_refusal = refusal if listed == "share" else None
    assert hostile.refusal(other_holder, share, "claim") == others_refusal
    assert hostile.refusal(customer, share, "fund", NEW_FUNDING) == others_refusal
    if listed == "payee":
        # The owner avoids the blacklist by changing its payee.
        hostile.send(holder, share, "setPayee", holder)
    else:
        hostile.blacklist(None)
    hostile.send(keeper, share, "claimFor", holder)
    assert hostile.balance(holder) == due
    assert surplus(hostile, share, owners) == 0


@pytest.mark.parametrize("moment", TRANSFERS, ids=str)
@pytest.mark.parametrize("outer", ["fund", "claim", "claimFor", "claimAssigned"])
def test_claim__stablecoin_reenters__inner_calls_revert_and_it_pays_once(
    hostile, share, customer, holder, other_holder, borrower, lender, owners, outer, moment
):
    due = hostile.view(share, "claimableUsd6", holder)
    inner = [
        (share, "fund", 1),
        (share, "claim"),
        (share, "claimFor", holder),
        (share, "claimFor", other_holder),
        (share, "claimAssigned", borrower, lender),
    ]
    before = incomes(hostile, share, owners)
    hostile.call_back(moment, *inner)
    arguments = {"fund": [NEW_FUNDING], "claim": [], "claimFor": [holder]}
    sender = customer if outer == "fund" else holder
    hostile.send(sender, share, outer, *arguments.get(outer, [borrower, lender]))
    assert hostile.callback_errors() == [REENTRANT] * len(inner)
    paid = {holder: outer in ("claim", "claimFor"), lender: outer == "claimAssigned"}
    for account in (holder, other_holder, lender):
        assert hostile.balance(account) == (due if paid.get(account) else 0)
    assert incomes(hostile, share, owners) == before
    assert surplus(hostile, share, owners) == 0


def test_claim__stablecoin_calls_it_during_an_unrelated_transfer__succeeds(
    hostile, share, customer, holder, other_holder, borrower, lender, owners
):
    """The control for the reentrancy test. None marks a call that succeeded."""
    hostile.call_back(
        Moment.BEFORE_TRANSFER,
        (share, "claimFor", holder),
        (share, "claimFor", other_holder),
        (share, "claimAssigned", borrower, lender),
        (share, "fund", 1),
    )
    hostile.send(customer, hostile.usd, "transfer", holder, 0)
    not_funder = error("ClusterShare_NotTheWaterfall(address)", hostile.usd)
    assert hostile.callback_errors() == [None, None, None, not_funder]
    assert hostile.balance(holder) == hostile.balance(lender) > 0
    assert surplus(hostile, share, owners) == 0


@pytest.mark.parametrize("moment", TRANSFERS, ids=str)
@pytest.mark.parametrize("outer", ["fund", "claimFor"])
def test_claim__stablecoin_moves_shares_during_the_transfer__incomes_are_unchanged(
    hostile,
    share,
    scenario,
    deployer,
    customer,
    holder,
    other_holder,
    keeper,
    owners,
    outer,
    moment,
):
    scenario.attest(hostile.usd)
    hostile.send(holder, share, "approve", hostile.usd, UINT256_MAX)
    inner = [
        (share, "transferFrom", holder, hostile.usd, SHARES),
        (share, "transfer", other_holder, SHARES // 2),
        (share, "delegate", keeper),
        (share, "setPayee", keeper),
        (share, "approve", keeper, SHARES),
        (share, "encumber", deployer, SHARES // 4),
        (share, "burn", SHARES // 4),
    ]
    before = incomes(hostile, share, owners)
    index = hostile.view(share, "streamState")["index"]
    hostile.call_back(moment, *inner)
    if outer == "fund":
        hostile.send(customer, share, "fund", NEW_FUNDING)
    else:
        hostile.send(keeper, share, "claimFor", holder)
    assert hostile.callback_errors() == [None] * len(inner)
    # After the burn, the index's remainder may be enough to raise it by one.
    step = hostile.view(share, "streamState")["index"] - index
    assert step in (0, 1)
    assert incomes(hostile, share, owners) == [
        income + step * units
        for income, units in zip(before, earning(hostile, share, owners), strict=True)
    ]
    assert hostile.view(share, "balanceOf", hostile.usd) == SHARES // 4
    assert hostile.view(share, "availableBalanceOf", hostile.usd) == 0
    assert hostile.view(share, "getVotes", keeper) == SHARES // 4
    assert surplus(hostile, share, owners) == 0


def test_fund__stablecoin_burns_all_shares_during_the_transfer__next_holder_gets_the_money(
    hostile, share, scenario, deployer, customer, holder, other_holder, borrower, keeper, owners
):
    scenario.attest(hostile.usd)
    hostile.send(deployer, share, "release", borrower, SHARES)
    for owner in (holder, other_holder, borrower):
        hostile.send(owner, share, "transfer", hostile.usd, SHARES)
    hostile.call_back(Moment.BEFORE_TRANSFER, (share, "burn", 3 * SHARES))
    hostile.send(customer, share, "fund", NEW_FUNDING)
    assert hostile.callback_errors() == [None]
    assert hostile.view(share, "totalSupply") == 0
    assert surplus(hostile, share, owners) == 0

    hostile.wait(DAY)
    scenario.issue(share, [keeper], [SHARES])
    hostile.wait(2 * DAY)
    hostile.send(keeper, share, "claim")
    assert hostile.balance(keeper) in (NEW_FUNDING - 1, NEW_FUNDING)
    assert surplus(hostile, share, owners) == 0


@pytest.mark.parametrize("moment", TRANSFERS, ids=str)
@pytest.mark.parametrize(
    ("change", "refusal"),
    [
        (1, shortfall_error(NEW_FUNDING + 1)),
        (-1, shortfall_error(NEW_FUNDING - 1)),
        (-NEW_FUNDING, shortfall_error(0)),
        (-NEW_FUNDING - 1, shortfall_error(0)),
    ],
    ids=["up", "down", "down by all", "below what it was"],
)
def test_fund__balance_changed_during_the_transfer__refused_and_nothing_moved(
    hostile, share, customer, owners, change, refusal, moment
):
    balance = INCOME + change + (NEW_FUNDING if moment is Moment.AFTER_TRANSFER else 0)
    hostile.call_back(moment, (hostile.usd, "rebase", share, balance))
    assert hostile.refusal(customer, share, "fund", NEW_FUNDING) == refusal
    assert surplus(hostile, share, owners) == 0


@pytest.mark.parametrize("moment", TRANSFERS, ids=str)
def test_claim__balance_lowered_during_the_transfer__pays_and_leaves_a_deficit(
    hostile, share, holder, owners, moment
):
    due = hostile.view(share, "claimableUsd6", holder)
    balance = INCOME - USD - (due if moment is Moment.AFTER_TRANSFER else 0)
    hostile.call_back(moment, (hostile.usd, "rebase", share, balance))
    hostile.send(holder, share, "claim")
    assert hostile.callback_errors() == [None]
    assert hostile.balance(holder) == due
    assert surplus(hostile, share, owners) == -USD


def test_claim__stablecoin_confiscates_half__only_this_shares_last_claimants_wait(
    hostile, share, scenario, customer, holder, other_holder, keeper, owners
):
    cluster_id = int(share.clusterId())
    neighbour = open_share(scenario, hostile, cluster_id, customer, [keeper])
    stream(hostile, neighbour, customer, INCOME)
    taken = INCOME // 2
    hostile.rebase(share, INCOME - taken)
    due = hostile.view(share, "claimableUsd6", other_holder)
    hostile.send(holder, share, "claim")
    assert hostile.refusal(other_holder, share, "claim") == error(
        "ERC20InsufficientBalance(address,uint256,uint256)", share, hostile.balance(share), due
    )

    hostile.send(keeper, neighbour, "claim")
    assert hostile.balance(keeper) in (INCOME - 1, INCOME)

    # Shares move and earn as ever. The loss stays what it was: new money does not hide it.
    hostile.send(other_holder, share, "transfer", holder, SHARES)
    hostile.send(customer, share, "fund", NEW_FUNDING)
    assert surplus(hostile, share, owners) == -taken

    hostile.send(keeper, hostile.usd, "mint", share, taken)
    hostile.send(other_holder, share, "claim")
    assert hostile.balance(other_holder) == due


def test_claim__balance_raised_by_a_rebase__nobody_earns_the_surplus(
    hostile, share, holder, other_holder, owners
):
    before = incomes(hostile, share, owners)
    hostile.rebase(share, 2 * INCOME)
    for owner in (holder, other_holder):
        hostile.send(owner, share, "claim")
    assert incomes(hostile, share, owners) == before
    assert surplus(hostile, share, owners) == INCOME


def test_constructor__stablecoin_changed_its_decimals__refused(hostile, share, scenario, customer):
    hostile.set_vice(Vice.OTHER_DECIMALS)
    with ape.reverts(
        built.ClusterShare.ClusterShare_UnsupportedStablecoin,
        stablecoin=hostile.usd.address,
        decimals=18,
        required=6,
    ):
        deploy_open_share(scenario, int(share.clusterId()), customer, hostile.usd)
