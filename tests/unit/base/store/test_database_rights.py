"""Read-only servers, and roles without rights."""

import secrets
from contextlib import asynccontextmanager

import psycopg
import pytest
from sqlalchemy import make_url

from rackstream.base.store.database import Database
from rackstream.base.store.errors import DatabaseDenied, DatabaseReadOnly
from rackstream.kit.service.preflight import host
from rackstream.kit.service.preflight.findings import bad


def administer(url, statement):
    with psycopg.connect(url.replace("+psycopg", ""), autocommit=True) as connection:
        connection.execute(statement)


@asynccontextmanager
async def connected(url):
    database = Database(url)
    try:
        yield database
    finally:
        await database.close()


def url_of_new_role(url, grants):
    """The database's address for a new role with these rights."""
    role = f"r{secrets.token_hex(6)}"
    administer(url, f"create role {role} login; revoke all on schema public from public")
    for grant in grants:
        administer(url, f"grant {grant} to {role}")
    return make_url(url).set(username=role).render_as_string(hide_password=False)


async def test_open__read_only_server__check_fails_and_start_waits_for_the_primary(url):
    alter = f"alter database {make_url(url).database}"
    administer(url, f"{alter} set default_transaction_read_only = on")
    async with connected(url) as database:
        findings = host.database_state(await database.inspect(), "reporter", is_running=False)
        assert bad("database", DatabaseReadOnly().message) in findings
        with pytest.raises(DatabaseReadOnly):
            await database.open()
        with pytest.raises(DatabaseReadOnly):
            await database.migrate()
        administer(f"{url}&options=-cdefault_transaction_read_only%3Doff", f"{alter} reset all")
        await database.open()


USE_SCHEMA = "usage on schema public"
READ_TABLES = "select on all tables in schema public"
WRITE_TABLES = "select, insert, update, delete on all tables in schema public"


@pytest.mark.parametrize(
    ("revision", "grants", "reason"),
    [
        pytest.param(None, [], "may not create tables", id="empty database, no rights"),
        pytest.param(None, [USE_SCHEMA], "may not create tables", id="empty database, usage only"),
        pytest.param(
            "head",
            [USE_SCHEMA, READ_TABLES],
            "may not read and write table",
            id="migrated, read only",
        ),
        pytest.param(
            "0015",
            ["all on schema public", WRITE_TABLES],
            "must own table",
            id="migration pending, not the owner",
        ),
    ],
)
async def test_open__role_lacks_rights__check_and_start_name_them(url, revision, grants, reason):
    async with connected(url) as owner:
        if revision is not None:
            await owner.migrate()
        if revision == "0015":
            administer(url, "update alembic_version set version_num = '0015'")
    async with connected(url_of_new_role(url, grants)) as database:
        assert reason in (await database.inspect()).obstacle.message
        with pytest.raises(DatabaseDenied, match=reason):
            await database.open()


@pytest.mark.parametrize("grants", [[], [USE_SCHEMA]])
async def test_migrate__role_lacks_rights__denied(url, grants):
    async with connected(url_of_new_role(url, grants)) as database:
        with pytest.raises(DatabaseDenied):
            await database.migrate()


async def test_open__role_with_grants_on_current_tables__need_not_own_them(url):
    async with connected(url) as owner:
        await owner.migrate()
    async with connected(url_of_new_role(url, [USE_SCHEMA, WRITE_TABLES])) as database:
        await database.open()
        assert (await database.inspect()).obstacle is None
