"""ClusterShare whose stablecoin turns hostile after income was taken.

Every vice of `HostileUsd` against every way in which money enters and leaves: supported, or refused
by name. Whatever happens, the share owes no more than it holds, but for what the stablecoin itself
took from it; that is the loss of this share's last claimants and of nobody else.
"""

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

EARLIER_INCOME = 10_000 * USD
NEW_FUNDING = 1_000 * USD
SHARES = 100 * SHARE
BLOCKS_PAYOUTS = {Vice.RETURNS_FALSE, Vice.RETURNS_TWO, Vice.PAUSED}
BLOCKS_DEPOSITS = BLOCKS_PAYOUTS | {
    Vice.FEE,
    Vice.FEE_OF_ALL,
    Vice.MOVES_NOTHING,
    Vice.HIDES_BALANCES,
}
TRANSFER_MOMENTS = [Moment.BEFORE_TRANSFER, Moment.AFTER_TRANSFER]


@pytest.fixture(scope="module")
def faulty_usd(deployer: AccountAPI) -> Iterator[Hostile]:
    with deploy_hostile(deployer) as faulty_usd:
        yield faulty_usd


@pytest.fixture(scope="module")
def borrower(accounts: TestAccountManager) -> AccountAPI:
    return accounts[17]


@pytest.fixture(scope="module")
def lender(accounts: TestAccountManager) -> AccountAPI:
    return accounts[18]


@pytest.fixture(scope="module")
def share(
    scenario: Scenario,
    faulty_usd: Hostile,
    admin: AccountAPI,
    deployer: AccountAPI,
    customer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    borrower: AccountAPI,
    lender: AccountAPI,
) -> ContractInstance:
    """Of three equal holders, for whom `EARLIER_INCOME` has streamed without a fault. The
    third has pledged all shares to the deployer and assigned their income to the lender."""
    cluster_id = scenario.register_cluster()
    scenario.open_funding(cluster_id)
    scenario.system.authority.grantRole(roles.ENCUMBRANCER_ROLE, deployer, 0, sender=admin)
    share = open_share(scenario, faulty_usd, cluster_id, customer, [holder, other_holder, borrower])
    faulty_usd.send(borrower, share, "encumber", deployer, SHARES)
    faulty_usd.send(borrower, share, "assignIncome", deployer, SHARES, lender)
    fund_and_stream(faulty_usd, share, customer, EARLIER_INCOME)
    return share


def open_share(
    scenario: Scenario,
    faulty_usd: Hostile,
    cluster_id: int,
    funder: AccountAPI,
    holders: list[AccountAPI],
) -> ContractInstance:
    share = deploy_open_share(scenario, cluster_id, funder, faulty_usd.usd)
    scenario.issue(share, holders, [SHARES] * len(holders))
    faulty_usd.send(funder, faulty_usd.usd, "mint", funder, 10 * EARLIER_INCOME)
    faulty_usd.send(funder, faulty_usd.usd, "approve", share, UINT256_MAX)
    return share


def fund_and_stream(
    faulty_usd: Hostile, share: ContractInstance, funder: AccountAPI, amount_usd6: int
) -> None:
    """Fund the share, and wait until all of it has streamed."""
    faulty_usd.send(funder, share, "fund", amount_usd6, 1)
    faulty_usd.wait(2 * DAY)


@pytest.fixture
def owners(
    holder: AccountAPI,
    other_holder: AccountAPI,
    borrower: AccountAPI,
    lender: AccountAPI,
    keeper: AccountAPI,
    faulty_usd: Hostile,
) -> list[tuple[Any, ...]]:
    """The views of all accounts that ever earn in these tests."""
    holders = [holder, other_holder, borrower, keeper, faulty_usd.usd]
    assigned = ("interestState", borrower, lender)
    return [*(("accountState", each) for each in holders), assigned]


