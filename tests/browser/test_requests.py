"""Transactions that the server refuses to prepare, with the reason that the page shows."""

import httpx
import pytest
from ape import chain, networks

from rackstream.chain.batches import BatchingClient
from rackstream.chain.contracts import ClusterShare
from rackstream.domain.errors import NodeRefused
from rackstream.domain.types import Address
from rackstream.host.web.app import create_app
from tests.browser.conftest import ORIGIN
from tests.support.chain.lean_ape import PAST_STATES
from tests.support.clock import ManualClock
from tests.support.contracts.enforcement import ALL, attest_replacement
from tests.support.website.pages import web_settings

pytestmark = pytest.mark.asyncio(loop_scope="module")

BLOCKS_PER_SEARCH = 2_000
REORG_MARGIN_BLOCKS = 12


async def _refusal(server: httpx.AsyncClient, path: str, status: int) -> str:
    answer = await server.get(path)
    assert answer.status_code == status
    assert answer.headers["content-type"] == "application/problem+json"
    return str(answer.json()["detail"])


@pytest.mark.parametrize(
    ("payee", "status", "words"),
    [
        ("0x12", 400, "This is not an address. Expected: an address (0x and 40 hex digits)"),
        ("share", 409, "own contract cannot be paid"),
        ("stablecoin", 409, "This address is a contract of the platform"),
        ("desk", 409, "This address is a contract of the platform"),
        ("blacklisted", 409, "has blocked the address"),
    ],
)
async def test_payee__money_would_be_lost__is_refused(
    server, market, holder, newcomer, deployer, payee, status, words
):
    system = market.scenario.system
    system.stablecoin.blacklist(newcomer, sender=deployer)
    named = {
        "share": market.shares[0],
        "stablecoin": system.stablecoin,
        "desk": system.desk,
        "blacklisted": newcomer,
    }
    address = named[payee].address if payee in named else payee
    path = f"/portfolio/{holder.address}/payee?clusters=1&payee={address}"

    assert words in await _refusal(server, path, status)


async def test_claim__nothing_earned__is_refused(server, newcomer):
    path = f"/portfolio/{newcomer.address}/claim?clusters=1,2"

    assert await _refusal(server, path, status=409) == "There is nothing to claim yet."


async def test_claim__recovered_wallet__names_the_one_that_replaced_it(
    server, market, holder, newcomer
):
    share, provider = market.shares[0], networks.active_provider
    attest_replacement(market.scenario, holder, newcomer)
    # Act as the enforcement contract, to freeze and recover the wallet without a legal order.
    enforcement = share.ENFORCEMENT()
    provider.make_request("anvil_impersonateAccount", [enforcement])
    provider.make_request("anvil_setBalance", [enforcement, hex(10**18)])
    for data in (
        share.setFrozenTokens.encode_input(holder, ALL),
        share.recover.encode_input(holder, newcomer),
    ):
        order = {"from": enforcement, "to": share.address, "data": data.to_0x_hex()}
        provider.make_request("eth_sendTransactionSync", [order])

    for action in ("claim?clusters=1", f"payee?clusters=1&payee={holder.address}"):
        words = await _refusal(server, f"/portfolio/{holder.address}/{action}", status=409)
        assert f"all that it had is now at {newcomer.address}" in words


@pytest.mark.parametrize(
    ("clusters", "status"), [("", 400), ("1,x", 400), ("99", 404), ("9999999999", 404)]
)
async def test_claim__wrong_clusters__is_refused(server, holder, clusters, status):
    assert await _refusal(server, f"/portfolio/{holder.address}/claim?clusters={clusters}", status)


async def test_transaction__not_mined__is_pending_unless_its_call_is_invalid(server, holder):
    step = (await server.get(f"/portfolio/{holder.address}/claim?clusters=1")).json()
    path = f"/portfolio/{holder.address}/transaction/0x{'11' * 32}?to={step['to']}"
    # Leave enough blocks for the search to step back by its margin.
    chain.mine(20)

    pending = await server.get(f"{path}&data={step['data']}")
    assert pending.json() == {"since": chain.blocks.head.number - REORG_MARGIN_BLOCKS}

    unknown_selector = "0x12345678"
    truncated_call = step["data"][:20]
    for data in (unknown_selector, truncated_call, "x"):
        assert "a transaction that it did not prepare" in await _refusal(
            server, f"{path}&data={data}", status=409
        )


