"""Reads the admissions of many wallets, and builds the calls that admit them."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import Final

from rackstream.chain.batches import read_each
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.signer import AccountSigner
from rackstream.chain.views import Attestation, Block
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.kit.multicall import bundled
from rackstream.kit.progress import Progress
from rackstream.own.shares.contract import (
    TEST_COUNTRY,
    InvestorClass,
    attestation_message,
    attestation_struct,
    investor_id_of,
)
from rackstream.own.shares.contract_holders import risky_contracts

_ADMISSION_GAS: Final = 130_000
_LOCAL_SALT: Final = "a local chain keeps no secrets"
_LOCAL_SECONDS: Final = 3_650 * DAY_SECONDS


@dataclass(frozen=True, slots=True, kw_only=True)
class Standing:
    """The registry's record of a wallet and its investor.

    Attributes:
        known: The wallet's last attestation, if it ever had one.
        investor_id: The id in `known`, or else the proposed one.
        wallets: All wallets of that investor.
        is_revoked: Whether the wallet or its investor was revoked, and not admitted again.
        next_issued_at: The date for a new attestation. A later revocation overrides it.
    """

    wallet: Address
    known: Attestation | None
    investor_id: bytes
    wallets: Sequence[Address]
    is_revoked: bool
    next_issued_at: int

    def attestation(self, country: int, investor_class: int, seconds: int) -> Attestation:
        return Attestation(
            wallet=self.wallet,
            investor_id=self.investor_id,
            country=country,
            investor_class=investor_class,
            issued_at=self.next_issued_at,
            expires_at=self.next_issued_at + seconds,
        )


async def read_standings(
    platform: Platform, proposed: Mapping[Address, bytes], block: Block
) -> dict[Address, Standing]:
    """Read the standing of each wallet. `proposed` gives the investor id to use for a new one."""
    identity = platform.identity
    known = await read_attestations(platform, proposed, block.number)
    investors = {**proposed, **{wallet: found.investor_id for wallet, found in known.items()}}
    ids = investors.values()
    wallets = await read_each(identity, "walletsOf", of=ids, block=block.number)
    revoked_at = await read_each(identity, "investorRevokedAt", of=ids, block=block.number)
    siblings = set(chain(*wallets.values())) - known.keys()
    known |= await read_attestations(platform, siblings, block.number)

    def standing(wallet: Address, investor_id: bytes) -> Standing:
        own = known.get(wallet)
        # A revocation sets `expires_at` to 0. A new wallet is judged by its investor's others.
        deciding = [wallet] if own else wallets[investor_id]
        has_history = bool(deciding or revoked_at[investor_id])
        changed_at = max(revoked_at[investor_id], own.issued_at if own else 0)
        return Standing(
            wallet=wallet,
            known=own,
            investor_id=investor_id,
            wallets=wallets[investor_id],
            is_revoked=has_history and not any(known[each].expires_at for each in deciding),
            next_issued_at=max(block.time, changed_at + 1),
        )

    return {wallet: standing(wallet, investor_id) for wallet, investor_id in investors.items()}


async def read_attestations(
    platform: Platform, wallets: Iterable[Address], block: int
) -> dict[Address, Attestation]:
    """Read the last attestation of each wallet that ever had one."""
    found = await read_each(platform.identity, "attestationOf", of=wallets, block=block)
    return {wallet: Attestation(*last) for wallet, last in found.items() if any(last.investorId)}


def signed_calls(
    platform: Platform,
    provider: AccountSigner,
    attestations: Sequence[Attestation],
    progress: Progress | None,
) -> list[Step]:
    """Sign attestations, and build the calls that submit them. Anybody can send those."""
    identity = platform.identity
    calls = []
    for attestation in attestations:
        struct = attestation_struct(attestation)
        signature = provider.sign(attestation_message(platform.chain_id, identity.address, struct))
        text = f"Admit {attestation.wallet} as an investor."
        call = identity.step("attest", struct, provider.address, signature, text=text)
        calls.append(replace(call, gas=_ADMISSION_GAS))
        if progress is not None:
            progress.advance()
    return calls


async def plan_local_admissions(
    platform: Platform,
    provider: AccountSigner,
    wallets: Sequence[Address],
    progress: Progress | None = None,
) -> Plan:
    """Plan to admit wallets on a local chain for ten years, each as an investor of its own."""
    proposed = {wallet: investor_id_of(wallet, _LOCAL_SALT) for wallet in wallets}
    standings = await read_standings(platform, proposed, await platform.client.block())
    attestations = [
        standing.attestation(TEST_COUNTRY, InvestorClass.PROFESSIONAL, _LOCAL_SECONDS)
        for standing in standings.values()
    ]
    calls = signed_calls(platform, provider, attestations, progress)
    warnings = await risky_contracts(platform.client, wallets)
    return Plan(await bundled(platform, calls, "admission"), list(warnings.values()))
