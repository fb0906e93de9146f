"""Defines the tables of the admission service, and those for gas that the web pages sponsor."""

from typing import Final

from sqlalchemy import BigInteger, Column, Integer, LargeBinary, Numeric, String, Table

from rackstream.base.store.tables.common import metadata

# The columns are the fields of `store.investors.applications.Application`.
applications: Final = Table(
    "applications",
    metadata,
    Column("code", String(32), primary_key=True),
    Column("kind", String(16), nullable=False),
    Column("wallet", LargeBinary, nullable=False, index=True),
    Column("recipient", LargeBinary, nullable=False),
    Column("created_at", BigInteger, nullable=False, index=True),
    Column("state", String(16), nullable=False, index=True),
    Column("reason", String),
    Column("investor_id", LargeBinary),
    Column("country", Integer),
    Column("investor_class", Integer),
    Column("issued_at", BigInteger),
    Column("expires_at", BigInteger),
    Column("gwei", BigInteger),
)

# The calls that a page has planned for a wallet, which the paymaster may pay for.
gas_tickets: Final = Table(
    "gas_tickets",
    metadata,
    Column("id", String(32), primary_key=True),
    Column("wallet", LargeBinary, nullable=False),
    Column("visitor", LargeBinary, nullable=False),
    Column("calls", LargeBinary, nullable=False),
    Column("created_at", BigInteger, nullable=False, index=True),
)

# The most that each sponsored user operation can cost. Only one can run with the same `nonce`.
gas_charges: Final = Table(
    "gas_charges",
    metadata,
    Column("wallet", LargeBinary, primary_key=True),
    Column("nonce", String, primary_key=True),
    Column("visitor", LargeBinary, nullable=False),
    Column("wei", Numeric(78, 0), nullable=False),
    Column("created_at", BigInteger, nullable=False),
)