async def test_transaction__state_of_the_searched_blocks_is_pruned__goes_on_searching(
    server, holder, newcomer
):
    step = (await server.get(f"/portfolio/{holder.address}/claim?clusters=1")).json()
    start = (await server.get(f"/portfolio/{holder.address}/newest-block")).json()

    # Another transaction uses the nonce. So many blocks follow that the node prunes that state.
    holder.transfer(newcomer, 0)
    chain.provider.make_request("anvil_mine", [hex(2 * PAST_STATES + 50)])

    call = {"to": step["to"], "data": step["data"], "sender": holder.address}
    watch = {"since": start["block"], "nonce": start["nonce"]}
    path = f"/portfolio/{holder.address}/transaction/0x{'11' * 32}"
    pending = await server.get(path, params=call | watch)

    assert pending.json() == {"since": start["block"] + BLOCKS_PER_SEARCH - REORG_MARGIN_BLOCKS}


async def test_claim__two_clusters__is_a_call_of_the_desk(server, market, holder):
    """The holder can claim a little over $1,425 from clusters 1 and 2 together."""
    prepared = (await server.get(f"/portfolio/{holder.address}/claim?clusters=2,1")).json()

    desk = market.scenario.system.desk
    expected = desk.claimMany.encode_input(holder, [1, 2])
    assert (prepared["to"], prepared["data"]) == (desk.address, expected.to_0x_hex())
    assert prepared["text"].startswith("2 clusters pay $1,425.")


async def test_claim__more_clusters_than_allowed__simulates_and_pays_the_best_one(
    server, market, holder, monkeypatch
):
    """Cluster 1 owes the holder more than cluster 2 does."""
    simulate, simulated = ClusterShare.would_claim, []

    async def would_claim(share: ClusterShare, owner: Address, **options) -> int:
        simulated.append(share.address)
        return await simulate(share, owner, **options)

    monkeypatch.setattr(ClusterShare, "would_claim", would_claim)
    monkeypatch.setattr("rackstream.invest.portfolios.claims.MAX_CLAIMS", 1)
    prepared = (await server.get(f"/portfolio/{holder.address}/claim?clusters=2,1")).json()

    assert simulated == [prepared["to"]] == [market.shares[0].address]
    assert prepared["text"].startswith("Cluster 1 pays $")
    assert prepared["text"].endswith(" Claim again for the other 1.")


async def test_transaction__node_cannot_repeat_it__failed_without_a_reason(
    server, market, holder, newcomer, monkeypatch
):
    # Nothing was earned, so that the claim fails.
    data = market.shares[0].claimFor.encode_input(newcomer).to_0x_hex()
    sent = {"from": holder.address, "to": market.shares[0].address, "data": data, "gas": "0x100000"}
    mined = networks.active_provider.make_request("eth_sendTransactionSync", [sent])
    tx_hash = mined["transactionHash"]

    async def call(*_: object, **__: object) -> bytes:
        raise NodeRefused("eth_call", -32000, "missing trie node")

    monkeypatch.setattr(BatchingClient, "call", call)
    path = f"/portfolio/{newcomer.address}/transaction/{tx_hash}?to={sent['to']}&data={data}"
    outcome = (await server.get(path)).json()

    assert not outcome["hasSucceeded"]
    assert outcome["text"].startswith("The contract gave no reason.")


async def test_portfolio__since_a_block_that_is_not_final__is_of_the_newest(market, holder):
    """Pages show the last confirmed block, unless `since` names a later one."""
    chain.mine(5)
    newest = int(chain.blocks.head.number)
    client = BatchingClient(
        str(networks.active_provider.http_uri), chain_id=market.deployment.chain_id
    )
    app = create_app(client, market.deployment, ManualClock(0), web_settings(confirmations=3))
    transport = httpx.ASGITransport(app=app)
    async with httpx.AsyncClient(transport=transport, base_url=ORIGIN) as server:
        for since, block in (("0", newest - 3), (str(newest - 2), newest), ("x", newest - 3)):
            page = await server.get(f"/portfolio/{holder.address}?since={since}")
            assert f"from block {block} of" in page.text
    await client.close()


async def test_operator__live_cluster__lists_what_is_due(server):
    answer = await server.get("/cluster/1/operator")

    assert answer.status_code == 200
    assert "missing hours" in answer.text
