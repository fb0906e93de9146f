"""Acts for every party of a deal on a local chain, with the planners of the real commands."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from enum import IntEnum

from rackstream.base.keys import well_known_key
from rackstream.chain.client import ChainClient
from rackstream.chain.node import hex_bytes
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.record.journal import Entry, function_of
from rackstream.chain.sending.plans import send_plan
from rackstream.chain.signer import AccountSigner, KeySigner, Submission
from rackstream.domain.errors import KeyRefused, NodeRefused, Unavailable
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from rackstream.kit.cli.accounts import well_known_signer
from rackstream.kit.cli.run import Run
from rackstream.kit.local_node import give_gas
from rackstream.library.shortcuts import accounts
from rackstream.own.platform.plans import mint
from rackstream.own.shares.admissions import plan_local_admissions

Planner = Callable[..., Awaitable[Plan]]
"""A function that takes the platform, the sender, and arguments of its own."""


class StandIn(IntEnum):
    """The parties that the user does not name, by their index in the test mnemonic. They are not
    among TEST::0 to TEST::19, so their money never mixes with the user's."""

    SPONSOR = 60
    TRUSTEE = 61
    TRANSFER_AGENT = 62
    SUPPLIER = 63
    BUYER = 64
    INVESTOR = 65
    FIRST_LENDER = 66
    SECOND_LENDER = 67
    THIRD_LENDER = 68
    FOURTH_LENDER = 69

    @property
    def key(self) -> bytes:
        return well_known_key(self.value)

    @property
    def address(self) -> Address:
        return Signer(self.key).address


def known_signer(address: Address) -> KeySigner | None:
    """Return the signer of a test account or a stand-in, or None for any other address."""
    party = next((party for party in StandIn if party.address == address), None)
    return well_known_signer(address) if party is None else KeySigner(address, lambda: party.key)


class _Impersonated(AccountSigner):
    """Sends for an account whose key is unknown. Only a local node allows that."""

    async def _send_copy(self, client: ChainClient, submission: Submission) -> None:
        transaction = submission.transaction
        # With its nonce, a repeated request cannot send the step twice.
        fixed = {"gas": hex(transaction.gas_limit), "nonce": hex(transaction.nonce)}
        call = self._call(submission.step) | fixed
        block = client.newest
        await client.request("hardhat_impersonateAccount", [self.address])
        try:
            tx_hash = hex_bytes(await client.request("eth_sendTransaction", [call]))
        except (NodeRefused, Unavailable) as error:
            tx_hash = await self._find_sent(client, transaction, block, error)
        finally:
            await client.request("hardhat_stopImpersonatingAccount", [self.address])
        copy = Entry(
            nonce=transaction.nonce,
            tx_hash=tx_hash,
            function=function_of(submission.step),
            block=block,
        )
        submission.copies.append(copy)


@dataclass(frozen=True)
class Confirmation:
    """`run` shows the terms of `plan` once, before anything changes."""

    run: Run
    plan: Plan


@dataclass(frozen=True, kw_only=True)
class RolePlay:
    """Sends plans for any account. Without a `confirmation`, it sends them at once."""

    platform: Platform
    minter: KeySigner
    kyc_provider: KeySigner
    confirmation: Confirmation | None

    @classmethod
    async def start(cls, platform: Platform, confirmation: Confirmation | None = None) -> RolePlay:
        """Raises KeyRefused unless test accounts can admit investors and mint dollars."""
        provider = await accounts.find_kyc_provider(platform)
        minter = await accounts.find_minter(platform)
        if provider is None or minter is None:
            raise KeyRefused(
                "the test accounts lack the right to admit investors or to mint test dollars. Ask"
                " the platform's KYC provider to run `rackstream investor admit`, and its deployer"
                " to run `rackstream dev mint`"
            )
        return cls(
            platform=platform, minter=minter, kyc_provider=provider, confirmation=confirmation
        )

    async def act(self, sender: Address, planner: Planner, /, *arguments: object) -> None:
        """Send the steps of `planner(platform, sender, *arguments)`, until none is left."""
        while True:
            plan = await planner(self.platform, sender, *arguments)
            await self.send(sender, *plan.steps)
            if not (plan.steps and plan.later):
                return

    async def send(self, sender: Address, *steps: Step) -> None:
        if not steps:
            return
        await self.confirm(*steps)
        await give_gas(self.platform.client, sender)
        signer = known_signer(sender) or _Impersonated(sender)
        sent = await send_plan(self.platform, Plan(steps), signer)
        if self.confirmation is not None:
            for step, receipt in sent.mined:
                self.confirmation.run.mined(step, receipt)

    async def confirm(self, *upcoming: Step) -> None:
        """Wait for the user to accept the terms, unless that has happened."""
        asked = self.confirmation
        if asked and not asked.run.has_accepted(asked.plan.terms):
            # The steps are simulated only when they are sent, because they may not be due yet.
            plan = replace(asked.plan, steps=upcoming, is_independent=True)
            await asked.run.planned(plan)

    async def admit(self, wallet: Address) -> None:
        if await self.platform.identity.can_receive(wallet):
            return
        admission = await plan_local_admissions(self.platform, self.kyc_provider, [wallet])
        await self.send(self.kyc_provider.address, *admission.steps)

    async def top_up(self, wallet: Address, usd6: int) -> None:
        """Mint the test dollars that a wallet lacks to pay `usd6`."""
        if (missing := usd6 - await self.platform.stablecoin.balance_of(wallet)) > 0:
            await self.act(self.minter.address, mint, wallet, missing)
