"""What a keeper finds due if its node has deleted old events."""

from rackstream.chain.abi import contract_abi
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.domain.errors import ContractReverted
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.own.income.tasks import DistributionTasks
from tests.support.chain.provider import CONTRACT, Provider, serving
from tests.support.features.keeper import task_context

USD = 10**6
CONTRACTS = ("ClusterRegistry", "MetricsOracle", "Waterfall", "X402Settler", "InferencePayments")
RECORD = ContractRecord(Address(CONTRACT), 10, "0x", {}, "0x", "0x")
DEPLOYMENT = Deployment(LOCAL_CHAIN_ID, Address(CONTRACT), dict.fromkeys(CONTRACTS, RECORD))


class OneCluster(ChainClient):
    """Answers for the contracts: one cluster, whose income can be distributed."""

    undistributed = 10 * USD

    async def call(self, to: Address, data: bytes, **_: object) -> bytes:
        functions = {
            contract_abi(name).functions[function].encode(arguments)[:4]: values
            for name, function, arguments, values in (
                ("ClusterRegistry", "clusterCount", (), [1]),
                ("Waterfall", "state", (1,), [100 * USD, self.undistributed, *[0] * 11]),
                ("Waterfall", "distribute", (1,), [self.undistributed]),
            )
        }
        if data[:4] not in functions:
            raise ContractReverted("Refused", {})
        return b"".join(value.to_bytes(32) for value in functions[data[:4]])


async def test_due__node_without_old_events__income_is_distributed_once_an_interval():
    """The cluster starts with $10 to distribute. The fall to $5 shows a recent distribution."""
    async with serving(Provider(event_blocks=[10], first_kept=90_000)) as (url,):
        client = OneCluster(url, chain_id=LOCAL_CHAIN_ID, origin=DEPLOYMENT.origin)
        finder = DistributionTasks(task_context(client, DEPLOYMENT, CONTRACT, USD), 86_400)
        assert len(await finder.due()) == 1

        # Somebody has distributed, and there is new income.
        client.undistributed = 5 * USD
        assert await finder.due() == []
        await client.close()
