"""Accepts investors' applications, and records their approval or rejection.

On chain, an attestation overrides any revocation with an earlier date. So an attestation carries
the time of its approval, not the time of sending. A revocation between the two stays in force.
"""

import asyncio
import secrets
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.clock import Clock
from rackstream.base.store.investors.applications import Application, ApplicationStore
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, NotAuthorised, NotFound
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import DAY_SECONDS
from rackstream.host.admissions.gas_faucet import GasFaucet
from rackstream.host.admissions.sign_in import Wish
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.own.shares.admissions import read_standings
from rackstream.own.shares.contract import TEST_COUNTRY, InvestorClass, investor_id_of
from rackstream.own.shares.contract_holders import NotAWallet, contract_risk

_PENDING_SECONDS: Final = 30 * DAY_SECONDS
"""The number of seconds after which an undecided application is deleted."""

_MAX_WALLETS: Final = 16
"""Once an investor has this many wallets, only the KYC provider can add a loan wallet. This keeps a
thief from filling all 32 allowed wallets, which would leave no room to replace the stolen one."""


@dataclass(frozen=True, slots=True)
class Approval:
    """A KYC provider's approval of an application. `investor_id` may be None if the wallet already
    belongs to an investor."""

    investor_id: bytes | None
    country: int
    investor_class: int
    days: int = 365
    add_wallet: bool = False
    reinstate: bool = False
    allow_contract: bool = False


@dataclass(frozen=True, slots=True)
class Limits:
    """Daily limits on applications: per kind, per IP address, and for test dollars in total."""

    of_kind: int
    from_ip: int
    for_dollars: int


