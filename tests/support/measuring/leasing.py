"""Leases on the chain of a `ReporterNetwork`, rented and placed by plain transactions."""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, replace

from rackstream.chain import contract_releases, deployments
from rackstream.chain.abi import encode
from rackstream.chain.contracts import ZERO_ADDRESS, Stablecoin
from rackstream.chain.deployments import Deployment
from rackstream.chain.leases.book import LeaseReader
from rackstream.chain.leases.contract import LeaseOffer, Leases
from rackstream.chain.platform import Platform
from rackstream.chain.views import TransactionReceipt
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import LOCAL_CHAIN_ID, ZERO_DIGEST, Address, ClusterId, Epoch, GpuId
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.measuring.reporting import GENESIS, ReporterNetwork

DEPLOYER, ISSUER, OPERATOR, LESSEE = (Account(n, "actor").address for n in (0, 7, 8, 10))
PRICE = 2_200_000
FUNDS = 10**15


async def transact(
    network: ReporterNetwork, sender: Address, to: Address | None, data: bytes
) -> TransactionReceipt:
    call = {"from": sender, "to": to, "data": to_hex(data), "gas": hex(15_000_000)}
    sent = await network.client.request("eth_sendTransaction", [call])
    while (receipt := await network.client.receipt(bytes.fromhex(sent[2:]))) is None:  # noqa: ASYNC110
        await asyncio.sleep(0.01)
    assert receipt.succeeded
    return receipt


@dataclass(frozen=True)
class Leasing:
    """The Leases contract, and a lessee with FUNDS."""

    world: ReporterNetwork
    deployment: Deployment
    contract: Leases
    coin: Stablecoin
    reader: LeaseReader

    @classmethod
    async def on(cls, network: ReporterNetwork) -> Leasing:
        """Deploy the contract. Services that are prepared afterwards have it in their record."""
        client = network.client
        deployment = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID)
        coin = Stablecoin(client, deployment.stablecoin_address())
        used = ("Authority", "ClusterRegistry", "MetricsOracle", "Waterfall")
        release = contract_releases.load(contract_releases.newest_name())
        code = release.contracts[Leases.ABI].creation_code
        code += encode(["address"] * 5, [*map(deployment.address_of, used), coin.address])
        created = await transact(network, DEPLOYER, None, code)
        address = created.contract_address
        assert address is not None
        entry = replace(
            deployment.contracts["Waterfall"], address=address, block=created.block_number
        )
        deployment = replace(deployment, contracts={**deployment.contracts, Leases.ABI: entry})
        network.stage = replace(network.stage, deployments=network.folder / "deployments")
        deployments.save(network.stage.deployments, deployment)
        mint = keccak256(b"mint(address,uint256)")[:4] + encode(
            ["address", "uint256"], [LESSEE, FUNDS]
        )
        await transact(network, DEPLOYER, coin.address, mint)
        await transact(network, LESSEE, coin.address, coin.encode("approve", address, FUNDS))
        return cls(
            network,
            deployment,
            Leases(client, address),
            coin,
            LeaseReader(Platform(client, deployment)),
        )

    async def send(self, sender: Address, function: str, *arguments: object) -> None:
        data = self.contract.encode(function, *arguments)
        await transact(self.world, sender, self.contract.address, data)

    async def post(self, cluster_id: ClusterId, gpus: int, first: Epoch, hours: int) -> LeaseOffer:
        offer = LeaseOffer(
            OPERATOR, ZERO_ADDRESS, cluster_id, gpus, PRICE, first, Epoch(first + hours),
            min_hours=1, end_fee_bps=1_000, terms_hash=ZERO_DIGEST,
            expires_at=GENESIS + 86_400, salt=0,
        )  # fmt: skip
        await self.send(OPERATOR, "post", offer)
        return offer

    async def place(self, lease_id: int, gpus: Iterable[GpuId]) -> None:
        await self.send(OPERATOR, "place", lease_id, sorted(gpus), b"node:2201")
