"""Money enters an offering's escrow, and leaves it to the supplier or back to the investors."""

import asyncio
import io

import pytest
from ape import chain
from rich.console import Console

from rackstream.console.investor_verbs import InvestorConsole
from rackstream.console.one_line_errors import VerbFailed
from rackstream.domain.formatting import utc
from rackstream.finance.offerings import plans
from rackstream.kit import multicall
from rackstream.own.clusters import plans as cluster_plans
from rackstream.own.clusters import spec_changes
from rackstream.own.clusters.reader.registry import late_test_warning
from tests.support.contracts.enforcement import recover_wallet
from tests.support.contracts.oracle import Figures, ReporterGroup, let_name_reporters, reporter_keys
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import EPOCH_SECONDS, USD, travel_to, travel_to_epoch
from tests.support.website.pages import text_of, visiting

pytestmark = pytest.mark.usefixtures("offered")

CERTIFICATE = b"\x33" * 32
ALL_SHARES = 2**64 - 1
"""A freeze of all shares and their income."""


@pytest.fixture(scope="module")
def subscribe(scenario, record, offered, holder, other_holder):
    scenario.attest(holder, other_holder)

    def pay(investor, shares):
        scenario.give_usd(investor, shares * 100 * USD)
        record.send(investor, plans.subscribe, offered, shares)

    return pay


@pytest.fixture(scope="module")
def sale(cluster):
    return cluster.offering.sale


@pytest.fixture
def sold(subscribe, record, sale, holder, keeper):
    subscribe(holder, shares=900)
    travel_to(sale.closes_at)
    record.send(keeper, plans.allot, 1)


def register_gpus(record, trustee):
    """Returns the epoch from which the serial numbers are in force."""
    change = record.read(lambda on: spec_changes.prepare(on, 1, {"gpuSetRoot": b"\x11" * 32}))
    record.send(trustee, cluster_plans.schedule_spec, change)
    return change.from_epoch


def name_reporter(system, oracle_admin, admin, keeper):
    let_name_reporters(system, oracle_admin, admin)
    keys = tuple(reporter_keys(1))
    system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    return ReporterGroup(system.oracle, keys, keeper)


def measure(group, hours):
    for figures in hours:
        epoch = int(group.oracle.nextEpoch(1))
        end = (epoch + 1) * EPOCH_SECONDS
        group.post_at(max(int(chain.pending_timestamp), end), group.report(epoch, figures))


def test_subscribe__a_rule_refuses__names_the_rule_and_what_would_pass(
    subscribe, scenario, terminal, holder, customer, newcomer
):
    """An investor may hold 10 to 900 shares at $100. Country 408 is excluded."""
    scenario.attest(customer, country=408)

    for investor, shares, words in (
        (newcomer, 10, "is not admitted as an investor"),
        (holder, 9, "must hold at least 10. Subscribe to 10 or more in total"),
        (holder, 901, "at most 900 across all wallets. Subscribe to at most 900 in total"),
        (customer, 10, "North Korea (408), which this offering excludes"),
        (holder, 1_501, "Subscribe to at most 900 in total"),
        (holder, 10, "10 shares would cost $1,000.00, but this address has only $0.00"),
    ):
        assert words in terminal.refused(f"offering subscribe 1 --shares {shares}", investor)


def test_subscribe__repeated__pays_again_only_if_told_to(subscribe, scenario, terminal, holder):
    """The first subscription shows the terms, and a second needs a flag. A share costs $100."""
    scenario.give_usd(holder, 6_000 * USD)
    line = "offering subscribe 1 --shares"

    first = terminal.run(f"{line} 20", holder)

    assert f"$2,000.00 paid for 20 shares, reserved for {holder.address}" in first.stdout
    terms, _ = first.stderr.split("Sign?")
    assert "Retail investors cannot sell or transfer before 2031-01-01" in terms

    # `--again` pays for another 20 shares.
    assert "already subscribed to 20 shares" in terminal.refused(f"{line} 20 --yes", holder)
    assert terminal.json(f"{line} 20 --again", holder)["paidUsd6"] == str(2_000 * USD)

    # `--in-all` only tops the subscription up to that number.
    for shares in (50, 50, 20):
        terminal.ok(f"{line} {shares} --in-all", holder)
        assert scenario.system.offering.subscriptionOf(1, holder).shares == 50


