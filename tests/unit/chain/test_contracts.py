"""The contract wrappers return the same values as ape, on deployed contracts."""

from collections.abc import AsyncIterator
from dataclasses import astuple
from types import SimpleNamespace

import pytest
from ape import chain, networks
from ape.api import AccountAPI

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import (
    ClusterRegistry,
    ClusterShare,
    IdentityRegistry,
    MetricsOracle,
    Stablecoin,
    Waterfall,
)
from rackstream.chain.deployments import ContractRecord
from rackstream.chain.views import Cluster, ClusterStatus, IncomeKind, MeterReading, ReportHeader
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from tests.support.chain import built
from tests.support.chain.own_node import REFUSE_CODE
from tests.support.contracts.scenario import (
    EPOCH_SECONDS,
    SHARE,
    USD,
    Scenario,
    current_epoch,
    investor_id,
)
from tests.support.contracts.usd import make_older

REPORTERS = 4
RENT_REFERENCE = b"\x05" * 32
HOLDERS_INVESTOR_ID = investor_id(7)


@pytest.fixture(scope="module")
def market(
    scenario: Scenario,
    oracle_admin: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    customer: AccountAPI,
    accounts: list[AccountAPI],
) -> SimpleNamespace:
    """A Live cluster with two holders, an income that streams and four reporters."""
    system = scenario.system
    # Well before the first measured epoch, whatever the time: no running cost comes between.
    chain.mine(timestamp=(current_epoch() + 1) * EPOCH_SECONDS)
    scenario.attest(holder, investorId=HOLDERS_INVESTOR_ID)
    cluster_id, share = scenario.live_cluster([holder, other_holder], [300 * SHARE, 100 * SHARE])
    reporters = [account.address for account in accounts[-REPORTERS:]]
    system.oracle.setReporters(reporters, sender=oracle_admin)
    scenario.give_usd(customer, 1_000 * USD)
    system.stablecoin.approve(system.waterfall, 2**255, sender=customer)
    system.waterfall.receiveIncome(
        cluster_id, 1_000 * USD, int(IncomeKind.LEASE), RENT_REFERENCE, sender=customer
    )
    system.waterfall.distribute(cluster_id, sender=customer)
    chain.mine(timestamp=int(chain.pending_timestamp) + 600)
    return SimpleNamespace(cluster_id=cluster_id, share=share, system=system, reporters=reporters)


@pytest.fixture
async def client() -> AsyncIterator[ChainClient]:
    uri = str(networks.active_provider.http_uri)
    client = ChainClient(uri, chain_id=int(chain.chain_id))
    yield client
    await client.close()


async def test_cluster_registry__live_cluster__reads_as_registered(client, market):
    """The expected values are those of `default_spec`."""
    registry = ClusterRegistry(client, Address(market.system.registry.address))
    raw = market.system.registry.cluster(market.cluster_id)

    assert await registry.cluster_count() == market.system.registry.clusterCount()
    assert await registry.cluster(market.cluster_id) == Cluster(
        ClusterStatus.LIVE,
        first_epoch=raw.firstEpoch,
        last_epoch=0,
        authorised_shares=raw.authorisedShares,
        share=Address(market.share.address),
    )
    assert await registry.epoch_range(market.cluster_id) == (raw.firstEpoch, 0)
    spec, from_epoch = await registry.spec_at(market.cluster_id, raw.firstEpoch)
    assert spec.gpu_model == "H100-SXM5-80GB"
    assert spec.region == "eu-north-1"
    assert from_epoch == 0
    assert spec.gpu_set_root == b"\x11" * 32
    assert spec.gpu_count == 8
    assert spec.pue_bps == 13_000
    assert spec.price_paid_usd6 == 300_000 * USD
    assert await registry.scheduled_spec(market.cluster_id) is None


async def test_cluster_registry__unknown_cluster__raises_the_contracts_error(client, market):
    registry = ClusterRegistry(client, Address(market.system.registry.address))

    with pytest.raises(ContractReverted) as caught:
        await registry.cluster(99_999)

    assert caught.value.name == "ClusterRegistry_UnknownCluster"
    assert caught.value.arguments == {"clusterId": 99_999}


async def test_cluster_registry__earlier_block__reads_the_state_then(client, market):
    registry = ClusterRegistry(client, Address(market.system.registry.address))
    event = (await registry.events(["ClusterRegistered"], from_block=0))[-1]

    assert event.fields["clusterId"] == market.cluster_id
    assert await registry.cluster_count(block=event.log.block_number - 1) == market.cluster_id - 1


