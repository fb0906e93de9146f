"""investor_verbs.py: what investors are shown."""

import io
import json
import re
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from unittest.mock import AsyncMock

import pytest
from ape import chain
from ape.api import AccountAPI
from rich.console import Console
from rich.text import Text

from rackstream.chain.contracts import ClusterShare
from rackstream.chain.record import verification
from rackstream.chain.views import ProceedsKind
from rackstream.console.investor_verbs import InvestorConsole
from rackstream.console.one_line_errors import VerbFailed
from rackstream.domain.formatting import dollars, utc
from rackstream.own.clusters.plans import retire
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.income.plans.claims import plan_proceeds_claim
from rackstream.own.income.plans.proceeds import plan_proceeds_deposit
from rackstream.sell.payments.allocations import read_allocations
from tests.support.cli.terminal import table_rows, terminal_output
from tests.support.contracts.oracle import (
    Figures,
    ReporterGroup,
    end_of,
    let_name_reporters,
    reporter_keys,
)
from tests.support.contracts.payments import FOREVER, CollectingGateway, key_of
from tests.support.contracts.scenario import (
    EPOCH_SECONDS,
    SHARE,
    USD,
    Scenario,
    current_epoch,
    default_spec,
)
from tests.support.contracts.system import System
from tests.support.deployments.income import pay_and_distribute
from tests.support.deployments.record import Record

DAY = 86_400
LIVE_CLUSTER = 1
PROPOSED_CLUSTER = 2
HOLDERS_ALIAS = "TEST::11"


@dataclass(frozen=True)
class Market:
    """Cluster 1 is Live with two holders and an income that streams; cluster 2 is Proposed."""

    record: Record
    system: System
    scenario: Scenario
    share: str


@pytest.fixture(scope="module")
def market(
    record: Record,
    deployer: AccountAPI,
    registrar: AccountAPI,
    kyc_provider: AccountAPI,
    issuer: AccountAPI,
    operator: AccountAPI,
    trustee: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    customer: AccountAPI,
) -> Market:
    system = record.system()
    scenario = Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)
    # Well before the first measured epoch, whatever the time: no running cost comes between.
    chain.mine(timestamp=(current_epoch() + 1) * EPOCH_SECONDS)
    cluster_id = scenario.register_cluster()
    share = record.deploy_share(cluster_id, "Rackstream Node 1", "RACK1", registrar)
    system.registry.registerShare(cluster_id, share, sender=registrar)
    system.registry.openFunding(cluster_id, sender=registrar)
    scenario.issue(share, [holder, other_holder], [300 * SHARE, 100 * SHARE])
    system.registry.goLive(cluster_id, sender=issuer)
    scenario.give_usd(customer, 1_000 * USD)
    pay_and_distribute(record, cluster_id, 1_000 * USD, customer)
    system.registry.registerCluster(issuer, SHARE, default_spec(gpuCount=16), sender=registrar)
    return Market(record, system, scenario, share.address)


Shown = Callable[..., str]


@pytest.fixture
def printed_by(market: Market) -> Shown:
    """Runs a verb and returns what it printed, without the frame."""

    def run(verb: str, *arguments: object, fails: bool = False, **options: object) -> str:
        output = io.StringIO()
        console = Console(file=output, width=200, color_system=None)
        with pytest.raises(VerbFailed) if fails else nullcontext():
            InvestorConsole(market.record.directory, console).verbs()[verb](*arguments, **options)
        return output.getvalue()

    return run


@pytest.fixture
def reporters(
    market: Market, admin: AccountAPI, oracle_admin: AccountAPI, relayer: AccountAPI
) -> ReporterGroup:
    keys = reporter_keys(4)
    let_name_reporters(market.system, oracle_admin, admin)
    market.system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    return ReporterGroup(market.system.oracle, tuple(keys), relayer)


def _advance_time(seconds: int) -> None:
    chain.mine(timestamp=int(chain.pending_timestamp) + seconds)


# -- verbs -------------------------------------------------------------------------------------


def test_clusters__two_of_them__have_a_row_each(printed_by):
    _, first, second = table_rows(printed_by("clusters"))

    assert first[:5] == ["1", "RACK1", "Rackstream Node 1", "8 × H100", "H100-SXM5-80GB"]
    assert first[5:8] == ["eu-north-1", "declared", "no report"]
    assert second[:4] == ["2", "–", "–", "16 × H100"]
    assert second[7] == "proposed"