def test_unsubscribe__until_two_days_before_the_end__pays_everything_back(
    subscribe, record, terminal, sale, holder
):
    """A share costs $100."""
    subscribe(holder, shares=20)

    output = terminal.run("offering unsubscribe 1 --yes", holder).stdout

    assert output == "subscription to 20 shares cancelled, $2,000.00 paid back\n"
    assert record.system().stablecoin.balanceOf(holder) == 2_000 * USD
    refusal = terminal.refused("offering unsubscribe 1", holder)
    assert f"{holder.address} has no subscription" in refusal
    subscribe(holder, shares=20)
    travel_to(sale.closes_at - 2 * DAY)
    assert "could be withdrawn only until" in terminal.refused("offering unsubscribe 1", holder)


def test_cancel__by_the_sponsor__refunds_everybody(subscribe, terminal, holder, issuer, keeper):
    """A share costs $100."""
    subscribe(holder, shares=20)
    assert "Only the sponsor or the trustee" in terminal.refused("offering cancel 1", keeper)

    assert "is cancelled" in terminal.run("offering cancel 1", issuer).stdout

    output = terminal.run("offering refund 1 --all --yes", keeper).stdout
    assert output == f"$2,000.00 paid to {holder.address}\n"
    refusal = terminal.refused("offering cancel 1", issuer)
    assert "failed; subscribers get back what is in escrow" in refusal


def test_pages__the_refund_is_paid__promise_none_and_count_nothing_as_invested(
    subscribe, record, terminal, holder, issuer, keeper
):
    async def get(*paths):
        async with visiting(record.deployment) as site:
            return [await site.get(path) for path in paths]

    def pages():
        answers = asyncio.run(get("/", "/offerings", "/cluster/1/offering", f"/portfolio/{holder}"))
        return [text_of(answer.text) for answer in answers]

    subscribe(holder, shares=20)
    terminal.ok("offering cancel 1", issuer)
    before = pages()

    terminal.ok("offering refund 1 --all", keeper)

    after = pages()
    held = terminal.json("portfolio view", holder)
    (row,) = terminal.json("cluster returns 1")["rows"]
    assert all("Subscribers can still claim $2,000.00." in page for page in before)
    assert all("$2,000.00 was refunded." in page and "still claim" not in page for page in after)
    assert held["positions"] == []
    assert held["total"]["investedUsd6"] == row["investedUsd6"] == row["receivedUsd6"] == "0"


@pytest.mark.parametrize("single_calls", [2, 0], ids=["one by one", "in a batch"])
def test_refund__offering_failed__repays_all_but_a_frozen_investor_must_wait(
    subscribe,
    record,
    terminal,
    sale,
    holder,
    other_holder,
    keeper,
    accounts,
    monkeypatch,
    single_calls,
):
    """749 shares at $100 are one short of the soft cap."""
    monkeypatch.setattr(multicall, "MAX_SINGLE_CALLS", single_calls)
    subscribe(holder, shares=700)
    subscribe(other_holder, shares=49)
    one_investor = f"offering refund 1 --investor {holder.address}"
    assert "nothing to refund" in terminal.refused(one_investor, keeper)
    travel_to(sale.closes_at)
    enforcement = record.system().enforcement
    transfer_agent = accounts[6]
    enforcement.freeze(1, holder, ALL_SHARES, b"\1" * 32, sender=transfer_agent)

    result = terminal.run("offering refund 1 --all --yes", keeper)

    assert result.exit_code == 1
    assert f"{holder.address} is frozen by a legal order" in result.stderr
    assert f"$4,900.00 paid to {other_holder.address}" in result.stdout
    enforcement.unfreeze(1, holder, 0, sender=transfer_agent)
    assert terminal.json(one_investor, keeper)["refunds"] == [
        {"investor": holder.address, "payee": holder.address, "amountUsd6": str(70_000 * USD)}
    ]
    assert "nobody is owed money" in terminal.ok("offering refund 1 --all", keeper)
    assert terminal.json("offering view 1")["escrowUsd6"] == "0"
    assert "failed; subscribers get back what is in escrow" in terminal.refused("offering allot 1")


def test_refund__the_subscriber_was_recovered__pays_its_new_wallet(
    subscribe, terminal, scenario, sale, holder, customer, accounts
):
    subscribe(holder, shares=20)
    travel_to(sale.closes_at)
    recover_wallet(scenario, holder, customer, agent=accounts[6])

    assert f"$2,000.00 paid to {customer.address}" in terminal.ok("offering refund 1", customer)


