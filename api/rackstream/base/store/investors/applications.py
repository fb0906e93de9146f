"""Stores applications for admission and for test dollars. They contain no names or documents."""

from dataclasses import dataclass
from typing import Literal

from sqlalchemy import delete, select
from sqlalchemy.dialects.postgresql import insert

from rackstream.base.store.database import Database
from rackstream.base.store.records import record_of, row_of
from rackstream.base.store.tables.admissions import applications
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.types import Address

Kind = Literal["admission", "loan-wallet", "dollars", "gas", "sign-in"]

State = Literal["pending", "approved", "done", "rejected", "failed"]
"""An application's state. `approved` becomes `done` when the application's transaction is final, or
`failed` if that transaction cannot succeed."""


@dataclass(frozen=True, slots=True)
class Application:
    """An application for admission or test dollars, signed by `wallet`. `recipient` is `wallet`, or
    the applicant's loan wallet. The fields from `investor_id` on are set at approval."""

    code: str
    kind: Kind
    wallet: Address
    recipient: Address
    created_at: int
    state: State = "pending"
    reason: str | None = None
    investor_id: bytes | None = None
    country: int | None = None
    investor_class: int | None = None
    issued_at: int | None = None
    expires_at: int | None = None
    gwei: int | None = None

    @property
    def wei(self) -> int:
        """The ETH that the recipient gets for gas."""
        return (self.gwei or 0) * 10**9


class ApplicationStore:
    def __init__(self, database: Database) -> None:
        self._database = database

    async def save(self, application: Application) -> None:
        """Add an application, or replace the stored application that has the same `code`."""
        wallet, recipient = map(address_bytes, (application.wallet, application.recipient))
        row = row_of(application, wallet=wallet, recipient=recipient)
        await self._database.write(
            insert(applications)
            .values(row)
            .on_conflict_do_update(index_elements=["code"], set_=row)
        )

    async def find(
        self, *, since: int = 0, wallet: Address | None = None, **values: object
    ) -> list[Application]:
        """List matching applications created at or after the Unix time `since`, oldest first. A
        filter that is None matches any value."""
        values["wallet"] = wallet and address_bytes(wallet)
        values = {name: value for name, value in values.items() if value is not None}
        query = select(applications).filter_by(**values).where(applications.c.created_at >= since)
        rows = await self._database.read(query.order_by("created_at", "code"))
        return [
            record_of(
                Application, row, wallet=to_address(row.wallet), recipient=to_address(row.recipient)
            )
            for row in rows
        ]

    async def delete_pending(self, before: int) -> None:
        is_old = applications.c.created_at < before
        await self._database.write(delete(applications).filter_by(state="pending").where(is_old))