def test_verbs__of_one_console__verify_the_record_again_only_after_a_revert(market, monkeypatch):
    verify = AsyncMock(wraps=verification.verify)
    monkeypatch.setattr(verification, "verify", verify)
    clusters = InvestorConsole(market.record.directory, Console(quiet=True)).verbs()["clusters"]
    snapshot = chain.snapshot()

    for _ in range(2):
        chain.mine()
        clusters()
    assert verify.call_count == 1

    chain.restore(snapshot)
    clusters()
    assert verify.call_count == 2


def test_clusters__none__says_how_to_register(printed_by, monkeypatch):
    monkeypatch.setattr(BlockReader, "by_id", AsyncMock(return_value={}))

    assert "`rackstream cluster register" in printed_by("clusters")


def test_clusters__markup_and_control_characters__stay_text(printed_by, monkeypatch):
    monkeypatch.setattr(ClusterShare, "name", AsyncMock(return_value="[/b]\x1b[2J"))

    assert "[/b]�[2J" in printed_by("clusters")


def test_cluster__live_one__shows_specification_and_income(printed_by, market):
    """The cluster has the default specification and 400 shares, and has received $1,000."""
    text = printed_by("cluster", LIVE_CLUSTER)

    facts = {row[0]: row[1] for row in table_rows(text)}
    assert facts["power"] == "at most 700 W per GPU, PUE 1.3000"
    assert facts["energy"] == "$0.0929 per kWh"
    assert facts["price paid"] == "$300,000.00"
    assert facts["shares"] == "400 issued of 1,000,000 authorised"
    assert facts["share contract"] == market.share
    assert facts["received, after royalties and fees"] == "$1,000.00"
    assert facts["replacement reserve"] == "$100.00"
    assert facts["holders"] == "$900.00"


def test_cluster__proposed_one__has_no_share_yet(printed_by):
    text = printed_by("cluster", PROPOSED_CLUSTER)

    assert "Cluster 2: no share yet" in text
    assert ["status", "Proposed"] in table_rows(text)


@pytest.mark.parametrize("verb", ["cluster", "uptime"])
def test_verb__unknown_cluster__says_how_to_list_them(printed_by, verb):
    assert (
        printed_by(verb, 9, fails=True) == "cluster 9 is not known: clusters() lists all clusters\n"
    )