def test_refund__an_investor_is_a_contract__warns(subscribe, terminal, sale, holder):
    subscribe(holder, shares=100)
    travel_to(sale.closes_at)
    chain.provider.make_request("anvil_setCode", [holder.address, "0x5f5ffd"])

    terms = terminal.json("offering refund 1 --all")["terms"]

    assert terms[-1].startswith(f"Warning: {holder.address} is a contract")


def test_refund__everybody_and_one_investor__is_a_usage_error(terminal, holder):
    result = terminal.run(f"offering refund 1 --all --investor {holder.address}")

    assert result.exit_code == 2
    assert "--all and --investor cannot be used together" in result.stderr


def test_allot__investor_lost_the_admission__is_skipped_and_refunded(
    subscribe, record, terminal, sale, holder, other_holder, compliance
):
    """A share costs $100. Unallotted shares are refunded after seven days."""
    subscribe(holder, shares=900)
    subscribe(other_holder, shares=100)
    assert "not possible until subscriptions close" in terminal.refused("offering allot 1")
    travel_to(sale.closes_at)
    record.system().identity.revokeWallet(other_holder, sender=compliance)

    allotment = terminal.json("offering allot 1")

    assert allotment["issued"] == [{"investor": holder.address, "shares": 900}]
    assert [refused["investor"] for refused in allotment["refused"]] == [other_holder.address]
    output = terminal.run("offering allot 1").stdout
    assert f"refused: {other_holder.address} is not admitted" in output
    travel_to(sale.closes_at + 7 * DAY)
    assert "$10,000.00 paid to" in terminal.ok("offering refund 1", other_holder)


def test_pay_supplier__sold_installed_and_tested__pays_half_and_half(
    sold, record, terminal, sale, admin, oracle_admin, trustee, keeper
):
    """Investors paid $90,000. Half is due on order, and half once the GPUs pass a two-hour test."""
    system = record.system()
    pay = "offering pay-supplier 1"
    go_live = "cluster go-live 1 --certificate note"

    output = terminal.run("offering pay-supplier 1 --yes").stdout

    assert output == f"accepted: 0 of 8 GPUs\n$45,000.00 paid to {sale.payee}\n"
    assert "Nothing is due to the supplier" in terminal.refused(pay)

    # The cluster goes live once its GPUs are registered. A repetition sends nothing.
    assert "serial numbers are not registered" in terminal.refused(go_live, trustee)
    travel_to_epoch(register_gpus(record, trustee))
    assert record.send(trustee, cluster_plans.go_live, 1, CERTIFICATE)
    assert not record.send(trustee, cluster_plans.go_live, 1, CERTIFICATE)
    assert record.read(lambda platform: late_test_warning(platform, 1)) is None

    # The GPUs are down for both hours. At first the command waits, and a day later the test fails.
    group = name_reporter(system, oracle_admin, admin, keeper)
    measure(group, hours=[Figures(1, available=0, busy=0, billable=0)] * 2)
    waiting = terminal.json(pay)
    assert waiting["paidUsd6"] == "0"
    assert waiting["steps"] == []
    assert "would fail now" in waiting["messages"][0]
    travel_to(int(chain.pending_timestamp) + DAY)
    failed = terminal.json(pay)
    assert failed["paidUsd6"] == "0"
    assert failed["hasPassed"] is False
    assert "available 0.00 % of the time, and 95.00 % is required" in " ".join(failed["messages"])

    # Two healthy hours pass the test, which releases the second half.
    measure(group, hours=[Figures(1)] * 2)

    last = terminal.json(pay)
    assert last["paidUsd6"] == str(45_000 * USD)
    assert last["hasPassed"] is True
    assert last["acceptedGpus"] == 8
    assert system.stablecoin.balanceOf(sale.payee) == 90_000 * USD
    assert system.offering.totalsOf(1).escrowUsd6 == 0


def test_refund__keeper_is_first__succeeds(subscribe, record, terminal, sale, holder, other_holder):
    """749 shares are one short of the soft cap."""
    subscribe(holder, shares=700)
    subscribe(other_holder, shares=49)
    travel_to(sale.closes_at)

    terminal.run_behind_keeper("offering refund 1", holder)
    terminal.run_behind_keeper("offering refund 1 --all")

    assert record.system().offering.totalsOf(1).escrowUsd6 == 0


