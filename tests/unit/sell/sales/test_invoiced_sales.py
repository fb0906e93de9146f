"""`cluster sales` shows what the operator has sold by invoice, and each day is paid once."""

from datetime import UTC, datetime, timedelta
from itertools import permutations
from typing import NamedTuple

import httpx
import pytest
from ape import chain

from rackstream.chain.client import ChainClient
from rackstream.domain.revenue.sale_note import SaleNote
from rackstream.host.web.app import create_app
from tests.support.chain import built
from tests.support.chain.lagging import misnumbering
from tests.support.clock import ManualClock
from tests.support.contracts.scenario import USD
from tests.support.features.owners import days_later
from tests.support.website.pages import web_settings
from tests.unit.own.income.test_litellm import EXPORT, LOG

REQUEST_LOG = LOG + "a,3,30,3,{day} 10:00:00,llama,\nb,2,20,2,{day} 11:00:00,qwen,\n"
TEAMS = EXPORT + "{day},a,1,4,1,25,1\n{day},b,2,1,1,25,4\n"
WAYS = {
    "log": (REQUEST_LOG, "--sales"),
    "export": (TEAMS, "--sales --model llama"),
    "invoice": ("date,amount,reference\n{day},5,INV-1\n", "--days 30"),
}


class Sale(NamedTuple):
    source: str
    model: str | None
    input_tokens: int | None
    usd: float


def days_ago(days):
    return datetime.fromtimestamp(chain.pending_timestamp, UTC).date() - timedelta(days)


def sold(terminal):
    rows = terminal.json("cluster sales 1")["rows"]
    return [
        Sale(row["source"], row["model"], row["inputTokens"], int(row["incomeUsd6"]) / USD)
        for row in rows
    ]


@pytest.fixture(autouse=True)
def usd_paid_by_import(terminal, income_cluster, operator, tmp_path):
    income_cluster.scenario.give_usd(operator, 1_000 * USD)
    days_later(6)
    day = days_ago(2)

    def send(text, options):
        (tmp_path / "file").write_text(text.format(day=day))
        before = income_cluster.state.received
        result = terminal.run(f"income import 1 {tmp_path / 'file'} {options}", operator)
        assert not result.exit_code or "Is this file other money?" in result.stderr, result.stderr
        return (income_cluster.state.received - before) / USD

    return send


def test_sales__payments_of_all_kinds__believe_only_officers(terminal, operator, customer, charged):
    """The operator's $4 are split over two days. A customer's claim of a model is ignored, and rent
    for a lease is no sale."""
    pay = "income pay 1 --dollars 4 --model llama --input-tokens 5"
    terminal.ok(f"{pay} --first-day {days_ago(3)} --last-day {days_ago(2)}", operator)
    result = terminal.run(pay, customer)
    terminal.ok("income pay 1 --dollars 9 --kind lease", customer)
    charged(3 * USD)  # A gateway collects this, but never reports what it sold.

    assert "has no role in cluster 1" in result.stdout + result.stderr
    assert sold(terminal) == [
        Sale("invoice", model="llama", input_tokens=3, usd=2),
        Sale("invoice", model="llama", input_tokens=2, usd=2),
        Sale("outside", model=None, input_tokens=None, usd=4),
        Sale("unexplained", model=None, input_tokens=None, usd=3),
    ]


def test_sales__the_node_misnumbers_events__still_finds_the_note(terminal, operator):
    terminal.ok("income pay 1 --dollars 4 --model llama --input-tokens 5", operator)

    with misnumbering():
        assert sold(terminal) == [Sale("invoice", model="llama", input_tokens=5, usd=4)]


def test_sales__an_operator_that_is_a_contract__has_its_note_found(
    terminal, record, income_cluster, issuer
):
    system = record.system()
    wallet = issuer.deploy(built.ERC1271Wallet, issuer)
    terminal.ok(f"cluster appoint 1 --power operator --who {wallet.address}", issuer)
    income_cluster.scenario.give_usd(wallet, USD)
    approval = system.stablecoin.approve.encode_input(system.waterfall, USD)
    payment = system.waterfall.receiveIncome.encode_input(1, USD, 0, bytes(32))

    wallet.execute(system.stablecoin, approval, sender=issuer)
    wallet.execute(
        system.waterfall, payment + SaleNote("llama", input_tokens=7).pack(), sender=issuer
    )

    assert sold(terminal) == [Sale("invoice", model="llama", input_tokens=7, usd=1)]