class Decisions:
    """Creates, approves and rejects applications. A lock runs these operations one at a time."""

    def __init__(
        self,
        platform: Platform,
        store: ApplicationStore,
        clock: Clock,
        limits: Limits,
        *,
        gas_faucet: GasFaucet,
        admits_all: bool,
    ) -> None:
        self._platform = platform
        self._store = store
        self._clock = clock
        self._limits = limits
        self._gas_faucet = gas_faucet
        self._admits_all = admits_all
        self._turn = asyncio.Lock()
        self._day = 0
        self._by_ip = Counter[str]()

    async def get(self, code: str) -> Application:
        for application in await self._store.find(code=code):
            return application
        raise NotFound("there is no application with this code", value=code)

    async def apply(self, wish: Wish, ip: str) -> Application:
        """Store a new application, or return the wallet's open application. Raises Conflict."""
        async with self._turn:
            now = self._clock.now()
            await self._store.delete_pending(now - _PENDING_SECONDS)
            new = Application(secrets.token_hex(10), wish.kind, wish.wallet, wish.wallet, now)
            if wish.kind == "loan-wallet":
                new = await self._for_loan_wallet(new, wish.cluster_id)
            for earlier in await self._store.find(wallet=wish.wallet, kind=wish.kind):
                if earlier.recipient == new.recipient and earlier.state in ("pending", "approved"):
                    return earlier
            await self._check_limits(new, ip)
            if wish.kind == "dollars":
                await self._add_gas(new)
                new = replace(new, state="approved")
            elif wish.kind == "gas":
                new = await self._gas_faucet.approved(new)
            elif wish.kind == "sign-in":
                new = replace(new, state="done")
            elif wish.kind == "admission" and self._admits_all:
                new = await self._for_test(new)
            await self._store.save(new)
            self._by_ip[ip] += 1
            return new

    async def approve(self, code: str, approval: Approval) -> Application:
        """Approve an application, and store the decision. Raises NotFound or Conflict."""
        async with self._turn:
            approved = await self._approved(await self._pending(code), approval)
            await self._store.save(approved)
            return approved

    async def reject(self, code: str) -> Application:
        """Reject a pending application. Raises NotFound or Conflict."""
        async with self._turn:
            rejected = replace(await self._pending(code), state="rejected")
            await self._store.save(rejected)
            return rejected

    async def _add_gas(self, dollars: Application) -> None:
        """Add ETH for gas to test dollars, if the wallet needs some and the faucet has some."""
        gift = replace(dollars, code=secrets.token_hex(10), kind="gas")
        with suppress(Conflict):
            await self._store.save(await self._gas_faucet.approved(gift))

    async def _pending(self, code: str) -> Application:
        application = await self.get(code)
        if application.state != "pending":
            raise Conflict(f"this application is already {application.state}", value=code)
        return application

    async def _check_limits(self, new: Application, ip: str) -> None:
        if self._day != (today := new.created_at // DAY_SECONDS):
            self._day = today
            self._by_ip.clear()
        recent = await self._store.find(kind=new.kind, since=new.created_at - DAY_SECONDS)
        if new.kind == "dollars":
            if not self._limits.for_dollars:
                raise NotAuthorised("this platform gives no test dollars")
            if any(other.wallet == new.wallet and other.state != "failed" for other in recent):
                raise Conflict("this wallet already got test dollars: try again tomorrow")
            if len(recent) >= self._limits.for_dollars:
                raise Conflict("today's test dollars are used up: try again tomorrow")
        if len(recent) >= self._limits.of_kind or self._by_ip[ip] >= self._limits.from_ip:
            raise Conflict("there were too many applications today: try again tomorrow")

    async def _approved(self, application: Application, approval: Approval) -> Application:
        identity = self._platform.identity
        block = await self._platform.client.block()
        known = await identity.attestation_of(application.wallet, block=block.number)
        investor_id = approval.investor_id or (known.investor_id if known else None)
        if investor_id is None:
            raise Conflict("this wallet is new, so the approval must name its investor id")
        if known and known.investor_id != investor_id:
            raise Conflict(
                f"this wallet belongs to investor {to_hex(known.investor_id)} permanently:"
                f" approve it with that investor id"
            )
        standings = await read_standings(self._platform, {application.wallet: investor_id}, block)
        standing = standings[application.wallet]
        if standing.is_revoked and not approval.reinstate:
            raise Conflict("this investor or wallet was revoked: admit it again with --reinstate")
        is_checked = not known and not approval.allow_contract
        if is_checked and (risk := await contract_risk(self._platform.client, application.wallet)):
            raise NotAWallet(application.wallet, risk)
        others = standing.wallets or await self._store.find(
            investor_id=investor_id, state="approved"
        )
        if others and not known and not approval.add_wallet:
            raise Conflict(
                "this investor already has another wallet. Check that the applicant owns it too,"
                " then approve with --add-wallet. An impostor could take its shares by reporting"
                " it lost"
            )
        issued_at = standing.next_issued_at
        return replace(
            application,
            state="approved",
            investor_id=investor_id,
            country=approval.country,
            investor_class=approval.investor_class,
            issued_at=issued_at,
            expires_at=issued_at + approval.days * DAY_SECONDS,
        )

    async def _for_test(self, new: Application) -> Application:
        """Approve an application without KYC, on a test platform. If that is refused, as for a
        revoked wallet, the application stays pending."""
        if known := await self._platform.identity.attestation_of(new.wallet):
            approval = Approval(None, known.country, known.investor_class)
        else:
            investor_id = investor_id_of(new.wallet, "test account")
            approval = Approval(investor_id, TEST_COUNTRY, InvestorClass.PROFESSIONAL)
        try:
            return await self._approved(new, approval)
        except Conflict:
            return new

    async def _for_loan_wallet(self, new: Application, cluster_id: int) -> Application:
        """Approve an investor's loan wallet by copying the investor's own attestation. This is safe
        because only the ShareLoans contract controls the loan wallet."""
        context = await ShareLoanContext.open(self._platform, new.wallet)
        loan = await context.loan_id(cluster_id)
        identity = self._platform.identity
        block = await self._platform.client.block()
        wallet = await context.contract.wallet_of(loan)
        holder = await context.contract.holder_of(loan, block=block.number)
        own = await identity.attestation_of(new.wallet, block=block.number)
        known = await identity.attestation_of(wallet, block=block.number)
        if holder != new.wallet or own is None or own.expires_at <= block.time:
            raise Conflict(
                "you cannot borrow against shares: your wallet is frozen, or is not currently"
                " admitted"
            )
        if known and not known.expires_at:
            raise Conflict(
                f"the admission of {wallet}, which holds your shares during a loan, was revoked:"
                " ask your KYC provider to admit it again"
            )
        if known and replace(known, wallet=own.wallet, issued_at=own.issued_at) == own:
            raise Conflict("the wallet that holds your shares during a loan is already admitted")
        # Reading in this order cannot miss a wallet that is admitted meanwhile.
        unsent = await self._store.find(investor_id=own.investor_id, state="approved")
        wallets = {
            *(item.recipient for item in unsent),
            *await identity.wallets_of(own.investor_id),
        }
        if wallet not in wallets and len(wallets) >= _MAX_WALLETS:
            raise Conflict(
                "a loan needs an extra wallet to hold your shares, but you already have"
                f" {len(wallets)} wallets, too many for automatic approval: ask your KYC provider"
                f" to admit {wallet}"
            )
        return replace(
            new,
            state="approved",
            recipient=wallet,
            investor_id=own.investor_id,
            country=own.country,
            investor_class=own.investor_class,
            issued_at=block.time,
            expires_at=own.expires_at,
        )