def test_allot_and_pay_supplier__keeper_is_first__succeed(
    subscribe, record, terminal, sale, holder, admin, oracle_admin, trustee, keeper
):
    """The supplier gets the price of 900 shares at $100."""
    system = record.system()
    subscribe(holder, shares=900)
    travel_to(sale.closes_at)

    assert "are issued" in terminal.run_behind_keeper("offering allot 1").stdout
    assert "$0.00 paid to" in terminal.run_behind_keeper("offering pay-supplier 1").stdout
    travel_to_epoch(register_gpus(record, trustee))
    record.send(trustee, cluster_plans.go_live, 1, CERTIFICATE)
    measure(name_reporter(system, oracle_admin, admin, keeper), hours=[Figures(1)] * 2)
    assert "accepted: 8 of 8" in terminal.run_behind_keeper("offering pay-supplier 1").stdout

    assert system.stablecoin.balanceOf(sale.payee) == 90_000 * USD


def test_return_funds__repeated__reaches_the_investor_once(
    sold, record, terminal, sale, holder, accounts
):
    """Investors paid $90,000. The supplier gets half on order, and never delivers."""
    supplier = accounts[sale.payee]
    line = "offering return-funds 1"
    record.send(supplier, plans.pay_supplier, 1)
    assert "the supplier has only $45,000.00" in terminal.refused(
        f"{line} --amount 45001", supplier
    )

    output = terminal.run("offering return-funds 1 --total 500", supplier).stdout

    assert "$500.00 given back; the supplier keeps $44,500.00" in output
    assert "nothing sent" in terminal.ok(f"{line} --total 500", supplier)
    travel_to(sale.deliver_by)
    assert record.system().offering.refundableUsd6(1, holder) == (45_000 + 500) * USD


@pytest.mark.parametrize("options", ["", "--amount 1 --total 1", "--amount 0", "--total 0"])
def test_return_funds__no_amount_two_or_zero__is_a_usage_error(terminal, sale, accounts, options):
    result = terminal.run(f"offering return-funds 1 {options}", accounts[sale.payee])

    assert result.exit_code == 2


def test_late_test_warning__live_in_the_last_hours__has_30_more_days(sold, record, sale, trustee):
    register_gpus(record, trustee)
    travel_to(sale.deliver_by - 2 * EPOCH_SECONDS)
    record.send(trustee, cluster_plans.go_live, 1, CERTIFICATE)

    assert record.read(lambda platform: late_test_warning(platform, 1)) is None


def test_borrow__before_acceptance__is_possible_for_the_supplier_only(
    terminal, sale, issuer, keeper
):
    line = (
        "loan propose 1 --loan 1 --principal 1000 --rate-bps 100 --periods 36 --outside-agent"
        f" --lend-until {utc(sale.deliver_by)[:10]} --agent {keeper.address} --payee"
    )

    assert "cannot be paid to" in terminal.refused(f"{line} {keeper.address}", issuer)
    assert "waits for the trustee" in terminal.ok(f"{line} {sale.payee}", issuer)


def test_request__other_supplier_before_going_live__is_recorded(terminal, sale, trustee, keeper):
    output = terminal.run(f"consent request 1 --payee {keeper}", trustee)
    assert f"for the hardware to {keeper}" in output.stderr
    assert len(terminal.json("consent list 1")["waitingCalls"]) == 1


def test_view__cluster_of_an_issuer__has_no_vehicle(scenario, terminal):
    cluster_id = scenario.register_cluster()

    assert "issues the shares itself" in terminal.refused(f"offering view {cluster_id}")


def test_list__subscribed__shows_progress_and_money(subscribe, terminal, records, holder):
    """Command and console show a subscription at $100 a share. The console also gives the terms of
    the offering, and refuses an unknown cluster."""
    subscribe(holder, shares=20)
    output = io.StringIO()
    verbs = InvestorConsole(records, Console(width=600, file=output)).verbs()

    verbs["offerings"]()
    verbs["offering"](1)
    with pytest.raises(VerbFailed):
        verbs["offering"](99)

    (listed,) = terminal.json("offering list")["offerings"]
    assert listed["clusterId"] == 1
    assert listed["isOpen"] is True
    assert listed["subscribedShares"] == 20
    for words in (
        "can raise it to $0.10 per kWh",
        "Loan 2: at most $50,000.00 at up to 0.00%",
        "open for subscriptions",
        "20 by 1 investor",
        "$2,000.00",
        "cluster 99 is not known",
    ):
        assert words in output.getvalue()
