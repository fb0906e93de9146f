"""Runs the admission service, and sends approved applications to the chain.

A killed process loses nothing. The service stores each approval before it acknowledges it, and each
transaction before it sends it. An application stays approved until its transaction is final.
"""

import asyncio
from contextlib import suppress
from dataclasses import replace
from typing import Final

import structlog
from eth_account.messages import encode_typed_data

from rackstream.base.clock import Clock
from rackstream.base.settings import AdmissionsSettings
from rackstream.base.store.database import Database
from rackstream.base.store.investors.applications import Application, ApplicationStore
from rackstream.base.store.records import record_of
from rackstream.base.store.transactions import TransactionState
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.deployments import Deployment
from rackstream.chain.explain import explain
from rackstream.chain.networks import TEST_NETWORKS, network_name
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.chain.roles import KYC_PROVIDER_ROLE
from rackstream.chain.simulation import simulate
from rackstream.chain.views import Attestation
from rackstream.domain.errors import ChainError, ConfigurationError, ContractReverted, Unavailable
from rackstream.domain.formatting import UNIT
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.host.admissions.decisions import Decisions, Limits
from rackstream.host.admissions.gas_faucet import GasFaucet
from rackstream.host.admissions.sign_in import SignIn
from rackstream.kit.service.metrics import SendingMetrics
from rackstream.kit.service.runtime import Runtime
from rackstream.kit.service.transactions.balance import PlannedDay, planned
from rackstream.kit.service.transactions.sender import Call
from rackstream.kit.service.transactions.signers import LocalSigner
from rackstream.own.platform.plans import TEST_DOLLARS_USD6, mint
from rackstream.own.shares.contract import attestation_message, attestation_struct

_log = structlog.get_logger(__name__)

_LOCAL_DAY_WEI: Final = 10**21

_TEMPORARY: Final = ("IdentityRegistry_IssuedInFuture", "IdentityRegistry_NotAProvider")
"""Contract errors that may be temporary. After one of these, the service tries again later."""


class Metrics(SendingMetrics):
    def __init__(self) -> None:
        super().__init__("rackstream_admissions")
        self._gas = self._summary("rackstream_admissions_gas", "Gas of mined transactions.", "kind")

    def paid(self, purpose: str, gas: int, wei: int) -> None:
        self._gas.labels(purpose).observe(gas)


async def _planned_day() -> PlannedDay:
    # `attest` in tests/gas/ledger.json.
    return PlannedDay("20 admissions", [planned(20, 120_000, 500)])


def _gas_budget_wei(settings: AdmissionsSettings, chain_id: int) -> int:
    """Return the faucet's daily budget. Raises ConfigurationError if ETH may be real money."""
    is_local = chain_id == LOCAL_CHAIN_ID
    if settings.faucet_day_gwei is None:
        return _LOCAL_DAY_WEI if is_local and settings.faucet_day_usd else 0
    if settings.faucet_day_gwei and not is_local and chain_id not in TEST_NETWORKS:
        known = ", ".join(network.name for network in TEST_NETWORKS.values())
        raise ConfigurationError(
            f"{settings.prefix}FAUCET_DAY_GWEI needs a test network, and {network_name(chain_id)}"
            f" is none of these: {known}"
        )
    return settings.faucet_day_gwei * 10**9


