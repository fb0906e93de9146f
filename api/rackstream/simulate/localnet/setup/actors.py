"""Sends transactions for the local test accounts, and admits and funds these accounts."""

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import astuple
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.record import recording
from rackstream.chain.views import Attestation
from rackstream.domain.errors import DeploymentMissing
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import DAY_SECONDS, LOCAL_CHAIN_ID
from rackstream.kit.deployment import artifacts
from rackstream.kit.processes import Supervisor
from rackstream.own.shares.contract import InvestorClass, investor_id_of
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.local_chain import LocalChain, Node

_COUNTRY = 528
_GAS_WEI = 10**21


class Actors:
    """Sends transactions for all local accounts. Methods take an `Account` or its index."""

    def __init__(self, chain: LocalChain, platform: Platform) -> None:
        self.chain = chain
        self.platform = platform

    async def run(
        self, account: Account | int, planner: Callable[..., Awaitable[Plan]], *arguments: Any
    ) -> None:
        """Call `planner(platform, address, *arguments)` and send the steps. Repeat until done."""
        address = dev_accounts.account(account).address
        while True:
            plan = await self.chain.retry(lambda: planner(self.platform, address, *arguments))
            await self.send(account, *plan.steps)
            if not (plan.steps and plan.later):
                return

    async def send(self, account: Account | int, *steps: Step) -> None:
        """Send steps, and record the contracts that they create. Raises ContractReverted."""
        signer = dev_accounts.account(account).signer
        for step in steps:
            receipt = await self.chain.send(signer, step.to, step.data)
            if step.is_recorded:
                assert receipt.contract_address is not None
                created = receipt.contract_address, receipt.block_number, to_hex(receipt.tx_hash)
                await recording.add_created(self.platform, *created, step.data)

    @asynccontextmanager
    async def recorded_after_checkpoint(self) -> AsyncIterator[None]:
        """Delay recording the contracts that the `with` block creates until a checkpoint is saved.
        Otherwise a crash could lose a contract that the deployment record already lists."""
        own = self.platform
        with TemporaryDirectory() as scratch:
            self.platform = Platform(own.client, own.deployment, Path(scratch), artifacts.current)
            try:
                yield
                await self.chain.checkpoint()
                recording.save(own, self.platform.deployment)
            finally:
                self.platform = own

    async def admit(self, investor: Account, country: int = _COUNTRY, days: int = 3_650) -> None:
        """Have the KYC provider admit a wallet, unless the wallet is already admitted."""
        if await self.platform.identity.attestation_of(investor.address) is not None:
            return
        now = await self.chain.now()
        is_institution = investor == dev_accounts.HOLDERS[0]
        attestation = Attestation(
            wallet=investor.address,
            investor_id=investor_id_of(investor.name, "a demo keeps no secrets"),
            country=country,
            investor_class=InvestorClass.INSTITUTION
            if is_institution
            else InvestorClass.PROFESSIONAL,
            issued_at=now,
            expires_at=now + days * DAY_SECONDS,
        )
        await self.attest(attestation)

    async def attest(self, attestation: Attestation) -> None:
        """Sign an attestation as the KYC provider, and submit it on chain."""
        identity = self.platform.identity
        provider = dev_accounts.kyc_provider()
        struct = astuple(attestation)
        digest = await self.chain.retry(lambda: identity.read("attestationDigest", struct))
        signature = provider.sign(digest)
        await self.chain.call(provider, identity, "attest", struct, provider.address, signature)

    async def fund(self, account: Account, usd6: int = 0) -> None:
        """Give an account test dollars, and gas if the node has not funded it."""
        if account.index >= dev_accounts.WITH_GAS:
            await self.chain.client.request("anvil_setBalance", [account.address, hex(_GAS_WEI)])
        if usd6:
            coin = self.platform.contract("TestUsd")
            minter = dev_accounts.account(dev_accounts.DEPLOYER).signer
            await self.chain.call(minter, coin, "mint", account.address, usd6)


@asynccontextmanager
async def actors_on(node: Node, supervisor: Supervisor, records: Path) -> AsyncIterator[Actors]:
    """Connect to a node whose deployment record is, or will be, in the folder `records`."""
    try:
        deployment = deployments.load(records, LOCAL_CHAIN_ID)
    except DeploymentMissing:
        deployment = deployments.new(LOCAL_CHAIN_ID)
    client = ChainClient(node.url, chain_id=LOCAL_CHAIN_ID)
    try:
        platform = Platform(client, deployment, records, artifacts.current)
        yield Actors(LocalChain(client, node, supervisor), platform)
    finally:
        await client.close()
