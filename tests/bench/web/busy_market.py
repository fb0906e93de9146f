"""A market of 1,000 clusters: 10,000 offers of shares, as many of loans, and 10,000 repaid loans.

The clusters, one offer of each kind in the first 20, and one loan are on the chain. The server's
client copies their events, with other ids and borrowers.
"""

from dataclasses import replace
from typing import Any, Final

from ape import chain, networks

from rackstream.chain.abi import contract_abi
from rackstream.chain.batches import BatchingClient
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.views import Log
from rackstream.host.web.overviews import CLUSTERS_A_PAGE
from rackstream.invest.share_loans.contract import LoanOffer
from tests.support.chain.node import Call
from tests.support.contracts.scenario import SHARE, USD, Scenario, default_spec
from tests.support.features.marketplace import Marketplace
from tests.support.features.share_loans import DAY, lend_to_holder, loans_of, pass_days
from tests.unit.kit.index.conftest import earn

CLUSTERS: Final = 1_000
OFFERS: Final = 10_000
LOANS: Final = 10_000

_COPIES: Final = {
    contract_abi(contract).events[name].topic: (topic, count)
    for contract, name, topic, count in (
        ("ShareMarket", "OfferPosted", 1, OFFERS // CLUSTERS_A_PAGE),
        ("ShareLoans", "OfferPosted", 1, OFFERS // CLUSTERS_A_PAGE),
        ("ShareLoans", "Borrowed", 2, LOANS),
        ("ShareLoans", "Repaid", 2, LOANS),
    )
}
"""For each event: the topic that differs between its copies, and their number."""


class CopyingClient(BatchingClient):
    async def logs(self, **wanted: Any) -> list[Log]:
        return [copy for log in await super().logs(**wanted) for copy in _copies(log)]


def _copies(log: Log) -> list[Log]:
    if log.topics[0] not in _COPIES:
        return [log]
    at, count = _COPIES[log.topics[0]]
    topics = ((int.from_bytes(log.topics[at]) ^ number).to_bytes(32) for number in range(count))
    return [
        replace(log, topics=(*log.topics[:at], topic, *log.topics[at + 1 :])) for topic in topics
    ]


def fill(marketplace: Marketplace) -> None:
    scenario, loans = marketplace.scenario, loans_of(marketplace)
    lend_to_holder(marketplace)
    for account in (marketplace.other_holder, marketplace.customer):
        marketplace.stablecoin.approve(loans, 2**200, sender=account)
    loans.repay(1, marketplace.holder, 2**60, sender=marketplace.other_holder)
    expires_at = int(chain.pending_timestamp) + 20 * DAY
    marketplace.post(marketplace.other_holder, expires_at=expires_at)
    for _ in range(CLUSTERS_A_PAGE - 1):
        cluster_id, share = scenario.live_cluster([marketplace.other_holder], [1_000 * SHARE])
        share.approve(marketplace.market, 2**200, sender=marketplace.other_holder)
        marketplace.post(marketplace.other_holder, cluster_id=cluster_id, expires_at=expires_at)
        terms = (cluster_id, 5_000 * USD, 0, 15 * USD, 1_100, 7, expires_at, 0)
        loans.post(
            tuple(LoanOffer(marketplace.customer.address, ZERO_ADDRESS, *terms)),
            sender=marketplace.customer,
        )
        earn(scenario, marketplace.customer, cluster_id)
    _register(scenario, CLUSTERS - CLUSTERS_A_PAGE)
    assert scenario.system.registry.clusterCount() == CLUSTERS
    pass_days(0.5)
    # Otherwise all copies would be young events, which are read again for each block.
    networks.active_provider.make_request("anvil_mine", [hex(130)])


def _register(scenario: Scenario, count: int) -> None:
    """Many in each block: Anvil copies its state for every block, which would take minutes."""
    ask, registry = networks.active_provider.make_request, scenario.system.registry
    arguments = str(scenario.issuer.address), SHARE, tuple(default_spec().values())
    data = Call(registry, "registerCluster", arguments).data
    sent = {"from": scenario.registrar.address, "to": registry.address, "data": data}
    ask("evm_setAutomine", [False])
    try:
        for number in range(1, count + 1):
            ask("eth_sendTransaction", [sent | {"gas": hex(1_000_000)}])
            if number % 20 == 0 or number == count:
                ask("evm_mine", [])
    finally:
        ask("evm_setAutomine", [True])
