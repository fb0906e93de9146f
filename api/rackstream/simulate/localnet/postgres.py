"""Creates temporary databases on a PostgreSQL server that is already running."""

from contextlib import suppress

import psycopg
from psycopg.sql import SQL, Composed, Identifier
from sqlalchemy import make_url

from rackstream.domain.errors import StoreUnavailable
from rackstream.kit.processes import ProcessFailure

_CREATION = SQL("create database {} template {}")


class ExternalPostgres:
    """Temporary databases on an existing server. Their names start with `prefix`."""

    def __init__(self, url: str, prefix: str, template: str = "template1") -> None:
        """Check the connection. Raises ProcessFailure if the server does not answer.

        `url` can name any database on the server. Its user must be allowed to create databases.
        """
        self._server = make_url(url).set(drivername="postgresql")
        self._prefix = prefix
        self._template = template
        self._made: set[str] = set()
        try:
            self._execute(SQL("select 1"))
        except psycopg.Error as error:
            raise ProcessFailure(StoreUnavailable(str(error)).message) from error

    def url(self, database: str) -> str:
        """Return a database's SQLAlchemy URL. A missing one is created as a copy of `template`."""
        name = f"{self._prefix}_{database}"
        with suppress(psycopg.errors.DuplicateDatabase):
            self._execute(_CREATION.format(Identifier(name), Identifier(self._template)))
        self._made.add(name)
        address = self._server.set(drivername="postgresql+psycopg", database=name)
        return address.render_as_string(hide_password=False)

    def copy_to(self, other: ExternalPostgres) -> None:
        """Replace the databases of `other`, on the same server, by copies of these. Nobody may be
        connected to these."""
        other.drop()
        for name in self._made:
            copy = other._prefix + name.removeprefix(self._prefix)
            self._execute(_CREATION.format(Identifier(copy), Identifier(name)))
            other._made.add(copy)

    def drop(self) -> None:
        while self._made:
            name = Identifier(self._made.pop())
            self._execute(SQL("drop database if exists {} with (force)").format(name))

    def _execute(self, statement: SQL | Composed) -> None:
        address = self._server.render_as_string(hide_password=False)
        with psycopg.connect(address, autocommit=True, connect_timeout=10) as connection:
            connection.execute(statement)