def accounts_of(
    faulty_usd: Hostile, share: ContractInstance, owners: list[tuple[Any, ...]]
) -> list[tuple[int, int]]:
    """What each has claimed, in 10⁻⁶ dollars, and earned beside, to the last fraction."""
    states = [faulty_usd.view(share, *view) for view in owners]
    return [(state.get("claimedUsd6", state.get("claimed")), state["earned"]) for state in states]


def incomes(
    faulty_usd: Hostile, share: ContractInstance, owners: list[tuple[Any, ...]]
) -> list[int]:
    """Claimed and earned of each, to the last fraction."""
    accounts = accounts_of(faulty_usd, share, owners)
    return [claimed * SCALE + earned for claimed, earned in accounts]


def earning_units(
    faulty_usd: Hostile, share: ContractInstance, owners: list[tuple[Any, ...]]
) -> list[int]:
    """The share units whose income each gets."""
    states = [faulty_usd.view(share, *view) for view in owners]
    return [s["units"] if "units" in s else s["balance"] - s["assigned"] for s in states]


def surplus(faulty_usd: Hostile, share: ContractInstance, owners: list[tuple[Any, ...]]) -> int:
    """What the share holds beyond all that it owes, earned or not; negative where it owes more."""
    state = faulty_usd.view(share, "streamState")
    accounts = accounts_of(faulty_usd, share, owners)
    owed = state["fundedUsd6"] - sum(claimed for claimed, _ in accounts)
    streaming = state["indexRemainder"] + state["unstreamed"] + state["fundingRemainder"]
    assert owed * SCALE == sum(earned for _, earned in accounts) + streaming
    return faulty_usd.balance(share) - int(owed)


def shortfall_error(received: int) -> bytes:
    return error("ClusterShare_FundingShort(uint256,uint256)", NEW_FUNDING, received)


