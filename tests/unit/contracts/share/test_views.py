"""ClusterShare: what it says of itself, and what its constructor refuses."""

import ape
from eth_utils.crypto import keccak

from tests.support.chain import built
from tests.support.contracts.holdings import HOLDER_SHARES
from tests.support.contracts.income import DAY, MIN_SUPPLY, SCALE, deploy_open_share
from tests.support.contracts.scenario import USD, travel_to


def test_views__identity__as_deployed(held_share, share, stablecoin):
    system = held_share.scenario.system
    assert share.name() == "Open share"
    assert share.symbol() == "OPEN"
    assert share.decimals() == 6
    assert share.clusterId() == held_share.cluster_id
    assert share.STABLECOIN() == stablecoin.address
    assert share.WATERFALL() == held_share.funder.address
    assert share.REGISTRY() == system.registry.address
    assert share.IDENTITIES() == system.identity.address
    assert share.authority() == system.authority.address


def test_views__constants__as_documented(share):
    assert share.STREAM_SECONDS() == DAY
    assert share.BOUNDARY_SECONDS() == 4 * 3_600
    assert share.MIN_SUPPLY() == MIN_SUPPLY
    assert share.MAX_FUNDED_USD6() == 10**18


def test_constructor__stablecoin_of_other_decimals__refused(scenario, customer):
    usd_with_18_decimals = scenario.deployer.deploy(built.HostileUsd, 18)
    with ape.reverts(
        built.ClusterShare.ClusterShare_UnsupportedStablecoin,
        stablecoin=usd_with_18_decimals.address,
        decimals=18,
        required=6,
    ):
        deploy_open_share(scenario, 1, customer, usd_with_18_decimals)


def test_account_state__holder_in_mid_stream__agrees_with_every_other_view(
    held_share, share, holder
):
    start = held_share.fund(10_000 * USD).timestamp
    travel_to(start + DAY // 4)
    share.claim(sender=holder)
    travel_to(start + DAY // 2)
    state = share.accountState(holder)

    assert state.balance == share.balanceOf(holder) == share.availableBalanceOf(holder)
    assert state.encumbered == 0
    assert state.frozen == 0
    assert state.payee == holder.address
    assert state.claimedUsd6 == share.claimedUsd6(holder) > 0
    assert state.earned // SCALE == share.claimableUsd6(holder) > 0
    assert share.earnedUsd6(holder) == state.claimedUsd6 + state.earned // SCALE


def test_account_state__stranger__is_all_zero_with_itself_as_payee(share, attacker):
    assert tuple(share.accountState(attacker)) == (0, 0, 0, 0, 0, 0, attacker.address)


def test_stream_state__no_shares_and_never_funded__all_zero(scenario, customer):
    cluster_id = scenario.register_cluster()
    scenario.open_funding(cluster_id)
    share = deploy_open_share(scenario, cluster_id, customer)
    assert tuple(share.streamState()) == (0,) * 6
    assert share.streamEnds() == ([], [])


def test_stream_state__shares_issued_but_never_funded__all_zero(scenario, customer, holder):
    cluster_id = scenario.register_cluster()
    scenario.open_funding(cluster_id)
    share = deploy_open_share(scenario, cluster_id, customer)
    scenario.issue(share, [holder], [HOLDER_SHARES])
    assert tuple(share.streamState()) == (0,) * 6
    assert share.streamEnds() == ([], [])


def test_stream_state__in_mid_stream__index_times_supply_is_what_streamed(held_share, share):
    start = held_share.fund(10_000 * USD).timestamp
    travel_to(start + DAY // 3)
    state = share.streamState()
    streamed = state.index * share.totalSupply() + state.indexRemainder

    assert streamed + state.unstreamed + state.fundingRemainder == 10_000 * USD * SCALE
    [end], [rate] = share.streamEnds()
    # A rate has 52 fractional bits, and an amount has 72.
    assert state.unstreamed == rate * (end - start - DAY // 3) << (72 - 52)


def test_supports_interface__erc_165_20_7943_and_7246__is_true(share):
    """An interface id is the XOR of its function selectors."""
    erc_165 = "01ffc9a7"
    erc_20 = "36372b07"
    for known in (erc_165, erc_20):
        assert share.supportsInterface(bytes.fromhex(known))
    for name in ("IERC7943Fungible", "IERC7246"):
        interface_id = 0
        for function in built.containers()[name].contract_type.methods:
            if function.name != "supportsInterface":
                interface_id ^= int.from_bytes(keccak(text=function.selector)[:4])
        assert share.supportsInterface(interface_id.to_bytes(4)), name


def test_supports_interface__zero_or_invalid_id__is_false(share):
    for unknown in (bytes(4), b"\xff" * 4):
        assert not share.supportsInterface(unknown)
