"""Stores the tickets and daily budgets for sponsored gas. Several web servers can share them."""

import secrets
from dataclasses import dataclass
from typing import Any, Final

from sqlalchemy import delete, func, select, text
from sqlalchemy.dialects.postgresql import insert
from sqlalchemy.ext.asyncio import AsyncConnection

from rackstream.base.store.database import Database
from rackstream.base.store.records import record_of, row_of
from rackstream.base.store.tables.admissions import gas_charges, gas_tickets
from rackstream.domain.errors import NotAuthorised
from rackstream.domain.types import DAY_SECONDS

_TICKET_SECONDS: Final = 1_800

_WALLETS_A_VISITOR: Final = 3
"""The daily budget of one IP address, as a multiple of a wallet's. Without an admission
service, a visitor can name any wallet, and could otherwise use up all wallets' budgets."""


@dataclass(frozen=True, slots=True)
class Ticket:
    """Permission for `wallet` to make `calls` with sponsored gas. `visitor` is a hashed IP
    address."""

    wallet: bytes
    visitor: bytes
    calls: bytes


class SponsoredGas:
    """Issues tickets for sponsored gas, and limits its cost per wallet and in total over 24
    hours."""

    def __init__(self, database_url: str, wallet_wei: int, day_wei: int) -> None:
        self.database = Database(database_url)
        self._wallet_wei = wallet_wei
        self._day_wei = day_wei

    async def issue(self, ticket: Ticket, now: int, needed_wei: int) -> str:
        """Store a ticket and return its id. Raises NotAuthorised if `needed_wei` exceeds a
        budget."""
        ticket_id = secrets.token_hex(16)
        async with self.database.writing() as connection:
            await self._require_room(connection, ticket, now, needed_wei)
            is_old = gas_tickets.c.created_at < now - _TICKET_SECONDS
            await connection.execute(delete(gas_tickets).where(is_old))
            await connection.execute(
                insert(gas_tickets), row_of(ticket, id=ticket_id, created_at=now)
            )
        return ticket_id

    async def require_room(self, ticket: Ticket, now: int, needed_wei: int) -> None:
        """Raise NotAuthorised if `needed_wei` exceeds a budget."""
        async with self.database.writing() as connection:
            await self._require_room(connection, ticket, now, needed_wei)

    async def ticket(self, ticket_id: str, now: int) -> Ticket:
        """Look up a ticket. Raises NotAuthorised if it is unknown or has expired."""
        is_valid = gas_tickets.c.created_at >= now - _TICKET_SECONDS
        for row in await self.database.read(
            select(gas_tickets).filter_by(id=ticket_id).where(is_valid)
        ):
            return record_of(Ticket, row)
        raise NotAuthorised(
            "the platform's offer to pay your network fee has ended: start the transaction again"
            " on its website"
        )

    async def charge(self, ticket: Ticket, nonce: str, wei: int, now: int) -> None:
        """Charge an operation's gas cost to the budgets. If a budget would be exceeded, charge
        nothing and raise NotAuthorised. If a wallet has several operations with the same nonce,
        only the most expensive one is charged, because only one can be mined."""
        row = {"wallet": ticket.wallet, "visitor": ticket.visitor, "nonce": nonce, "wei": wei}
        new = insert(gas_charges).values(**row, created_at=now)
        raised: dict[str, Any] = {
            "wei": func.greatest(gas_charges.c.wei, new.excluded.wei),
            "visitor": ticket.visitor,
            "created_at": now,
        }
        async with self.database.writing() as connection:
            await connection.execute(text("lock table gas_charges in exclusive mode"))
            is_old = gas_charges.c.created_at <= now - DAY_SECONDS
            await connection.execute(delete(gas_charges).where(is_old))
            await connection.execute(
                new.on_conflict_do_update(index_elements=["wallet", "nonce"], set_=raised)
            )
            await self._require_room(connection, ticket, now, 0)

    async def _require_room(
        self, connection: AsyncConnection, ticket: Ticket, now: int, wei: int
    ) -> None:
        recent = select(func.sum(gas_charges.c.wei)).where(
            gas_charges.c.created_at > now - DAY_SECONDS
        )
        for whose, query, limit in (
            ("this wallet's", recent.filter_by(wallet=ticket.wallet), self._wallet_wei),
            (
                "this IP address's",
                recent.filter_by(visitor=ticket.visitor),
                _WALLETS_A_VISITOR * self._wallet_wei,
            ),
            ("the platform's", recent, self._day_wei),
        ):
            if (total := int(await connection.scalar(query) or 0) + wei) > limit:
                raise NotAuthorised(
                    f"the network fee cannot be sponsored: too little is left of {whose} daily"
                    f" budget. Try again later, or pay the fee yourself",
                    value=total,
                    limit=limit,
                )