@pytest.mark.parametrize("vice", sorted(BLOCKS_DEPOSITS), ids=str)
def test_fund__stablecoin_fails_or_delivers_less__refused_until_it_works(
    faulty_usd, share, customer, holder, other_holder, owners, vice
):
    transfer_failed = error("SafeERC20FailedOperation(address)", faulty_usd.usd)
    refusal = {
        Vice.FEE: shortfall_error(less_fee(NEW_FUNDING)),
        Vice.FEE_OF_ALL: shortfall_error(0),
        Vice.MOVES_NOTHING: shortfall_error(0),
        Vice.RETURNS_FALSE: transfer_failed,
        Vice.RETURNS_TWO: transfer_failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
        Vice.HIDES_BALANCES: error("HostileUsd_BalancesHidden()"),
    }[vice]

    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(customer, share, "fund", NEW_FUNDING, 1) == refusal

    faulty_usd.set_vice(Vice.NONE)
    assert surplus(faulty_usd, share, owners) == 0

    # Once the stablecoin works again, each of the three holders gets a third.
    fund_and_stream(faulty_usd, share, customer, NEW_FUNDING)
    for owner in (holder, other_holder):
        faulty_usd.send(owner, share, "claim")
    funded = EARLIER_INCOME + NEW_FUNDING
    assert abs(faulty_usd.balance(holder) - funded // 3) <= 1
    assert surplus(faulty_usd, share, owners) == 0


@pytest.mark.parametrize("vice", sorted(set(Vice) - BLOCKS_DEPOSITS), ids=str)
def test_fund__faulty_stablecoin_delivers_in_full__accepted(
    faulty_usd, share, customer, holder, other_holder, owners, vice
):
    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(customer, share, "fund", NEW_FUNDING, 1) is None
    faulty_usd.send(customer, share, "fund", NEW_FUNDING, 1)
    faulty_usd.set_vice(Vice.NONE)

    assert surplus(faulty_usd, share, owners) == 0

    # Once the stablecoin works again, each of the three holders gets a third.
    fund_and_stream(faulty_usd, share, customer, NEW_FUNDING)
    for owner in (holder, other_holder):
        faulty_usd.send(owner, share, "claim")
    funded = EARLIER_INCOME + NEW_FUNDING * 2
    assert abs(faulty_usd.balance(holder) - funded // 3) <= 1
    assert surplus(faulty_usd, share, owners) == 0


@pytest.mark.parametrize("function", ["claim", "claimFor", "claimTo", "claimAssigned"])
@pytest.mark.parametrize("vice", Vice, ids=str)
def test_claim__faulty_stablecoin__pays_or_reverts_and_other_incomes_are_unchanged(
    faulty_usd,
    share,
    deployer,
    holder,
    other_holder,
    borrower,
    lender,
    keeper,
    owners,
    vice,
    function,
):
    """The holder, the other holder and the lender are each due the same amount. One claims while
    the stablecoin has the fault `vice`, and the other two claim after it is repaired."""
    sender, arguments, payee = {
        "claim": (holder, (), holder),
        "claimFor": (keeper, (holder,), holder),
        "claimTo": (deployer, (holder, keeper), keeper),
        "claimAssigned": (keeper, (borrower, lender), lender),
    }[function]
    claim = (sender, share, function, *arguments)
    due = others_due = faulty_usd.view(share, "claimableUsd6", other_holder)
    transfer_failed = error("SafeERC20FailedOperation(address)", faulty_usd.usd)
    refusal = {
        Vice.RETURNS_FALSE: transfer_failed,
        Vice.RETURNS_TWO: transfer_failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
    }.get(vice)
    before = incomes(faulty_usd, share, owners)

    # A fault that blocks payouts only delays the claim until the stablecoin works again.
    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(*claim) == refusal
    if refusal is None:
        faulty_usd.send(*claim)
    faulty_usd.set_vice(Vice.NONE)
    if refusal is not None:
        faulty_usd.send(*claim)

    # The claim counts as paid in full, however little the stablecoin delivered.
    arrived = {Vice.FEE: less_fee(due), Vice.FEE_OF_ALL: 0, Vice.MOVES_NOTHING: 0}.get(vice, due)
    assert faulty_usd.balance(payee) == arrived
    claimant = lender if function == "claimAssigned" else holder
    nothing_to_claim = error("ClusterShare_NothingToClaim(address)", claimant)
    assert faulty_usd.refusal(*claim) == nothing_to_claim
    assert incomes(faulty_usd, share, owners) == before

    # A surcharge costs the share 1 % extra. A transfer that moves nothing leaves it a surplus.
    deficit = {Vice.SURCHARGE: due // 100, Vice.MOVES_NOTHING: -due}.get(vice, 0)
    assert surplus(faulty_usd, share, owners) == -deficit

    # The other two claim. The last one must wait until any deficit is made good.
    if claimant is holder:
        faulty_usd.send(lender, share, "claimAssigned", borrower, lender)
    else:
        faulty_usd.send(holder, share, "claim")
    if deficit > 0:
        held = faulty_usd.balance(share)
        assert faulty_usd.refusal(other_holder, share, "claim") == error(
            "ERC20InsufficientBalance(address,uint256,uint256)", share, held, others_due
        )
        faulty_usd.send(keeper, faulty_usd.usd, "mint", share, deficit)
    faulty_usd.send(other_holder, share, "claim")

    assert faulty_usd.balance(other_holder) == others_due


def test_claim__holder_blacklisted__blocks_only_that_holder_until_it_is_lifted(
    faulty_usd, share, customer, holder, other_holder, keeper, owners
):
    due = faulty_usd.view(share, "claimableUsd6", holder)
    faulty_usd.blacklist(holder)

    refusal = error("HostileUsd_Blacklisted(address)", holder)
    assert faulty_usd.refusal(keeper, share, "claimFor", holder) == refusal
    assert faulty_usd.refusal(other_holder, share, "claim") is None
    assert faulty_usd.refusal(customer, share, "fund", NEW_FUNDING, 1) is None

    faulty_usd.blacklist(None)
    faulty_usd.send(keeper, share, "claimFor", holder)
    assert faulty_usd.balance(holder) == due
    assert surplus(faulty_usd, share, owners) == 0


def test_claim__payee_blacklisted__blocks_only_that_holder_until_it_changes_its_payee(
    faulty_usd, share, customer, holder, other_holder, keeper, owners
):
    due = faulty_usd.view(share, "claimableUsd6", holder)
    faulty_usd.send(holder, share, "setPayee", keeper)
    faulty_usd.blacklist(keeper)

    refusal = error("HostileUsd_Blacklisted(address)", keeper)
    assert faulty_usd.refusal(keeper, share, "claimFor", holder) == refusal
    assert faulty_usd.refusal(other_holder, share, "claim") is None
    assert faulty_usd.refusal(customer, share, "fund", NEW_FUNDING, 1) is None

    faulty_usd.send(holder, share, "setPayee", holder)
    faulty_usd.send(keeper, share, "claimFor", holder)
    assert faulty_usd.balance(holder) == due
    assert surplus(faulty_usd, share, owners) == 0


def test_claim__share_blacklisted__blocks_all_claims_and_funding_until_it_is_lifted(
    faulty_usd, share, customer, holder, other_holder, keeper, owners
):
    due = faulty_usd.view(share, "claimableUsd6", holder)
    faulty_usd.blacklist(share)

    refusal = error("HostileUsd_Blacklisted(address)", share)
    assert faulty_usd.refusal(keeper, share, "claimFor", holder) == refusal
    assert faulty_usd.refusal(other_holder, share, "claim") == refusal
    assert faulty_usd.refusal(customer, share, "fund", NEW_FUNDING, 1) == refusal

    faulty_usd.blacklist(None)
    faulty_usd.send(keeper, share, "claimFor", holder)
    assert faulty_usd.balance(holder) == due
    assert surplus(faulty_usd, share, owners) == 0


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
@pytest.mark.parametrize("outer", ["fund", "claim", "claimFor", "claimAssigned"])
def test_claim__stablecoin_reenters__inner_calls_revert_and_it_pays_once(
    faulty_usd, share, customer, holder, other_holder, borrower, lender, owners, outer, moment
):
    due = faulty_usd.view(share, "claimableUsd6", holder)
    inner_calls = [
        (share, "fund", 1, 1),
        (share, "claim"),
        (share, "claimFor", holder),
        (share, "claimFor", other_holder),
        (share, "claimAssigned", borrower, lender),
    ]
    before = incomes(faulty_usd, share, owners)
    faulty_usd.call_back(moment, *inner_calls)
    sender, arguments, payouts = {
        "fund": (customer, [NEW_FUNDING, 1], {}),
        "claim": (holder, [], {holder: due}),
        "claimFor": (holder, [holder], {holder: due}),
        "claimAssigned": (holder, [borrower, lender], {lender: due}),
    }[outer]

    faulty_usd.send(sender, share, outer, *arguments)

    assert faulty_usd.callback_errors() == [REENTRANT] * len(inner_calls)
    for account in (holder, other_holder, lender):
        assert faulty_usd.balance(account) == payouts.get(account, 0)
    assert incomes(faulty_usd, share, owners) == before
    assert surplus(faulty_usd, share, owners) == 0


def test_claim__stablecoin_calls_it_during_an_unrelated_transfer__is_not_reentrancy(
    faulty_usd, share, customer, holder, other_holder, borrower, lender, owners
):
    """The three claims succeed (None). `fund` fails only because its caller may not fund."""
    faulty_usd.call_back(
        Moment.BEFORE_TRANSFER,
        (share, "claimFor", holder),
        (share, "claimFor", other_holder),
        (share, "claimAssigned", borrower, lender),
        (share, "fund", 1, 1),
    )
    faulty_usd.send(customer, faulty_usd.usd, "transfer", holder, 0)
    not_funder = error("ClusterShare_NotTheWaterfall(address)", faulty_usd.usd)

    assert faulty_usd.callback_errors() == [None, None, None, not_funder]
    assert faulty_usd.balance(holder) == faulty_usd.balance(lender) > 0
    assert surplus(faulty_usd, share, owners) == 0


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
@pytest.mark.parametrize("outer", ["fund", "claimFor"])
def test_claim__stablecoin_moves_shares_during_the_transfer__incomes_are_unchanged(
    faulty_usd,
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
    scenario.attest(faulty_usd.usd)
    faulty_usd.send(holder, share, "approve", faulty_usd.usd, UINT256_MAX)

    # The stablecoin takes the holder's shares, passes on half, pledges 1/4 and burns the rest.
    inner_calls = [
        (share, "transferFrom", holder, faulty_usd.usd, SHARES),
        (share, "transfer", other_holder, SHARES // 2),
        (share, "delegate", keeper),
        (share, "setPayee", keeper),
        (share, "approve", keeper, SHARES),
        (share, "encumber", deployer, SHARES // 4),
        (share, "burn", SHARES // 4),
    ]
    before = incomes(faulty_usd, share, owners)
    index = faulty_usd.view(share, "streamState")["index"]
    faulty_usd.call_back(moment, *inner_calls)
    if outer == "fund":
        faulty_usd.send(customer, share, "fund", NEW_FUNDING, 1)
    else:
        faulty_usd.send(keeper, share, "claimFor", holder)

    assert faulty_usd.callback_errors() == [None] * len(inner_calls)
    # After the burn, the index's remainder may be enough to raise it by one.
    step = faulty_usd.view(share, "streamState")["index"] - index
    assert step in (0, 1)
    assert incomes(faulty_usd, share, owners) == [
        income + step * units
        for income, units in zip(before, earning_units(faulty_usd, share, owners), strict=True)
    ]

    # Only the pledged quarter remains with it.
    assert faulty_usd.view(share, "balanceOf", faulty_usd.usd) == SHARES // 4
    assert faulty_usd.view(share, "availableBalanceOf", faulty_usd.usd) == 0
    assert faulty_usd.view(share, "getVotes", keeper) == SHARES // 4
    assert surplus(faulty_usd, share, owners) == 0


def test_fund__stablecoin_burns_all_shares_during_the_transfer__next_holder_gets_the_money(
    faulty_usd, share, scenario, deployer, customer, holder, other_holder, borrower, keeper, owners
):
    next_holder = keeper

    # The three holders give all their shares to the stablecoin. One must first be unpledged.
    scenario.attest(faulty_usd.usd)
    faulty_usd.send(deployer, share, "release", borrower, SHARES)
    for owner in (holder, other_holder, borrower):
        faulty_usd.send(owner, share, "transfer", faulty_usd.usd, SHARES)
    faulty_usd.call_back(Moment.BEFORE_TRANSFER, (share, "burn", 3 * SHARES))
    faulty_usd.send(customer, share, "fund", NEW_FUNDING, 1)

    assert faulty_usd.callback_errors() == [None]
    assert faulty_usd.view(share, "totalSupply") == 0
    assert surplus(faulty_usd, share, owners) == 0

    faulty_usd.wait(DAY)
    scenario.issue(share, [next_holder], [SHARES])
    faulty_usd.wait(2 * DAY)
    faulty_usd.send(next_holder, share, "claim")
    assert faulty_usd.balance(next_holder) in (NEW_FUNDING - 1, NEW_FUNDING)
    assert surplus(faulty_usd, share, owners) == 0


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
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
    faulty_usd, share, customer, owners, change, refusal, moment
):
    already_moved = NEW_FUNDING if moment is Moment.AFTER_TRANSFER else 0
    correct_balance = EARLIER_INCOME + already_moved
    faulty_usd.call_back(moment, (faulty_usd.usd, "rebase", share, correct_balance + change))
    assert faulty_usd.refusal(customer, share, "fund", NEW_FUNDING, 1) == refusal
    assert surplus(faulty_usd, share, owners) == 0


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
def test_claim__balance_lowered_during_the_transfer__pays_and_leaves_a_deficit(
    faulty_usd, share, holder, owners, moment
):
    due = faulty_usd.view(share, "claimableUsd6", holder)
    already_moved = due if moment is Moment.AFTER_TRANSFER else 0
    correct_balance = EARLIER_INCOME - already_moved
    faulty_usd.call_back(moment, (faulty_usd.usd, "rebase", share, correct_balance - USD))
    faulty_usd.send(holder, share, "claim")
    assert faulty_usd.callback_errors() == [None]
    assert faulty_usd.balance(holder) == due
    assert surplus(faulty_usd, share, owners) == -USD


def test_claim__stablecoin_confiscates_half__last_claimants_wait_until_it_is_returned(
    faulty_usd, share, customer, holder, other_holder, keeper, owners
):
    """Three holders are due a third each, so the remaining half covers only the first claim."""
    deficit = EARLIER_INCOME // 2
    faulty_usd.rebase(share, EARLIER_INCOME - deficit)
    due = faulty_usd.view(share, "claimableUsd6", other_holder)
    faulty_usd.send(holder, share, "claim")

    assert faulty_usd.refusal(other_holder, share, "claim") == error(
        "ERC20InsufficientBalance(address,uint256,uint256)", share, faulty_usd.balance(share), due
    )

    # Shares move and earn as ever. The loss stays what it was: new money does not hide it.
    faulty_usd.send(other_holder, share, "transfer", holder, SHARES)
    faulty_usd.send(customer, share, "fund", NEW_FUNDING, 1)
    assert surplus(faulty_usd, share, owners) == -deficit

    # Once the money is returned, the waiting claim is paid.
    faulty_usd.send(keeper, faulty_usd.usd, "mint", share, deficit)
    faulty_usd.send(other_holder, share, "claim")
    assert faulty_usd.balance(other_holder) == due


def test_claim__another_shares_money_is_confiscated__pays_in_full(
    faulty_usd, share, scenario, customer, keeper
):
    cluster_id = int(share.clusterId())
    other_share = open_share(scenario, faulty_usd, cluster_id, customer, [keeper])
    fund_and_stream(faulty_usd, other_share, customer, EARLIER_INCOME)
    faulty_usd.rebase(share, EARLIER_INCOME // 2)

    # The only holder of another share token is paid in full.
    faulty_usd.send(keeper, other_share, "claim")
    assert faulty_usd.balance(keeper) in (EARLIER_INCOME - 1, EARLIER_INCOME)


def test_claim__balance_raised_by_a_rebase__nobody_earns_the_surplus(
    faulty_usd, share, holder, other_holder, owners
):
    before = incomes(faulty_usd, share, owners)
    faulty_usd.rebase(share, 2 * EARLIER_INCOME)
    for owner in (holder, other_holder):
        faulty_usd.send(owner, share, "claim")
    assert incomes(faulty_usd, share, owners) == before
    assert surplus(faulty_usd, share, owners) == EARLIER_INCOME


def test_constructor__stablecoin_changed_its_decimals__refused(
    faulty_usd, share, scenario, customer
):
    faulty_usd.set_vice(Vice.OTHER_DECIMALS)
    with ape.reverts(
        built.ClusterShare.ClusterShare_UnsupportedStablecoin,
        stablecoin=faulty_usd.usd.address,
        decimals=18,
        required=6,
    ):
        deploy_open_share(scenario, int(share.clusterId()), customer, faulty_usd.usd)