@pytest.mark.parametrize(("first", "second"), list(permutations(WAYS, 2)))
def test_import__a_day_that_was_paid_another_way__is_not_paid_again(
    usd_paid_by_import, first, second
):
    """Each way reports the same $5."""
    assert usd_paid_by_import(*WAYS[first]) == 5
    assert usd_paid_by_import(*WAYS[second]) == 0
    assert usd_paid_by_import(*WAYS[first]) == 0


def test_import__separate_income__is_paid_once(usd_paid_by_import):
    """The invoice and the log each have $5 for the same day."""
    usd_paid_by_import(*WAYS["invoice"])

    assert usd_paid_by_import(REQUEST_LOG, "--sales --separate-income") == 5
    assert usd_paid_by_import(REQUEST_LOG, "--sales --separate-income") == 0


def test_import__another_model_and_a_top_up__count_each_token_once(usd_paid_by_import, terminal):
    """The log has $3 and 30 tokens for llama, and $2 and 20 tokens for qwen."""
    grown = REQUEST_LOG + "c,1,10,1,{day} 23:00:00,llama,\n"

    assert usd_paid_by_import(REQUEST_LOG, "--sales --model llama") == 3
    assert usd_paid_by_import(REQUEST_LOG, "--sales --model qwen") == 2
    assert usd_paid_by_import(grown, "--sales") == 1
    assert usd_paid_by_import(grown, "--sales") == 0
    assert sold(terminal) == [
        Sale("invoice", model="llama", input_tokens=40, usd=4),
        Sale("invoice", model="qwen", input_tokens=20, usd=2),
    ]


def test_import__a_day_in_two_logs__is_paid_in_full(usd_paid_by_import, tmp_path):
    """The first log has $5."""
    evening = tmp_path / "evening.csv"
    evening.write_text(f"{LOG}c,7,70,7,{days_ago(2)} 23:00:00,llama,\n")

    assert usd_paid_by_import(REQUEST_LOG, "--sales") == 5
    assert usd_paid_by_import(REQUEST_LOG, f"{evening} --sales") == 7


def test_import__days_before_the_cluster_was_live__need_the_expected_sum(
    usd_paid_by_import, terminal, operator, tmp_path
):
    text = f"date,amount,reference\n{days_ago(40)},60,INV-1\n{days_ago(2)},9,INV-2\n"
    (tmp_path / "year.csv").write_text(text)

    refusal = terminal.refused(f"income import 1 {tmp_path / 'year.csv'}", operator)

    assert "after the days of 1 line" in refusal
    assert usd_paid_by_import(text, "--expect 69") == 60 + 9


@pytest.fixture
def printed(terminal, operator):
    terminal.ok("income pay 1 --dollars 4 --model [/b]<i> --input-tokens 2500000", operator)
    return terminal.ok("cluster sales 1")


async def test_sales__markup_in_a_name__stays_text_everywhere(printed, record):
    """The operator has paid $4 for 2.5 million tokens of a model named "[/b]<i>"."""
    client = ChainClient(chain.provider.http_uri, chain_id=record.chain_id)
    clock = ManualClock(int(chain.blocks.head.timestamp) * 1_000)
    transport = httpx.ASGITransport(
        create_app(client, record.deployment, clock, web_settings(cache_ms=5_000))
    )
    async with httpx.AsyncClient(transport=transport, base_url="http://pages") as browser:
        answer = await browser.get("/v1/clusters/1/sales")
        page = await browser.get("/cluster/1")
        operating = await browser.get("/cluster/1/operator")
    await client.close()

    assert "[/b]<i>" in printed
    assert answer.json()["rows"][0]["model"] == "[/b]<i>"
    assert "with <bdi>[/b]&lt;i&gt;</bdi>" in page.text
    assert "2.5 million tokens reported" in page.text
    assert "Income per million tokens</dt><dd>$1.60" in operating.text
