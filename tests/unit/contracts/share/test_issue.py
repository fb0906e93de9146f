"""ClusterShare.issue: shares are issued in Funding, to eligible accounts, as many as authorised."""

import ape
import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain.roles import ISSUER
from tests.support.contracts.income import (
    DAY,
    MIN_SUPPLY,
    UINT256_MAX,
    OpenShare,
    deploy_open_share,
    past,
)
from tests.support.contracts.scenario import SHARE, USD, Scenario, travel_to

AUTHORISED = 1_000_000 * SHARE
ZERO_ADDRESS = "0x" + "00" * 20


@pytest.fixture(scope="module", autouse=True)
def _admitted(
    unissued: OpenShare, scenario: Scenario, holder: AccountAPI, other_holder: AccountAPI
) -> None:
    scenario.attest(holder, other_holder)


def test_issue__several_accounts__updates_balances_and_supply(
    unissued, issuer, holder, other_holder
):
    share = unissued.share
    receipt = share.issue([holder, other_holder, holder], [5 * SHARE, 7, SHARE], sender=issuer)
    assert share.balanceOf(holder) == 6 * SHARE
    assert share.balanceOf(other_holder) == 7
    assert share.totalSupply() == 6 * SHARE + 7
    assert [(e["from"], e["to"], e["value"]) for e in receipt.decode_logs(share.Transfer)] == [
        (ZERO_ADDRESS, holder.address, 5 * SHARE),
        (ZERO_ADDRESS, other_holder.address, 7),
        (ZERO_ADDRESS, holder.address, SHARE),
    ]
    assert share.getPastTotalSupply(past(receipt)) == 6 * SHARE + 7


def test_issue__in_mid_stream__new_holder_shares_only_later_income(
    unissued, issuer, holder, other_holder
):
    share = unissued.share
    share.issue([holder], [1_000 * SHARE], sender=issuer)
    funded_at = unissued.fund(10_000 * USD).timestamp
    share.issue([other_holder], [1_000 * SHARE], sender=issuer)
    before = unissued.earned(holder)
    assert unissued.earned(other_holder) == 0

    travel_to(funded_at + 2 * DAY)  # The stream has ended.
    assert unissued.earned(holder) - before == unissued.earned(other_holder) > 0
    assert unissued.is_conserved(holder, other_holder)


def test_issue__not_the_issuer__refused(unissued, attacker, holder):
    with ape.reverts(
        unissued.share.Authorised_MissingPower,
        account=attacker.address,
        power=ISSUER,
        clusterId=unissued.cluster_id,
    ):
        unissued.share.issue([holder], [SHARE], sender=attacker)


def test_issue__issuer_of_another_cluster__refused(unissued, scenario, other_issuer, holder):
    scenario.register_cluster(issuer=other_issuer)
    with ape.reverts(unissued.share.Authorised_MissingPower, account=other_issuer.address):
        unissued.share.issue([holder], [SHARE], sender=other_issuer)


def test_issue__lists_of_different_lengths__refused(unissued, issuer, holder):
    with ape.reverts(unissued.share.ClusterShare_LengthMismatch, accounts=1, amounts=2):
        unissued.share.issue([holder], [SHARE, SHARE], sender=issuer)


def test_issue__still_proposed__refused(scenario, issuer, customer, holder):
    cluster_id = scenario.register_cluster()
    share = deploy_open_share(scenario, cluster_id, customer)
    with ape.reverts(share.ClusterShare_NotInFunding, clusterId=cluster_id):
        share.issue([holder], [SHARE], sender=issuer)


def test_issue__live__refused(scenario, issuer, holder, other_holder):
    cluster_id, share = scenario.live_cluster([holder], [100 * SHARE])
    with ape.reverts(share.ClusterShare_NotInFunding, clusterId=cluster_id):
        share.issue([other_holder], [SHARE], sender=issuer)


def test_issue__all_that_is_authorised__accepted_and_no_more(unissued, issuer, holder):
    unissued.share.issue([holder], [AUTHORISED], sender=issuer)
    with ape.reverts(unissued.share.ClusterShare_OverAuthorised, amount=1, limit=0):
        unissued.share.issue([holder], [1], sender=issuer)


def test_issue__sum_above_the_authorised_amount__issues_nothing(
    unissued, issuer, holder, other_holder
):
    with ape.reverts(unissued.share.ClusterShare_OverAuthorised, amount=SHARE + 1, limit=SHARE):
        unissued.share.issue([holder, other_holder], [AUTHORISED - SHARE, SHARE + 1], sender=issuer)
    assert unissued.share.totalSupply() == 0


def test_issue__amount_above_64_bits__refused(unissued, issuer, holder):
    for amount in (2**64, 2**128 + 1, UINT256_MAX):
        with ape.reverts(
            unissued.share.ClusterShare_OverAuthorised, amount=amount, limit=AUTHORISED
        ):
            unissued.share.issue([holder], [amount], sender=issuer)


def test_issue__after_a_burn__burnt_shares_can_be_issued_again(unissued, issuer, holder):
    unissued.share.issue([holder], [AUTHORISED], sender=issuer)
    unissued.share.burn(3 * SHARE, sender=holder)
    unissued.share.issue([holder], [3 * SHARE], sender=issuer)
    assert unissued.share.totalSupply() == AUTHORISED


def test_issue__account_not_admitted__refused(unissued, issuer, attacker):
    with ape.reverts(unissued.share.ERC7943CannotReceive, account=attacker.address):
        unissued.share.issue([attacker], [SHARE], sender=issuer)


def test_issue__zero_address__refused(unissued, issuer):
    with ape.reverts(unissued.share.ERC20InvalidReceiver, receiver=ZERO_ADDRESS):
        unissued.share.issue([ZERO_ADDRESS], [SHARE], sender=issuer)


def test_issue__supply_below_the_minimum__refused(unissued, issuer, holder):
    with ape.reverts(
        unissued.share.ClusterShare_SupplyTooSmall, supply=MIN_SUPPLY - 1, minimum=MIN_SUPPLY
    ):
        unissued.share.issue([holder], [MIN_SUPPLY - 1], sender=issuer)
    unissued.share.issue([holder], [MIN_SUPPLY], sender=issuer)
    assert unissued.share.totalSupply() == MIN_SUPPLY


@pytest.mark.parametrize("amounts", [[], [0]], ids=["no accounts", "zero shares"])
def test_issue__no_accounts_or_zero_shares__changes_nothing(unissued, issuer, holder, amounts):
    share: ContractInstance = unissued.share
    share.issue([holder] * len(amounts), amounts, sender=issuer)
    assert share.totalSupply() == 0
