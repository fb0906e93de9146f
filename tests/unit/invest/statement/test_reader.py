"""Statements of holders to whom everything happened, compared with the share contract's figures."""

import random
from datetime import UTC, datetime

import pytest
from ape import chain, networks
from ape.api import AccountAPI

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.types import Address
from rackstream.invest.statement.income_statement import (
    IncomeStatement,
    PaymentKind,
    Year,
    parse_zone,
)
from rackstream.invest.statement.reader import StatementReader
from tests.support.contracts.enforcement import (
    ALL,
    attest_replacement,
    let_take,
    open_registered_share,
)
from tests.support.contracts.income import OpenShare
from tests.support.contracts.scenario import SHARE, USD, Scenario

SEED = 20261224


@pytest.fixture
def held_share(scenario: Scenario, deployer: AccountAPI) -> OpenShare:
    return open_registered_share(scenario, deployer)


async def statements_of(held_share: OpenShare, holder: AccountAPI) -> list[IncomeStatement]:
    """Of this year and the last one, in case one ended within the test."""
    system = held_share.scenario.system
    contracts = {
        "ClusterRegistry": system.registry,
        "CapitalProceeds": system.capital,
        "Waterfall": system.waterfall,
        "MetricsOracle": system.oracle,
    }
    records = {
        name: ContractRecord(Address(str(one.address)), 0, "", {}, "", "")
        for name, one in contracts.items()
    }
    client = ChainClient(str(networks.active_provider.http_uri), chain_id=int(chain.chain_id))
    year = datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).year
    try:
        reader = StatementReader(
            Platform(client, Deployment(int(chain.chain_id), contracts=records))
        )
        owner = Address(str(holder.address))
        # It raises if the sums differ from the contract's.
        return [
            await reader.read(owner, Year(number, parse_zone("UTC"))) for number in (year - 1, year)
        ]
    finally:
        await client.close()


def earned(statements: list[IncomeStatement]) -> int:
    return sum(statement.earned_usd6 for statement in statements)


async def test_read__shares_burnt_while_income_streams__is_the_contracts_figure(
    held_share, holder, other_holder, deployer
):
    rng = random.Random(SEED)
    held_share.scenario.issue(held_share.share, [holder, other_holder], [900 * SHARE, 600 * SHARE])
    for _ in range(12):
        held_share.share.fund(rng.randrange(1, 100 * USD), 1, sender=deployer)
        chain.mine(timestamp=int(chain.pending_timestamp) + rng.randrange(20_000))
        held_share.share.burn(rng.randrange(1, 70 * SHARE), sender=holder)

    for account in (holder, other_holder):
        assert earned(await statements_of(held_share, account)) == held_share.share.earnedUsd6(
            account
        )


async def test_read__funded_past_the_waterfall_while_the_supply_changes__months_add_up(
    held_share, holder, other_holder, deployer
):
    share = held_share.share
    held_share.scenario.issue(share, [holder, other_holder], [900 * SHARE, 600 * SHARE])
    share.fund(100 * USD, 1, sender=deployer)
    chain.mine(timestamp=int(chain.pending_timestamp) + 20_000)
    share.burn(500 * SHARE, sender=holder)
    chain.mine(timestamp=int(chain.pending_timestamp) + 20_000)

    statements = await statements_of(held_share, holder)

    periods = [cluster.total for statement in statements for cluster in statement.clusters]
    to_stream_usd6 = share.streamState(block_identifier=statements[-1].block).unstreamed >> 72
    assert sum(period.direct_usd6 for period in periods) == 100 * USD
    assert periods[-1].closing_to_stream_usd6 == to_stream_usd6 > 0
    assert statements[-1].to_stream_usd6 == to_stream_usd6 * 400 // 1_000
    for period in periods:
        part = (period.average_units or 0) / (period.average_total_units or 1)
        assert period.earned_usd6 == pytest.approx(period.streamed_usd6 * part, abs=3)


async def test_read__recovered_wallet_had_assigned_income__new_wallet_and_payee_split_it(
    held_share, holder, other_holder, relayer, keeper, admin, deployer
):
    """Rounding takes one unit from each part."""
    new_wallet = relayer
    payee = other_holder
    taker = keeper
    share = held_share.share
    scenario = held_share.scenario
    scenario.issue(share, [holder], [1_000 * SHARE])
    scenario.attest(payee)
    attest_replacement(scenario, holder, new_wallet)
    let_take(scenario, admin, taker)
    share.encumber(taker, 400 * SHARE, sender=holder)
    share.assignIncome(taker, 400 * SHARE, payee, sender=holder)
    share.fund(100 * USD, 1, sender=deployer)
    chain.mine(timestamp=int(chain.pending_timestamp) + 40_000)
    share.setFrozenTokens(holder, ALL, sender=deployer)
    share.recover(holder, new_wallet, sender=deployer)
    chain.mine(timestamp=int(chain.pending_timestamp) + 200_000)

    assert earned(await statements_of(held_share, new_wallet)) == 60 * USD - 1
    assert earned(await statements_of(held_share, payee)) == 40 * USD - 1


async def test_read__payee_lost__its_successor_was_paid(
    held_share, holder, other_holder, relayer, keeper, admin, deployer
):
    payee = other_holder
    successor = relayer
    taker = keeper
    share = held_share.share
    scenario = held_share.scenario
    scenario.issue(share, [holder, payee], [1_000 * SHARE, 1_000 * SHARE])
    attest_replacement(scenario, payee, successor)
    let_take(scenario, admin, taker)
    share.encumber(taker, 1_000 * SHARE, sender=holder)
    share.assignIncome(taker, 1_000 * SHARE, payee, sender=holder)
    share.fund(100 * USD, 1, sender=deployer)
    share.setFrozenTokens(payee, ALL, sender=deployer)
    share.recover(payee, successor, sender=deployer)
    share.setFrozenTokens(successor, 0, sender=deployer)
    chain.mine(timestamp=int(chain.pending_timestamp) + 200_000)
    share.claimAssigned(holder, payee, sender=taker)

    statements = await statements_of(held_share, successor)

    # Half is from the payee's own shares, half is assigned. Each half may be rounded down.
    assert earned(statements) >= 100 * USD - 2
    (payout,) = [payout for statement in statements for payout in statement.paid]
    assert payout.kind == PaymentKind.ASSIGNED
    assert payout.paid_to == successor.address