async def test_metrics_oracle__before_a_report__is_empty_and_awaits_the_first_epoch(client, market):
    oracle = MetricsOracle(client, Address(market.system.oracle.address))
    first = market.system.registry.cluster(market.cluster_id).firstEpoch

    assert await oracle.reading(market.cluster_id) == MeterReading(
        epoch=0,
        energy_wh=0,
        contracted_gpu_seconds=0,
        available_gpu_seconds=0,
        billable_gpu_seconds=0,
    )
    assert await oracle.next_epoch(market.cluster_id) == first
    assert await oracle.resolved_epoch(market.cluster_id) == first - 1
    assert await oracle.age_seconds(market.cluster_id) == market.system.oracle.ageSeconds(
        market.cluster_id
    )
    assert not await oracle.is_stale(market.cluster_id)
    unknown_report = await oracle.report(bytes(32))
    assert astuple(unknown_report) == (0, 0, 0, 0)


async def test_metrics_oracle__as_deployed__reads_reporters_quorum_and_window(client, market):
    """Three of the four reporters are a quorum. The deployment has no dispute window."""
    oracle = MetricsOracle(client, Address(market.system.oracle.address))

    assert await oracle.reporters() == tuple(market.reporters)
    assert await oracle.reporter_set_id() == market.system.oracle.reporterSetId()
    assert await oracle.quorum() == 3
    assert await oracle.dispute_window_seconds() == 0


async def test_metrics_oracle__digest_and_calldata_of_a_report__equal_apes(client, market):
    oracle = MetricsOracle(client, Address(market.system.oracle.address))
    header = ReportHeader(reporter_set_id=1, epoch=5, round=2, root=b"\x09" * 32)
    figures = [market.cluster_id << 160]  # The cluster's id, above five 32-bit figures of zero.

    digest = await oracle.report_digest(header, figures)
    data = oracle.encode_post_report(header, figures, b"\x01" * 65)

    contract = market.system.oracle
    assert digest == bytes(contract.reportDigest(astuple(header), figures))
    expected = contract.postReport.encode_input(astuple(header), figures, b"\x01" * 65)
    assert data == bytes(expected)


async def test_cluster_share__running_stream__reads_exact_income(client, market, holder):
    """The holder has 300 shares and has claimed nothing. `earned` has 72 fractional bits."""
    share = ClusterShare(client, Address(market.share.address))
    owner = Address(holder.address)
    block = (await client.block()).number

    state = await share.account_state(owner, block=block)

    assert state.balance == await share.balance_of(owner) == 300 * SHARE
    assert state.payee == owner
    assert await share.claimable_usd6(owner, block=block) == state.earned >> 72 > 0
    assert await share.earned_usd6(owner, block=block) == state.earned >> 72
    assert await share.claimed_usd6(owner) == 0


async def test_cluster_share__400_shares_issued__reads_supply_name_and_symbol(client, market):
    share = ClusterShare(client, Address(market.share.address))

    assert await share.total_supply() == 400 * SHARE
    assert await share.name() == market.share.name()
    assert await share.symbol() == market.share.symbol()


async def test_cluster_share__900_dollars_streaming__reads_funding_and_rates(client, market):
    share = ClusterShare(client, Address(market.share.address))
    block = (await client.block()).number

    stream = await share.stream_state(block=block)
    ends = await share.stream_ends(block=block)

    assert sum(rate for _, rate in ends) == stream.rate_per_second > 0
    assert stream.funded_usd6 == 900 * USD


async def test_waterfall__distributed_income__adds_up(client, market):
    """The cluster has received $1,000."""
    waterfall = Waterfall(client, Address(market.system.waterfall.address))

    state = await waterfall.state(market.cluster_id)

    assert astuple(state) == tuple(market.system.waterfall.state(market.cluster_id))
    assert state.received == 1_000 * USD
    assert state.received == (
        state.undistributed
        + state.operator_assigned
        + state.tranches_assigned
        + state.reserve_assigned
        + state.holders_assigned
    )
    assert await waterfall.tranches(market.cluster_id) == ()


async def test_waterfall__first_hour_is_unreported__operators_costs_are_due_but_not_final(
    client, market
):
    waterfall = Waterfall(client, Address(market.system.waterfall.address))
    assert await waterfall.operator_due_usd6(market.cluster_id) == (0, 0)

    first_hour_end = (
        market.system.registry.cluster(market.cluster_id).firstEpoch + 1
    ) * EPOCH_SECONDS
    chain.mine(timestamp=first_hour_end)
    final_usd6, due_usd6 = await waterfall.operator_due_usd6(market.cluster_id)
    assert (final_usd6, due_usd6) == tuple(
        market.system.waterfall.operatorDueUsd6(market.cluster_id)
    )
    assert final_usd6 == 0 < due_usd6


