"""New business on an older platform's stored chain gets its last compatible release, and works."""

import json
from contextlib import closing

import pytest

import rackstream
from rackstream.chain.abi import contract_abi
from rackstream.chain.contract_releases import LAST_COMPATIBLE, load
from tests.compatibility.stored import REPORTERS, Stored, address

PLATFORMS = {"0.3.0": "3cf61a4", "0.6.0": "3eec50b", "0.8.0": "03e6335", "0.9.0": "23f3f0e"}
"""The stored platform of each contract release. 0.3.0 has the core of 0.2.0."""

HOLDER, BUYER, LENDER = "TEST::16", "TEST::17", "TEST::18"
KYC = "TEST::4"
USD = 10**6
METADATA_BYTES = 53
LOAN_TERMS = "--dollars 500 --limit 10 --rate-bps 500 --notice-days 7"

CLUSTER_FILE = {
    "name": "Later",
    "symbol": "LATER",
    "authorisedShares": 700,
    "spec": {
        "gpuModel": "H100-SXM5-80GB",
        "gpuCount": 8,
        "region": "eu",
        "maxPower": "700 W",
        "idlePower": "90 W",
        "pue": 1.3,
        "tariff": "$0.10/kWh",
        "contractedRate": "$0.30/GPU-hour",
        "life": "5 years",
        "reserveShare": "10%",
        "reserveTarget": "$9,000",
        "pricePaid": "$170000",
    },
    "forecast": {"price": "$3/GPU-hour", "utilisation": "80%"},
    "offering": {"price": "$100", "softCap": 700, "hardCap": 700},
    "loans": [{"rank": 1, "maxPrincipal": "$100000", "maxRate": "11%"}],
}


@pytest.fixture(scope="module", params=PLATFORMS)
def stored(request, postgres, tmp_path_factory):
    folder = tmp_path_factory.mktemp("stored")
    with closing(Stored(PLATFORMS[request.param], folder, postgres.url)) as stored:
        stored.start_chain()
        stored.confirm()
        stored.run("platform add-prepayments --yes")
        keep_only_first_reporter(stored)
        yield stored


def keep_only_first_reporter(stored):
    """`rackstream.local` then runs that reporter, which can simulate the acceptance test."""
    registry = stored.address_of("ReporterRegistry")
    call = contract_abi("MetricsOracle").functions["setReporters"].encode([[address(REPORTERS[0])]])
    stored.rpc("anvil_impersonateAccount", registry)
    stored.rpc("anvil_setBalance", registry, hex(10**18))
    oracle = stored.address_of("MetricsOracle")
    stored.rpc("eth_sendTransaction", {"from": registry, "to": oracle, "data": f"0x{call.hex()}"})


@pytest.fixture(scope="module")
def platform(stored):
    with rackstream.local(
        node=stored.chain_url, deployments=stored.deployments, quiet=True
    ) as found:
        for account in (HOLDER, BUYER, LENDER):
            found.fund(account, 500_000)
        yield found


def test_offering__on_an_older_platform__lives_until_a_forced_sale(stored, platform, tmp_path):
    file = tmp_path / "cluster.json"
    file.write_text(json.dumps(CLUSTER_FILE))
    order = platform.create_cluster(file=str(file), holders={HOLDER: 700}, lenders=[LENDER])
    order.send()
    cluster_id = platform.contract("ClusterRegistry").functions.clusterCount().call()
    holder, buyer, lender = map(platform.as_account, (HOLDER, BUYER, LENDER))
    vehicle = platform.contract("ClusterRegistry").functions.issuerOf(cluster_id).call()
    code = platform.web3.eth.get_code(vehicle)
    recorded = json.loads((stored.deployments / "31337.json").read_text())["contracts"]
    (release,) = {LAST_COMPATIBLE[entry.get("release")] for entry in recorded.values()}
    assert code[-METADATA_BYTES:] in load(release).contracts["Vehicle"].creation_code

    # The markets, prepayments and claims.
    holder.sell(cluster_id, 100, price=100).send()
    buyer.buy(cluster_id, 100).send()
    stored.run(f"share-loan offer {cluster_id} {LOAN_TERMS} --account {LENDER} --yes")
    stored.run(f"share-loan admit {cluster_id} --borrower {BUYER} --account {KYC} --yes")
    buyer.borrow(platform.share_loans(cluster_id).offers[0].offer_id, 100).send()
    lender.prepay(cluster_id, 9_000, days=2).send()
    platform.advance(days=2)
    stored.run(f"income distribute {cluster_id} --yes")
    platform.advance(days=2)
    assert claimed_usd6(stored, holder) > 0

    # The holders vote for another operator.
    holder.delegate(cluster_id).send()
    holder.propose(cluster_id, operator=BUYER).send()
    (proposal,) = platform.proposals(cluster_id)
    platform.advance(days=4)
    holder.vote(cluster_id, proposal, "for").send()
    platform.advance(days=8)
    holder.execute_proposal(cluster_id, proposal).send()
    assert platform.proposals(cluster_id)[0].state == "executed"

    # Without income the loan defaults.
    platform.advance(days=150)
    lender.enforce(cluster_id, 150_000).send()
    platform.advance(days=31)
    if release == "0.9.0":
        # The last call.
        lender.close_auction(cluster_id).send()
        platform.advance(days=1, hours=1)
    lender.close_auction(cluster_id).send()
    assert platform.auction(cluster_id).stage == "sold"
    assert claimed_usd6(stored, lender) > 100_000 * USD
    assert claimed_usd6(stored, holder) > 10_000 * USD


def claimed_usd6(stored, party):
    def balance_usd6():
        return stored.read(stored.record["stablecoin"], "balanceOf(address)", party.address)[0]

    before = balance_usd6()
    party.claim().send()
    return balance_usd6() - before