def test_portfolio__holder__sees_shares_and_income(printed_by, market, holder):
    """The holder's 75 % of $900 is $675. It streams over 24 to 28 hours, of which six have
    passed."""
    _advance_time(DAY // 4)

    text = printed_by("portfolio", holder)

    row = table_rows(text)[1]
    assert row[:5] == ["1", "RACK1", "300", "75.00%", "$0.00"]
    earned = Decimal(row[5].removeprefix("$"))
    # The transactions add up to a minute.
    at_most = 675 * (DAY // 4 + 60) / DAY
    at_least = Decimal(675 * 6) / 28 - Decimal("0.01")
    assert at_least <= earned < at_most
    assert f"Claimable: ${earned:.6f}  `claim(owner='{HOLDERS_ALIAS}')`" in text
    rate, rest = map(Decimal, re.search(r"Streaming: \$(\S+) a second; \$(\S+)", text).groups())
    # The rate is shown in whole millionths.
    assert round(Decimal(675) / (28 * 3_600), 6) <= rate <= Decimal(675) / DAY
    assert 0 <= 675 - earned - rest <= Decimal("0.01")


def test_portfolio__first_month_paid_in_advance__spreads_it_over_30_days(
    printed_by, market, holder, customer
):
    """The fixture has already paid $1,000. Unreported hours are charged at full power. The reserve
    takes a tenth of the rest, and the holder has 75 % of the shares."""
    market.scenario.give_usd(customer, 8_000 * USD)
    pay_and_distribute(market.record, 1, 8_000 * USD, customer)
    _advance_time(2 * DAY)

    row = table_rows(printed_by("portfolio", holder))[1]

    hourly_cost = 8 * (0.25 + 0.7 * 1.3 * 0.0929)  # GPUs * (rate + kW * PUE * tariff)
    daily_rent = (1_000 + 8_000) / 30
    per_day = float(row[-1].removeprefix("$"))
    assert per_day == pytest.approx((daily_rent - 24 * hourly_cost) * 0.9 * 0.75, abs=0.01)


def test_portfolio__address_alias_and_account__mean_the_same(printed_by, holder):
    for who in (holder, holder.address, holder.address.lower(), HOLDERS_ALIAS):
        text = printed_by("portfolio", who)

        assert f"Shares of {holder.address}" in text
        assert table_rows(text)[1][:3] == ["1", "RACK1", "300"]


def test_portfolio__stranger__holds_nothing(printed_by, attacker):
    assert f"{attacker.address} has no shares" in printed_by("portfolio", attacker)


@pytest.mark.parametrize(
    ("who", "words"),
    [
        ("0x12", "who is '0x12', expected an address"),
        ("nobody", "'nobody' not found"),
        (7, "who is 7, expected an address"),
    ],
)
def test_portfolio__nobody_known__says_what_to_give(printed_by, who, words):
    assert words in printed_by("portfolio", who, fails=True)


def test_claim__holder__is_paid_and_can_see_it(printed_by, market, holder):
    """The holder's 75 % of $900 is $675, less a unit of rounding."""
    _advance_time(2 * DAY)

    assert f"cluster 1: $674.999999 paid to {holder.address}" in printed_by("claim", holder)

    assert market.system.stablecoin.balanceOf(holder) == 675 * USD - 1
    claimed_column = 4
    assert table_rows(printed_by("portfolio", holder))[1][claimed_column] == "$674.999999"
    assert f"{holder.address} has no income to claim" in printed_by("claim", holder)


def test_statement__income_and_capital__are_those_that_were_claimed(
    printed_by, market, issuer, customer, holder, tmp_path
):
    """The holder gets 75 % of $900 of income, and of what a sale leaves after running costs."""
    _advance_time(2 * DAY)
    printed_by("claim", holder)
    market.scenario.give_usd(customer, 800 * USD)
    market.record.send(issuer, retire, 1)
    market.record.send(customer, plan_proceeds_deposit, 1, 800 * USD, ProceedsKind.SALE, bytes(32))
    capital_usd6 = market.scenario.system.capital.proceeds(1).receivedUsd6
    market.record.send(customer, plan_proceeds_claim, 1, holder.address)

    # Two years, in case one ends within these days.
    this_year = datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).year
    texts = [
        printed_by("statement", holder, year, "Europe/Berlin", tmp_path / f"{year}.json")
        for year in (this_year - 1, this_year)
    ]

    statements = [
        json.loads((tmp_path / f"{year}.json").read_text()) for year in (this_year - 1, this_year)
    ]
    paid = [row for statement in statements for row in statement["paid"]["rows"]]
    assert [(row["kind"], int(row["units"])) for row in paid] == [
        ("income", 675 * USD - 1),
        ("capital", pytest.approx(capital_usd6 * 3 / 4, abs=1)),
    ]
    assert sum(int(statement["earned"]["usd6"]) for statement in statements) == 675 * USD - 1
    assert dollars(int(statements[1]["claimedUsd6"])) in texts[1]
    assert f"{this_year}.json" in texts[1].replace("\n", "")


def test_statement__wrong_zone_or_file__says_what_is_expected(printed_by, holder):
    assert "a time zone such as Europe/Berlin" in printed_by(
        "statement", holder, 2026, "Berlin", fails=True
    )
    assert "ends in .xlsx" in printed_by("statement", holder, 2026, file="mine.pdf", fails=True)


def test_claim__for_somebody_else__goes_to_their_payee(
    printed_by, market, other_holder, attacker, relayer
):
    """The other holder's 25 % of $900 is $225, less a unit of rounding."""
    share = market.system.share_at(market.system.registry.cluster(LIVE_CLUSTER).share)
    share.setPayee(relayer, sender=other_holder)
    _advance_time(2 * DAY)
    before = chain.provider.get_nonce(other_holder.address)

    text = printed_by("claim", other_holder.address, sender=attacker)

    assert f"paid to {relayer.address}" in text
    assert market.system.stablecoin.balanceOf(relayer) == 225 * USD - 1
    assert chain.provider.get_nonce(other_holder.address) == before


def test_claim__address_without_a_key_off_the_local_chain__asks_for_a_sender(
    printed_by, monkeypatch
):
    monkeypatch.setattr("rackstream.console.wallets.LOCAL_CHAIN_ID", 1)

    text = printed_by("claim", "0x00000000000000000000000000000000000000aa", fails=True)

    assert "name another account to send the transaction" in text


def test_uptime__no_report_yet__says_when_measuring_begins(printed_by):
    text = printed_by("uptime", LIVE_CLUSTER)

    assert text.startswith("RACK1 has no report yet.\nThe first measured hour begins")


def test_uptime__an_hour_in_its_dispute_window__lists_it_as_waiting(
    printed_by, market, reporters, oracle_admin
):
    market.system.oracle.setDisputeWindow(EPOCH_SECONDS, sender=oracle_admin)
    first = int(market.system.registry.cluster(LIVE_CLUSTER).firstEpoch)
    reporters.post_at(end_of(first), reporters.report(first, Figures(LIVE_CLUSTER)))

    text = printed_by("uptime", LIVE_CLUSTER)

    assert "waiting to become final" in text
    assert table_rows(text)[-1][1:3] == [str(first), "97.56%"]


def test_uptime__three_reports__shows_totals_and_newest_hours_then_goes_stale(
    printed_by, market, reporters
):
    """Each hour uses 4.9 kWh. Of its 28,800 GPU-seconds, 28,100 are available and 19,000 busy."""
    first = int(market.system.registry.cluster(LIVE_CLUSTER).firstEpoch)
    for epoch in range(first, first + 3):
        reporters.post_at(
            end_of(epoch),
            reporters.report(epoch, Figures(LIVE_CLUSTER, billable=9_500 + epoch - first)),
        )

    text = printed_by("uptime", LIVE_CLUSTER, epochs=2)

    rows = table_rows(text)
    totals = {row[0]: row[1] for row in rows if len(row) == 2}
    # 28,100 of 28,800 GPU-seconds an hour, and 9,501 of them billed on average: rounded down.
    assert totals["uptime"] == "97.56%"
    assert ["utilisation", "▅▅▅", "65.97%", "65.97%"] in rows
    assert table_rows(printed_by("clusters"))[1][7:10] == ["up", "97.56%", "65.97%"]
    assert totals["paid time"] == "32.98%"
    assert totals["energy, before PUE"] == "14.700 kWh"
    # The age depends on the speed of this machine.
    assert re.match(r"RACK1 is up. The reading is \d+ \w+ old.\n", text)

    # Only the two newest hours are listed.
    _, *hours = [row for row in rows if len(row) == 7]
    assert [int(row[1]) for row in hours] == [first + 2, first + 1]
    start = datetime.fromtimestamp((first + 2) * 3_600, UTC)
    assert hours[0] == [
        f"{start:%Y-%m-%d %H:%M}",
        str(first + 2),
        "97.56%",
        "65.97%",
        "32.99%",  # 9,502 GPU-seconds billed
        "2.63 GPU-h",
        "4.900 kWh",
    ]

    # Without further reports, the reading becomes stale.
    chain.mine(timestamp=end_of(first + 2) + 2 * DAY)
    assert "RACK1 has had no report for 2 days" in printed_by("uptime", LIVE_CLUSTER)


def test_uptime__paid_but_no_billable_time__is_not_known(printed_by, market, reporters):
    """The cluster has received $1,000. Its one hour is 65.97 % busy, but reports no billable
    time."""
    first = int(market.system.registry.cluster(LIVE_CLUSTER).firstEpoch)
    reporters.post_at(end_of(first), reporters.report(first, Figures(LIVE_CLUSTER, billable=0)))

    text = printed_by("uptime", LIVE_CLUSTER)

    rows = table_rows(text)
    assert ["paid time", "not reported"] in rows
    assert rows[-1][3:6] == ["65.97%", "–", "–"]
    assert "it is not known which busy time was paid" in " ".join(text.split())


def test_uptime__dark_hours_after_a_good_one__says_first_since_when(
    printed_by, market, reporters, holder
):
    first = int(market.system.registry.cluster(LIVE_CLUSTER).firstEpoch)
    dark = Figures(LIVE_CLUSTER, available=0, busy=0, billable=0)
    for epoch, figures in enumerate([Figures(LIVE_CLUSTER), dark, dark], start=first):
        reporters.post_at(end_of(epoch), reporters.report(epoch, figures))

    text = printed_by("uptime", LIVE_CLUSTER)

    assert text.startswith(f"RACK1 has been DOWN since {utc(end_of(first))} (2 hours).")
    assert ["uptime", "▇··", "0.00%", "32.52%"] in table_rows(text)
    assert "  down 2 hours\n" in printed_by("portfolio", holder)


def test_uptime__not_live__says_so(printed_by):
    assert "Cluster 2 is not live." in printed_by("uptime", PROPOSED_CLUSTER)


def test_inference__collected_twice__the_newest_first_with_root_and_transaction(
    printed_by, market, keeper, customer
):
    """Vouchers are cumulative, so the second collection brings $0.03."""
    system = market.system
    session_key = key_of("hot")
    market.scenario.give_usd(customer, 10 * USD)
    system.stablecoin.approve(system.payments, 10 * USD, sender=customer)
    system.payments.deposit(10 * USD, sender=customer)
    system.payments.authorise(session_key.address, keeper, 10 * USD, FOREVER, sender=customer)
    gateway = CollectingGateway(system.payments, keeper, (1,))
    roots = [bytes([number]) * 32 for number in (1, 2)]
    sent = [
        gateway.collect(gateway.voucher(customer, session_key, promised), root=root)
        for promised, root in zip((70_000, 100_000), roots, strict=True)
    ]

    newest, oldest = market.record.read(
        lambda platform: read_allocations(platform, cluster_id=1, limit=9)
    )
    assert newest.income_usd6 == 100_000 - 70_000
    assert newest.fee_usd6 == 0
    assert newest.receipts_root == "0x" + roots[1].hex()
    assert newest.at == sent[1].timestamp
    assert newest.transaction == sent[1].txn_hash
    assert newest.gateway == keeper.address
    assert oldest.income_usd6 == 70_000
    assert oldest.transaction == sent[0].txn_hash

    text = printed_by("inference", LIVE_CLUSTER, collections=1)
    assert "$0.03" in text
    assert "$0.07" not in text


def test_inference__nothing_collected__says_so(printed_by):
    assert "has received no payments for inference yet" in printed_by("inference", LIVE_CLUSTER)


def test_inference__unknown_cluster__says_so(printed_by):
    assert "cluster 9 is not known" in printed_by("inference", 9, fails=True)


def test_use__an_alias__is_the_account_of_later_verbs(market, holder):
    """The holder has 300 shares, and the default account has none."""
    output = io.StringIO()
    verbs = InvestorConsole(market.record.directory, Console(file=output, width=200)).verbs()

    assert verbs["portfolio"]()["positions"] == []
    verbs["use"](HOLDERS_ALIAS)

    assert verbs["portfolio"]()["positions"][0]["units"] == 300 * SHARE
    assert f"You are {HOLDERS_ALIAS}, {holder.address}" in output.getvalue()


def test_use__unknown_alias__says_who_you_still_are(printed_by):
    assert printed_by("use", "TEST:1", fails=True).endswith("You are still TEST::0.\n")


@pytest.mark.parametrize(
    ("arguments", "fault"), [((), "needs a cluster"), ((1, 2, 3, 4), "takes fewer arguments")]
)
def test_verb__wrong_arguments__raises_one_line_with_the_example(printed_by, arguments, fault):
    with pytest.raises(TypeError) as raised:
        printed_by("uptime", *arguments)

    assert raised.value._render_traceback_() == [f"uptime() {fault}, as in uptime(1)"]


def test_claim__a_symbol__claims_from_that_cluster(market, holder):
    _advance_time(2 * DAY)
    console = InvestorConsole(market.record.directory, terminal_output(), HOLDERS_ALIAS)

    console.verbs()["claim"]("RACK1")

    assert market.system.stablecoin.balanceOf(holder) == 675 * USD - 1


def test_portfolio__watched_in_a_pipe__prints_once(printed_by, holder):
    assert printed_by("portfolio", holder, watch=True).count("Claimable") == 1


def test_help__nobody_trades__suggests_only_an_offer_to_sell(market):
    output = terminal_output()

    InvestorConsole(market.record.directory, output, HOLDERS_ALIAS).verbs()["help"]()

    trades = ["Trade", "offers('RACK1')", "sell('RACK1', 10, price=100)"]
    assert trades in table_rows(Text.from_ansi(output.file.getvalue()).plain)


def test_help__something_else__is_pythons(printed_by, capsys):
    printed_by("help", len)

    assert "Return the number of items" in capsys.readouterr().out


def test_verb__nothing_deployed__says_what_to_do(tmp_path):
    output = io.StringIO()
    console = Console(file=output, width=200, color_system=None)

    with pytest.raises(VerbFailed):
        InvestorConsole(tmp_path, console).verbs()["clusters"]()

    assert "not deployed on chain 31337" in output.getvalue()
    assert "`rackstream platform deploy" in " ".join(output.getvalue().split())


def test_verb__unexpected_exception__is_raised_with_its_traceback(printed_by, monkeypatch):
    def fail(*_: object) -> None:
        raise ZeroDivisionError

    monkeypatch.setattr(BlockReader, "by_id", fail)

    with pytest.raises(ZeroDivisionError):
        printed_by("clusters")
