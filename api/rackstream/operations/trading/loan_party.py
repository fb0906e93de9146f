"""Signs and sends what `rackstream.market.share_loans` plans."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

from ape.api import AccountAPI

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.plan import Plan
from rackstream.deployment.network import newest_time, query_chain
from rackstream.deployment.record import Record
from rackstream.errors import NotFound
from rackstream.features.share_loans.contract import ShareLoans
from rackstream.features.share_loans.plans.desk import ShareLoanDesk
from rackstream.operations import admission
from rackstream.operations.trading.signing import send_plan
from rackstream.types import Address

_Result = TypeVar("_Result")


class ShareLoanParty:
    """An account that lends, borrows, buys collateral or admits loan wallets."""

    def __init__(self, record: Record, account: AccountAPI) -> None:
        self._record = record
        self._account = account
        self.address = Address(str(account.address))

    def ask(self, question: Callable[[ShareLoanDesk], Awaitable[_Result]]) -> _Result:
        """Read or plan; nothing is sent. Raises NotFound or ShareLoanRefused."""
        deployment = self._record.deployment

        async def query(client: ChainClient) -> _Result:
            return await question(await ShareLoanDesk.open(client, deployment, self.address))

        return query_chain(deployment.chain_id, query, origin=deployment.origin)

    def send(self, plan: Plan) -> list[DecodedEvent]:
        """Send a plan's transactions; returns the events of ShareLoans."""
        logs = send_plan(plan, self._account, self._record.deployment)

        async def decode(client: ChainClient) -> list[DecodedEvent]:
            return ShareLoans(client, self._record.deployment.address_of("ShareLoans")).decode_logs(
                logs
            )

        return query_chain(self._record.chain_id, decode)

    def admit(self, cluster_id: int, borrower: Address) -> tuple[Address, bool]:
        """As a KYC provider, attest a borrower's loan wallet like the borrower's own, until the
        same day. Returns the wallet, and False if it was attested so already.

        Raises NotFound unless the borrower, or its replacement, is attested now.
        """

        async def wallets(desk: ShareLoanDesk) -> tuple[Address, Address | None]:
            loan = await desk.loan_id(cluster_id, borrower)
            return await desk.contract.wallet_of(loan), await desk.contract.holder_of(loan)

        wallet, holder = self.ask(wallets)
        system = self._record.system()
        if holder is None or not system.identity.canReceive(holder):
            raise NotFound(
                f"{borrower} is frozen or has no valid attestation: see"
                " `rackstream run admit_investor`",
                value=borrower,
            )
        own = system.identity.attestationOf(holder)
        copy = admission.Admission(
            wallet,
            bytes(own.investorId),
            own.country,
            admission.InvestorClass(own.investorClass),
            newest_time(),
            own.expiresAt,
        )
        is_current = system.identity.attestationOf(wallet).expiresAt == own.expiresAt
        if is_current and admission.is_admitted(system, copy):
            return wallet, False
        return wallet, admission.admit(system, copy, self._account)