class Admissions:
    """Admits approved investors on chain, and gives out test dollars and ETH for gas.

    Raises ConfigurationError if `admit_all` or the faucet is enabled with a real stablecoin.
    """

    def __init__(
        self,
        settings: AdmissionsSettings,
        signer: Signer,
        deployment: Deployment,
        database_url: str,
        clock: Clock,
    ) -> None:
        if (settings.admit_all or settings.faucet_day_usd) and not deployment.is_test_money:
            raise ConfigurationError(
                f"{settings.prefix}ADMIT_ALL and {settings.prefix}FAUCET_DAY_USD work only with"
                f" test money, but chain {deployment.chain_id} has a real stablecoin"
            )
        day_wei = _gas_budget_wei(settings, deployment.chain_id)
        self.gives_gas = day_wei > 0
        self._settings = settings
        self._signer = signer
        self.address = signer.address
        self.check_url = settings.check_url
        self.admit_all = settings.admit_all
        self.metrics = Metrics()
        self._client = client = ChainClient(
            *settings.rpc_urls, chain_id=deployment.chain_id, origin=deployment.origin
        )
        self.platform = Platform(client, deployment)
        database = Database(database_url)
        self.store = ApplicationStore(database)
        self.sign_in = SignIn(client, settings.origins)
        day_usd6 = settings.faucet_day_usd * UNIT
        self.faucet_usd6 = min(TEST_DOLLARS_USD6, day_usd6)
        gifts = day_usd6 and day_usd6 // self.faucet_usd6
        limits = Limits(settings.day_applications, settings.ip_applications, gifts)
        self._gas_faucet = GasFaucet(
            client=client, store=self.store, account=self.address, day_wei=day_wei
        )
        self.decisions = Decisions(
            self.platform,
            self.store,
            clock,
            limits,
            gas_faucet=self._gas_faucet,
            admits_all=settings.admit_all,
        )
        self._runtime = Runtime(
            settings=settings,
            account=LocalSigner(signer),
            client=client,
            database=database,
            clock=clock,
            metrics=self.metrics,
            plan=_planned_day,
        )
        self._sender = self._runtime.sender
        self.is_started = False
        self._missing_rights: dict[str, str] = {}

    async def run(self) -> None:
        """Work until cancelled. Raises ConfigurationError if retrying cannot help."""
        loops = {"applications": self._keep_sending}
        try:
            await self._runtime.run(
                self.start, loops, self.failures, after_node_check=self._check_rights
            )
        finally:
            await self.close()

    async def start(self) -> None:
        contracts = self.platform.deployment.contracts
        await self._runtime.open()
        await self._runtime.bind(self.address, contracts["IdentityRegistry"])
        await self._check_rights()
        self.is_started = True

    async def close(self) -> None:
        await self._runtime.close()

    async def failures(self) -> dict[str, str]:
        """Run the readiness checks. Return an error message for each one that fails."""
        if not self.is_started:
            return {"start": "not connected yet"}
        if self._missing_rights:
            # The next regular check can be minutes away, and `status` would repeat its advice.
            with suppress(Unavailable, ChainError):
                await self._check_rights()
        return await self._runtime.failures() | self._missing_rights

    async def _check_rights(self) -> None:
        missing = {}
        if not await self.platform.authority.has_role(KYC_PROVIDER_ROLE, self.address):
            missing["role"] = f"{self.address} is not a KYC provider: the admin can make it one"
        if self.faucet_usd6:
            allowed = await self.platform.contract("TestUsd").read("minterAllowance", self.address)
            if allowed < self.faucet_usd6:
                missing["faucet"] = f"the deployer must run `rackstream dev minter {self.address}`"
        self._missing_rights = missing

    async def _keep_sending(self) -> None:
        while True:
            try:
                await self.send_approved()
            except (Unavailable, ChainError) as error:
                _log.warning("approvals are delayed", reason=error.message)
            await asyncio.sleep(self._settings.poll_seconds)

    async def send_approved(self) -> None:
        """Send approved applications on chain, oldest first. Stop at the first unmined one."""
        await self._sender.record_outcomes()
        approved = await self.store.find(state="approved")
        # Gas goes before its test dollars, so that the wallet can spend them when they arrive.
        for application in sorted(approved, key=lambda item: (item.created_at, item.kind != "gas")):
            if await self._advance(application):
                return

    async def _advance(self, application: Application) -> bool:
        """Send an application's transaction, or record its result. Returns True while the
        transaction waits to be mined."""
        purpose = f"{application.kind}/{application.code}"
        refusal = None
        step = await self._step(application)
        is_loan_wallet = application.kind == "loan-wallet"
        try:
            # The contract does not know that a loan wallet depends on its owner's wallet.
            if is_loan_wallet and not await self.platform.identity.can_receive(application.wallet):
                refusal = "The owner of this loan wallet is no longer admitted."
            elif application.kind == "gas":
                refusal = await self._gas_faucet.refusal(application)
            else:
                await simulate(self.platform, [step], self.address)
        except ContractReverted as revert:
            if revert.name in _TEMPORARY:
                return False
            refusal = explain(revert).sentence
        # Read after the simulation, which also fails if the transaction has just been mined.
        await self._sender.refresh_outcomes(purpose)
        sent = await self._sender.store.of(purpose)
        for tx in sent:
            if tx.state is TransactionState.MINED and tx.block_number is not None:
                depth = await depth_of(self._client, self._settings.depth)
                if tx.block_number + depth <= (await self._client.block()).number:
                    await self.store.save(replace(application, state="done"))
                return False
        if step.wei and any(tx.state is TransactionState.REVERTED for tx in sent):
            # Otherwise a wallet that passes only the estimate could burn the service's ETH.
            refusal = "This wallet has refused the ETH."
        if refusal is None or any(tx.state is TransactionState.PENDING for tx in sent):
            assert step.to is not None
            await self._sender.advance(
                Call(purpose, step.to, step.data, is_once=True, wei=step.wei)
            )
            return refusal is None
        await self.store.save(replace(application, state="failed", reason=refusal))
        _log.warning("approval failed", wallet=application.recipient, reason=refusal)
        return False

    async def _step(self, application: Application) -> Step:
        wallet = application.recipient
        identity = self.platform.identity
        if application.kind == "gas":
            return Step(wallet, b"", "", wei=application.wei)
        if application.kind == "dollars":
            return (await mint(self.platform, self.address, wallet, self.faucet_usd6)).steps[0]
        struct = attestation_struct(record_of(Attestation, application, wallet=wallet))
        typed = attestation_message(self.platform.chain_id, identity.address, struct)
        message = encode_typed_data(full_message=typed)
        signature = self._signer.sign(keccak256(b"\x19\x01" + message.header + message.body))
        return identity.step("attest", struct, self.address, signature, text="")
