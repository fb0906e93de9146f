"""`rackstream gateway check`: finds problems before a gateway starts.

It only reads: nothing is written to the chain or the database, and nothing is signed. A failed step
becomes a finding, and the next step runs.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

import httpx

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.settings import GatewaySettings
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments
from rackstream.chain.deployments import Deployment
from rackstream.domain.errors import ConfigurationError, RackstreamError
from rackstream.domain.formatting import counted, exact_dollars
from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.payments.vouchers import payments_domain
from rackstream.domain.types import Address
from rackstream.kit.service.preflight import chain, host
from rackstream.kit.service.preflight.findings import Finding, Verdict, bad, good, noted, run_steps
from rackstream.kit.service.transactions.gas_cost import GasCost
from rackstream.sell.gateway.billing.minimum_amounts import (
    USUAL_VOUCHERS,
    MinimumAmounts,
    collection_cost_usd6,
    x402_cost_usd6,
)
from rackstream.sell.gateway.billing.planned_gas import planned_day
from rackstream.sell.gateway.inference.fleet import Fleet, load_fleet
from rackstream.sell.gateway.preflight import fleet as check_fleet
from rackstream.sell.gateway.preflight import stablecoin
from rackstream.sell.gateway.preflight.weights import weights
from rackstream.sell.gateway.refused_payers import read_payers

MAX_CLOCK_LAG_SECONDS: Final = 60
"""The most that the clock may lag the newest block. With a slower clock, the gateway would accept
expired keys and quotes."""

_SERVICE: Final = "gateway"
_ANSWER_SECONDS: Final = 20.0
"""The number of seconds within which a model server must generate one token."""

_PREFIX: Final = "RACKSTREAM_GATEWAY_"


@dataclass(frozen=True, slots=True)
class Setup:
    """The settings and contracts of the gateway that is being checked."""

    settings: GatewaySettings
    account: Address
    deployment: Deployment


async def examine(setup: Setup) -> AsyncIterator[Finding]:
    """Run all checks and yield their findings, in the order in which to fix problems."""
    client = chain.connect(setup.settings, setup.deployment)
    timeout = httpx.Timeout(_ANSWER_SECONDS, connect=setup.settings.connect_s)
    async with AsyncLimitedClient(timeout=timeout) as http:
        try:
            yield good(
                "account",
                f"{setup.account} signs receipts, and collects payments at its own gas cost",
            )
            working_client = None
            async for finding in chain.nodes(client, _PREFIX):
                if finding.verdict is Verdict.GOOD:
                    working_client = client
                yield finding
            if working_client is not None:
                async for finding in _on_chain(setup, client):
                    yield finding
            is_running, finding = await host.port(http, setup.settings, setup.account, _SERVICE)
            yield finding
            async for finding in host.database(
                settings=setup.settings,
                client=working_client,
                account=setup.account,
                contract=setup.deployment.contracts["InferencePayments"],
                service=_SERVICE,
                is_running=is_running or setup.settings.peer_url is not None,
            ):
                yield finding
            async for finding in _fleet(setup, working_client, http):
                yield finding
            if setup.settings.refused_payers is not None:
                yield _refused_payers(setup.settings.refused_payers)
        finally:
            await client.close()


def _refused_payers(path: Path) -> Finding:
    try:
        return good("payers", f"{path} refuses {counted(len(read_payers(path)), 'payer')}")
    except ConfigurationError as error:
        return bad("payers", error.message)


async def _on_chain(setup: Setup, client: ChainClient) -> AsyncIterator[Finding]:
    payments = InferencePayments(client, setup.deployment.address_of("InferencePayments"))
    async for finding in chain.deployed(client, setup.deployment):
        yield finding
    domain = payments_domain(setup.settings.chain_id, payments.address)
    steps: Mapping[str, Callable[[], Awaitable[Finding]]] = {
        "blocks": lambda: chain.blocks(client, setup.settings.depth, _PREFIX),
        "signing": lambda: chain.signing(payments, domain),
        "balance": lambda: host.balance(
            settings=setup.settings,
            client=client,
            account=setup.account,
            plan=partial(planned_day, setup.settings.collect_s),
        ),
        "gas": lambda: _gas(setup.settings, client),
        "clock": lambda: chain.clock(client, setup.settings, MAX_CLOCK_LAG_SECONDS),
    }
    async for finding in run_steps(steps):
        yield finding
    dollars = stablecoin.Dollars(client, setup.deployment, setup.account)
    async for finding in dollars.examine(setup.settings.refund_day_usd6):
        yield finding


async def _gas(settings: GatewaySettings, client: ChainClient) -> Finding:
    """Report the gas cost of collecting payments, and warn if the settings do not cover it."""
    if settings.coin_price_usd == 0:
        return good(
            "gas",
            f"cost is ignored: set {_PREFIX}COIN_USD to the price of the chain's coin"
            " in dollars if it is worth something",
        )
    gas_cost = GasCost(client, settings.coin_price_usd)
    minimums = MinimumAmounts(gas_cost, settings.fixed_collect_least_usd6, settings.x402_least_usd6)
    await minimums.refresh()
    collection = collection_cost_usd6(gas_cost, USUAL_VOUCHERS)
    x402 = x402_cost_usd6(gas_cost)
    min_usd6 = minimums.collection_usd6(USUAL_VOUCHERS)
    text = (
        f"at ${settings.coin_price_usd:,} for the chain's coin ({_PREFIX}COIN_USD), a collection"
        f" of ten vouchers costs {exact_dollars(collection)} and an x402 payment"
        f" {exact_dollars(x402)}. Vouchers are collected when {exact_dollars(min_usd6)} are due,"
        f" or after {settings.collect_within_s:,} s. x402 is offered for requests that can cost"
        f" {exact_dollars(minimums.x402_usd6)} or more"
    )
    problems = []
    if min_usd6 < collection or minimums.x402_usd6 < x402:
        problems.append("You pay the difference")
    single_usd6 = collection_cost_usd6(gas_cost, 1)
    if settings.credit_usd6 < single_usd6:
        problems.append(
            f"A payer may owe {exact_dollars(settings.credit_usd6)}, less than the"
            f" {exact_dollars(single_usd6)} of gas to collect it alone. Once that is owed, its"
            " requests are rejected until others owe enough for a collection: set"
            f" {_PREFIX}CREDIT_USD6 to at least {2 * single_usd6}"
        )
    if problems:
        return noted("gas", ". ".join([text, *problems]))
    return good("gas", text)


async def _fleet(
    setup: Setup, client: ChainClient | None, http: httpx.AsyncClient
) -> AsyncIterator[Finding]:
    payments = setup.deployment.address_of("InferencePayments")
    try:
        fleet = load_fleet(setup.settings.fleet, gateway_domain(setup.settings.chain_id, payments))
    except ConfigurationError as error:
        yield bad(
            "fleet",
            f"{error.message}; `rackstream model quote` writes the file of {_PREFIX}FLEET",
        )
        return
    yield good(
        "fleet",
        f"{setup.settings.fleet}: {counted(len(fleet.models), 'model')} on"
        f" {counted(len(fleet.clusters), 'cluster')},"
        " all quotes with valid signatures",
    )
    if client is not None:
        async for finding in _fleet_on_chain(setup, client, fleet):
            yield finding
    async for finding in check_fleet.servers(fleet, http):
        yield finding
    async for finding in weights(fleet, http):
        yield finding


async def _fleet_on_chain(
    setup: Setup, client: ChainClient, fleet: Fleet
) -> AsyncIterator[Finding]:
    try:
        now = await chain.now(setup.settings, client)
        for findings in (
            check_fleet.clusters(fleet, client, setup.deployment),
            check_fleet.quotes(fleet, client, setup.deployment, now),
            check_fleet.leases(fleet, client, setup.deployment, now),
            check_fleet.statements(fleet, client, setup.deployment),
            stablecoin.Dollars(client, setup.deployment, setup.account).exact(fleet.clusters),
        ):
            async for finding in findings:
                yield finding
    except RackstreamError as error:
        yield bad("fleet", error.message)
