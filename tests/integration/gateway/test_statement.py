"""The income statement of a holder, read from a chain on which income was streamed and claimed."""

import os
from collections.abc import AsyncIterator, Iterator
from typing import Any

import pytest
from openpyxl import load_workbook

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Log
from rackstream.domain.errors import NotFound
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.invest.statement.income_statement import (
    IncomeStatement,
    PaymentKind,
    Source,
    Year,
    parse_zone,
)
from rackstream.invest.statement.reader import StatementReader
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import rpc
from tests.support.gateway.selling import USD, GatewaySetup
from tests.support.measuring.reporting import CLUSTER, ChainState
from tests.support.servers.forked import run_forked

HOLDER = dev_accounts.Account(10, "holder").address
ADMIN = dev_accounts.Account(dev_accounts.ADMIN, "admin").address
TAKER, PAYEE = (dev_accounts.Account(number, "taker or payee").address for number in (90, 91))
ENCUMBRANCER = 8 << 32
FRACTION_BITS = 72
AMOUNT_USD6_COLUMN = 5
HOUR = 3_600


@pytest.fixture(scope="module")
def gateway_setup(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[GatewaySetup]:
    """One of its own, because days pass here and income is distributed."""
    gateway_setup = GatewaySetup.open(
        chain_state, tmp_path_factory.mktemp("statement"), postgres.migrated_url("statement")
    )
    yield gateway_setup
    gateway_setup.close()


@pytest.fixture(scope="module")
def share(gateway_setup: GatewaySetup) -> Address:
    """The cluster's share, after four days with income. From the second day on, the income of half
    of the holder's shares belongs to PAYEE.
    """
    known = gateway_setup.deployment
    registry = known.address_of("ClusterRegistry")
    waterfall = known.address_of("Waterfall")
    share = Address(gateway_setup.read("ClusterRegistry", registry, "cluster", CLUSTER)[4])
    backer = gateway_setup.customer(number=50, balance_usd6=USD).account.address
    gateway_setup.mint(backer, 4_003 * USD)
    gateway_setup.transact(
        backer, "Stablecoin", gateway_setup.stablecoin, "approve", waterfall, 2**255
    )
    for account in (TAKER, HOLDER, ADMIN):
        rpc(gateway_setup.anvil.port, "anvil_setBalance", account, hex(10**20))
    units = gateway_setup.read("ClusterShare", share, "balanceOf", HOLDER)
    for day in range(4):
        paid = 1_000 * USD + day
        gateway_setup.transact(
            backer, "Waterfall", waterfall, "receiveIncome", CLUSTER, paid, 1, bytes(32)
        )
        gateway_setup.transact(backer, "Waterfall", waterfall, "distribute", CLUSTER)
        rpc(gateway_setup.anvil.port, "evm_increaseTime", 23 * HOUR)
        if day == 1:
            authority = known.address_of("Authority")
            gateway_setup.transact(
                ADMIN, "Authority", authority, "grantRole", ENCUMBRANCER, TAKER, 0
            )
            gateway_setup.transact(HOLDER, "ClusterShare", share, "encumber", TAKER, units)
            gateway_setup.transact(
                HOLDER, "ClusterShare", share, "assignIncome", TAKER, units // 2, PAYEE
            )
        if day == 2:
            gateway_setup.transact(backer, "ClusterShare", share, "claimFor", HOLDER)
            gateway_setup.transact(backer, "ClusterShare", share, "claimAssigned", HOLDER, PAYEE)
    rpc(gateway_setup.anvil.port, "evm_mine")
    return share


def _newest_time(gateway_setup: GatewaySetup) -> int:
    return int(
        rpc(gateway_setup.anvil.port, "eth_getBlockByNumber", "latest", False)["timestamp"], 16
    )


async def read_statement(
    gateway_setup: GatewaySetup, holder: Address, zone: str = "Europe/Berlin"
) -> IncomeStatement:
    client = ChainClient(gateway_setup.anvil.url, chain_id=LOCAL_CHAIN_ID)
    try:
        newest = await client.block()
        year = Year(Year(2025, parse_zone(zone)).time(newest.time).year, parse_zone(zone))
        return await StatementReader(Platform(client, gateway_setup.deployment)).read(holder, year)
    finally:
        await client.close()


async def test_read__holder__adds_up_to_the_contracts_figures(gateway_setup, share):
    """The cluster had income on four days, and the holder has claimed once."""
    statement = await read_statement(gateway_setup, HOLDER)

    assert statement.earned_usd6 == gateway_setup.read("ClusterShare", share, "earnedUsd6", HOLDER)
    assert (
        statement.paid_usd6 == gateway_setup.read("ClusterShare", share, "claimedUsd6", HOLDER) > 0
    )
    assert len({row.day for row in statement.earned}) == len(statement.earned) >= 4
    assert {row.source for row in statement.earned} == {Source.SHARES}
    (payout,) = statement.paid
    assert payout.kind == PaymentKind.INCOME
    assert payout.paid_to == HOLDER
    # The days are others in another zone, not their sum.
    elsewhere = await read_statement(gateway_setup, HOLDER, "Pacific/Auckland")
    assert elsewhere.earned_usd6 == statement.earned_usd6
    assert elsewhere.earned != statement.earned


async def test_read__payee_of_assigned_income__has_a_statement_too(gateway_setup, share):
    """The income of half of the holder's shares is assigned to PAYEE."""
    statement = await read_statement(gateway_setup, PAYEE)

    _, earned, claimed = gateway_setup.read("ClusterShare", share, "interestState", HOLDER, PAYEE)
    assert statement.earned_usd6 == claimed + (earned >> FRACTION_BITS)
    assert {row.source for row in statement.earned} == {Source.ASSIGNED}
    assert [(row.kind, row.amount_usd6) for row in statement.paid] == [
        (PaymentKind.ASSIGNED, claimed)
    ]


@pytest.mark.parametrize("kept_blocks", [0, 8])
async def test_read__node_without_old_events__is_noticed(
    gateway_setup, share, monkeypatch, kept_blocks
):
    past_logs = ChainClient.past_logs
    newest = int(rpc(gateway_setup.anvil.port, "eth_blockNumber"), 16)

    async def pruned(self: ChainClient, **query: Any) -> AsyncIterator[Log]:
        async for log in past_logs(self, **query):
            if log.block_number > newest - kept_blocks:
                yield log

    monkeypatch.setattr(ChainClient, "past_logs", pruned)
    with pytest.raises(MissingEvents, match="deleted old events"):
        await read_statement(gateway_setup, HOLDER)


async def test_read__stranger__is_not_found(gateway_setup, share):
    """ADMIN has never held shares or received income."""
    with pytest.raises(NotFound):
        await read_statement(gateway_setup, ADMIN)


def test_command__with_options__writes_workbook_and_csv_or_suggests_a_zone(
    gateway_setup, share, tmp_path
):
    environment = os.environ | {
        "RACKSTREAM_CHAIN_ID": str(LOCAL_CHAIN_ID),
        "RACKSTREAM_RPC_URL": gateway_setup.anvil.url,
        "RACKSTREAM_DEPLOYMENTS_DIR": str(gateway_setup.folder),
    }
    command = ["rackstream", "statement", "--holder", HOLDER, "--year"]
    year = str(Year(2025, parse_zone("UTC")).time(_newest_time(gateway_setup)).year)
    done = run_forked(*command, year, "--out", str(tmp_path / "mine.xlsx"), env=environment)
    assert done.returncode == 0, done.stderr
    rows = load_workbook(tmp_path / "mine.xlsx")["Earned"].iter_rows(min_row=2, values_only=True)
    assert sum(row[AMOUNT_USD6_COLUMN] for row in rows) == gateway_setup.read(
        "ClusterShare", share, "earnedUsd6", HOLDER
    )

    done = run_forked(*command, year, "--out", str(tmp_path / "mine.csv"), env=environment)
    assert done.returncode == 0, done.stderr
    assert (tmp_path / "mine-earned.csv").read_text().startswith("day,cluster,share,source,")

    unknown_zone = run_forked(*command, year, "--zone", "Berlin", env=environment)
    assert unknown_zone.returncode == 2
    assert "Europe/Berlin" in unknown_zone.stderr
