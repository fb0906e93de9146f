"""Checks a service's port, its database, and whether its account can pay for gas.

In all functions, `service` is the service's name, such as "gateway".
"""

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import httpx

from rackstream.base.files.presence import exists, is_dir
from rackstream.base.settings.common import ServiceSettings
from rackstream.base.store.database import HEAD, Database, DatabaseState, revisions
from rackstream.base.store.transactions import TransactionStore
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord
from rackstream.domain.errors import Malformed, PortTaken, RackstreamError, StoreUnavailable
from rackstream.domain.signing.codec import parse_json
from rackstream.domain.types import Address
from rackstream.kit.service.lifecycle import identity_of
from rackstream.kit.service.preflight import chain
from rackstream.kit.service.preflight.findings import Finding, bad, good, noted
from rackstream.kit.service.transactions.balance import BalanceForecaster, PlannedDay
from rackstream.kit.service.web.server import listen


async def running_account(http: httpx.AsyncClient, url: str, service: str) -> Address | None:
    """Ask the service at `url` for its account address. Returns None if it does not answer."""
    try:
        answer = parse_json((await http.get(f"{url}/readyz")).content, "answer")
    except httpx.HTTPError, httpx.InvalidURL, Malformed:
        return None
    account = answer.get(service) if isinstance(answer, Mapping) else None
    return Address(account) if isinstance(account, str) else None


def address_of(settings: ServiceSettings) -> str:
    """Return the host and port that a service listens on, as they appear in a URL."""
    host = settings.host
    return f"[{host}]:{settings.port}" if ":" in host else f"{host}:{settings.port}"


async def port(
    http: httpx.AsyncClient, settings: ServiceSettings, account: Address, service: str
) -> tuple[bool, Finding]:
    """Check that the port is free. Also return whether this same service is already running on
    it."""
    number = settings.port
    address = address_of(settings)
    try:
        listen(settings.host, number).close()
    except PortTaken as error:
        if await running_account(http, f"http://{address}", service) == account:
            return True, noted("port", f"this {service} is running at {address}")
        return False, bad(
            "port", f"{error.message}; stop the program that uses it or set {settings.prefix}PORT"
        )
    return False, good("port", f"{address} is free" if number else "a free port will be chosen")


async def database(
    settings: ServiceSettings,
    client: ChainClient | None,
    account: Address,
    contract: ContractRecord,
    service: str,
    *,
    is_running: bool,
    content: Callable[[ChainClient, Database], AsyncIterator[Finding]] | None = None,
) -> AsyncIterator[Finding]:
    """Check the database's tables, lock and owner. Then run the service's own checks, `content`.

    If the chain cannot be reached, `client` is None. The owner check and `content` are then
    skipped.
    """
    if settings.database_url is None:
        yield _own_server(settings.data_dir, settings.prefix)
        return
    opened = Database(settings.database_url)
    try:
        state = await opened.inspect()
        for finding in database_state(state, service, is_running=is_running):
            yield finding
        if client is not None:
            yield await _owner(state, client, account, contract, service)
            if content is not None and state.revision is not None:
                async for finding in content(client, opened):
                    yield finding
    except StoreUnavailable as error:
        yield bad("database", f"{error.message}; check {settings.prefix}DATABASE_URL")
    except RackstreamError as error:
        yield bad("database", error.message)
    finally:
        await opened.close()


async def balance(
    settings: ServiceSettings,
    client: ChainClient,
    account: Address,
    plan: Callable[[], Awaitable[PlannedDay]],
) -> Finding:
    """Check how many days of transactions the account's balance can pay for."""
    async with _sent_transactions(settings.database_url) as transactions:
        forecaster = BalanceForecaster(
            client=client,
            account=account,
            transactions=transactions,
            plan=plan,
            max_fee_per_gas=settings.max_fee_per_gas,
        )
        forecast = await forecaster.forecast(await chain.now(settings, client) * 1_000)
    if forecast.days < 1:
        return bad("balance", str(forecast))
    return noted("balance", str(forecast)) if forecast.is_low else good("balance", str(forecast))


def _own_server(folder: Path, prefix: str) -> Finding:
    """Check that PostgreSQL can be started in this folder."""
    nearest = next(path for path in (folder, *folder.absolute().parents) if exists(path))
    if not is_dir(nearest) or not os.access(nearest, os.W_OK | os.X_OK):
        return bad(
            "database",
            f"PostgreSQL cannot be started in {folder}, because {nearest} is not writable;"
            f" set {prefix}DATA_DIR or _DATABASE_URL",
        )
    return good(
        "database", f"PostgreSQL will be started in {folder}; existing data there is not checked"
    )


def database_state(
    state: DatabaseState, service: str, *, is_running: bool
) -> tuple[Finding, Finding]:
    """Check the database's tables, and whether this service can become its only writer."""
    return _tables(state), _lock(state, service, is_running=is_running)


@asynccontextmanager
async def _sent_transactions(database_url: str | None) -> AsyncIterator[TransactionStore | None]:
    """Open the store of the service's sent transactions. Yields None if it cannot be read."""
    if database_url is None:
        yield None
        return
    database = Database(database_url)
    try:
        is_readable = False
        # Other checks report what is wrong with the database.
        with suppress(RackstreamError):
            is_readable = (await database.inspect()).revision == HEAD
        yield TransactionStore(database) if is_readable else None
    finally:
        await database.close()


async def _owner(
    state: DatabaseState,
    client: ChainClient,
    account: Address,
    contract: ContractRecord,
    service: str,
) -> Finding:
    """Check that the database belongs to this account and contract."""
    if state.identity is None:
        return good("database", "it does not belong to any account yet")
    own = await identity_of(client, account, contract)
    if state.identity != own:
        return bad(
            "database",
            f"it belongs to {state.identity}, not to {own}: use a separate database",
        )
    return good("database", f"it belongs to this {service}")


def _tables(state: DatabaseState) -> Finding:
    if state.revision is None:
        return good(
            "database", f"reachable and empty; the start creates the tables, version {HEAD}"
        )
    if state.revision == HEAD:
        return good("database", f"reachable; its tables have version {HEAD}")
    if state.revision in revisions():
        return noted(
            "database",
            f"its tables have version {state.revision}; the start migrates them to {HEAD}",
        )
    return bad(
        "database",
        f"its tables have version {state.revision}, which this release ({HEAD}) does not know:"
        " a newer release has migrated them",
    )


def _lock(state: DatabaseState, service: str, *, is_running: bool) -> Finding:
    if state.obstacle is not None:
        return bad("database", state.obstacle.message)
    if state.holder is None:
        return good("database", "no other process uses it")
    if is_running:
        return noted("database", f"the running {service} uses it")
    return bad(
        "database",
        f"another process uses it ({state.holder}): stop it or use another database",
    )
