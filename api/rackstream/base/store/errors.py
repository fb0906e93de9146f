"""Defines the errors that are raised when a service cannot use its database."""

from rackstream.domain.errors import ConfigurationError, StoreUnavailable


class DatabaseBusy(ConfigurationError):
    code = "database-busy"

    def __init__(self, database: str, holder: str) -> None:
        super().__init__(
            f"another process uses database {database!r}: {holder}. Stop that process, or use"
            f" another database",
            value=database,
        )


class DatabaseDenied(ConfigurationError):
    code = "database-denied"

    def __init__(self, reason: str) -> None:
        super().__init__(
            f"the database's role lacks rights: {reason}. Connect as the owner of the database and"
            " its tables (CREATE DATABASE name OWNER role)"
        )


class DatabasePooled(ConfigurationError):
    """The database is behind a connection pooler in transaction mode, such as PgBouncer. The
    services cannot use it, because their lock needs a stable session."""

    code = "database-pooled"

    def __init__(self) -> None:
        super().__init__(
            "the database's address leads to a connection pooler in transaction mode, such as"
            " PgBouncer: use the server's direct address, or the pooler's session mode"
        )


class DatabaseOfAnother(ConfigurationError):
    code = "database-of-another"

    def __init__(self, actual: str, expected: str) -> None:
        super().__init__(
            f"the database belongs to {actual}, not to {expected}: check this service's settings,"
            f" or give it a separate database",
            value=actual,
            limit=expected,
        )


class DatabaseReadOnly(StoreUnavailable):
    """The database server is read-only. Services retry, since a failover can cause this."""

    def __init__(self) -> None:
        super().__init__(
            "the server is read-only (a replica, or default_transaction_read_only is on);"
            " use the address of the primary"
        )