async def test_waterfall__income_of_a_receipt__is_decoded(client, market, customer):
    """The customer has paid a rent of $1,000."""
    waterfall = Waterfall(client, Address(market.system.waterfall.address))
    first = market.cluster_id.to_bytes(32, "big")
    (event,) = await waterfall.events(["IncomeReceived"], from_block=0, first_indexed=[first])

    receipt = await client.receipt(event.log.tx_hash)

    assert receipt is not None
    decoded = waterfall.decode_logs(receipt.logs)
    assert event in decoded
    # The stablecoin's own Transfer in the same receipt is left out.
    assert {event.log.address for event in decoded} == {waterfall.address}
    assert len(decoded) < len(receipt.logs)
    assert event.fields == {
        "clusterId": market.cluster_id,
        "payer": customer.address,
        "kind": int(IncomeKind.LEASE),
        "ref": RENT_REFERENCE,
        "amountUsd6": 1_000 * USD,
        "totalUsd6": 1_000 * USD,
    }


async def test_identity_registry__admitted_wallet__has_an_attestation(
    client, market, holder, attacker
):
    identity = IdentityRegistry(client, Address(market.system.identity.address))
    wallet = Address(holder.address)

    attestation = await identity.attestation_of(wallet)

    assert attestation is not None
    assert attestation.wallet == wallet
    assert attestation.investor_id == HOLDERS_INVESTOR_ID
    assert await identity.wallets_of(HOLDERS_INVESTOR_ID) == (wallet,)
    assert await identity.can_receive(wallet)
    assert await identity.attestation_of(Address(attacker.address)) is None
    assert not await identity.can_receive(Address(attacker.address))


async def test_stablecoin__streamed_income__is_in_the_shares_balance(client, market, customer):
    """The customer paid all its $1,000, of which $900 went to the holders."""
    stablecoin = Stablecoin(client, Address(market.system.stablecoin.address))
    waterfall = Address(market.system.waterfall.address)

    assert await stablecoin.symbol() == "USDC"
    assert await stablecoin.read("decimals") == 6
    assert await stablecoin.balance_of(Address(customer.address)) == 0
    assert await stablecoin.balance_of(parse_address(market.share.address, "share")) == 900 * USD
    assert await stablecoin.allowance(Address(customer.address), waterfall) > 0


# Some proxies revert with the calldata, to name the missing function.
@pytest.mark.parametrize(
    "code",
    ["0x00", "0x5f5ffd", REFUSE_CODE],
    ids=["accepts any call", "reverts without data", "reverts with the calldata"],
)
async def test_takes_authorizations__token_without_the_function__is_false(client, code):
    stablecoin = Stablecoin(client, Address("0x00000000000000000000000000000000000000AB"))
    await client.request("anvil_setCode", [stablecoin.address, code])

    assert not await stablecoin.takes_authorizations()


async def test_takes_authorizations__usdc__depends_on_its_version_and_not_on_a_pause(
    client, deployer
):
    token = deployer.deploy(built.TestUsd)
    stablecoin = Stablecoin(client, Address(token.address))

    assert await stablecoin.takes_authorizations()
    token.pause(sender=deployer)
    assert await stablecoin.takes_authorizations()
    make_older(token)
    assert not await stablecoin.takes_authorizations()


async def test_read__address_without_code__is_undecodable(client):
    oracle = MetricsOracle(client, Address("0x00000000000000000000000000000000000000AA"))

    with pytest.raises(UndecodableAnswer, match="0 bytes"):
        await oracle.quorum()


async def test_require_history__oracle_as_deployed__has_an_event(market):
    oracle = market.system.oracle
    web3 = chain.provider.web3
    first, *_ = web3.eth.get_logs({"address": oracle.address, "fromBlock": 0})
    receipt = web3.eth.get_transaction_receipt(first["transactionHash"])

    assert receipt["contractAddress"] == oracle.address
    block = receipt["blockNumber"]
    client = ChainClient(
        str(chain.provider.http_uri),
        chain_id=networks.provider.chain_id,
        origin=ContractRecord(Address(oracle.address), block, "0x", {}, "0x", "0x"),
    )
    for reader in client.log_readers.values():
        await reader.require_history()  # raises if the deployment's block has no event
    await client.close()
