"""Lending, repaying, claiming and watching a loan, by the commands that people run."""

import asyncio
import io
import re

import pytest
from ape import chain
from rich.console import Console

from rackstream.chain import signer
from rackstream.chain.client import ChainClient
from rackstream.console.investor_verbs import InvestorConsole
from rackstream.console.one_line_errors import VerbFailed
from rackstream.domain.errors import ContractReverted
from rackstream.domain.formatting import ceil_cent, dollars, price, utc
from rackstream.domain.revenue.repayment_tables import level_payments
from rackstream.finance.loans.reader import loans as loan_reader
from rackstream.kit.cli.run import Run
from tests.support.contracts.borrowing import LOAN_NAME, PRINCIPAL, RATE_BPS
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import USD, travel_to
from tests.support.contracts.system import unfix_issuer
from tests.support.features.owners import deployment, get  # noqa: F401
from tests.support.website.pages import dollars_after, text_of, visiting

pytestmark = pytest.mark.usefixtures("borrowing")


def pass_days(days):
    travel_to(int(chain.pending_timestamp) + days * DAY)


def test_book_value__loan_is_drawn__stays(opened, terminal, holder):
    """Only a few seconds of depreciation and interest pass."""

    def book_usd6():
        return int(terminal.json(f"portfolio view {holder}")["total"]["bookUsd6"])

    before = book_usd6()
    opened.scenario.give_usd(opened.lender, PRINCIPAL)
    terminal.ok("loan fund 1 --amount 100000", opened.lender)

    assert 0 <= before - book_usd6() < USD


def test_read_loans__lending_closes_with_a_part_lent__the_rest_lapses(opened, terminal, record):
    async def read(platform):
        return await loan_reader.read_loans(platform, 1, await platform.client.block())

    opened.scenario.give_usd(opened.lender, PRINCIPAL)
    terminal.ok("loan fund 1 --amount 25000", opened.lender)
    before = record.read(read)
    closes_at = before.loans[0].state.starts_at
    travel_to(closes_at + 1)
    after = record.read(read)

    assert (before.undrawn_usd6, before.lapsed) == (75_000 * USD, ())
    assert (after.undrawn_usd6, after.lapsed) == (0, ((closes_at, 75_000 * USD),))


def test_fund__loan_not_open__is_refused(terminal, relayer):
    assert "the loan is not open" in terminal.refused("loan fund 1 --amount 100000", relayer)


def test_fund__what_the_rules_refuse__is_refused_with_rule_and_limit(
    terminal, opened, relayer, customer
):
    """The loan is open for $100,000. `relayer` is an admitted lender without money."""
    for options, account, message in (
        ("100000.000001", relayer, r"\$100,000.000001 is more .* \$100,000.00: .*already funded"),
        ("9999.999999", relayer, r"\$9,999.999999 .* at least \$10,000.00, a tenth"),
        ("100000", customer, f"{customer} is not admitted"),
        ("100000", relayer, r"has \$0.00, and this needs \$100,000.00"),
        ("100000 --loan 2", relayer, "cluster 1 has 1 loan:"),
    ):
        assert re.search(message, terminal.refused(f"loan fund 1 --amount {options}", account))

    # Lending also needs metrics that are at most 180 minutes old.
    pass_days(1)
    refusal = terminal.refused("loan fund 1 --amount 100000", relayer)
    assert re.search(r"disputed or too old .* the limit is 180", refusal)


def test_fund__whole_loan__pays_the_supplier(terminal, opened):
    stablecoin = opened.scenario.system.stablecoin
    supplier = opened.raised.supplier
    before = stablecoin.balanceOf(supplier)
    opened.scenario.give_usd(opened.lender, PRINCIPAL)

    result = terminal.run("loan fund 1 --amount 100000", opened.lender)

    assert "already lent" not in result.stdout
    assert stablecoin.balanceOf(supplier) - before == PRINCIPAL
    assert opened.facility.balanceOf(opened.lender) == PRINCIPAL
    assert "acts for the lenders, and is owed $100,000.0" in terminal.ok("loan view 1")


def test_fund__total_repeated__lends_only_the_rest(terminal, opened):
    opened.scenario.give_usd(opened.lender, 2 * PRINCIPAL)

    for total in (25_000, 100_000):
        output = terminal.run(f"loan fund 1 --total {total}", opened.lender).stdout
        assert "nothing sent" in terminal.ok(f"loan fund 1 --total {total}", opened.lender)
        assert opened.facility.lentUsd6() == total * USD

    assert f"{opened.lender} has already lent $25,000.00 to this loan" in output


def test_fund__amount_repeated__needs_again(terminal, opened):
    opened.scenario.give_usd(opened.lender, PRINCIPAL)
    line = "loan fund 1 --amount 25000"
    terminal.ok(line, opened.lender)

    assert "already lent $25,000.00 to this loan, on" in terminal.refused(line, opened.lender)
    assert opened.facility.lentUsd6() == 25_000 * USD
    terminal.ok(f"{line} --again", opened.lender)
    assert opened.facility.lentUsd6() == 50_000 * USD


def test_lend_page__amount_repeated__names_it_among_the_risks(terminal, opened, get):  # noqa: F811
    opened.scenario.give_usd(opened.lender, PRINCIPAL)
    terminal.ok("loan fund 1 --amount 25000", opened.lender)

    path = f"/portfolio/{opened.lender}/lend?clusters=1&dollars="
    same, other = (str(page.json()["risks"]) for page in get(f"{path}25000", f"{path}26000"))

    assert "already lent $25,000.00 to this loan, on" in same
    assert "already lent" not in other


def test_repay__same_amount_a_week_later__is_a_new_payment(terminal, lent, customer):
    lent.scenario.give_usd(customer, 2_000 * USD)
    line = "loan repay 1 --amount 1000"
    terminal.ok(line, customer)
    pass_days(4)
    assert "Add --again" in terminal.refused(line, customer)
    pass_days(3)

    assert "$1,000.00 repaid" in terminal.ok(line, customer)


def test_fund__deposit_not_mined_yet__sends_nothing(terminal, opened, monkeypatch):
    lender = opened.lender
    facility = opened.facility
    part = 25_000 * USD
    opened.scenario.give_usd(lender, PRINCIPAL)
    opened.scenario.system.stablecoin.approve(facility, PRINCIPAL, sender=lender)
    data = "0x" + bytes(facility.deposit.encode_input(part, lender)).hex()
    monkeypatch.setattr(signer, "MINING_SECONDS", -1)
    request = chain.provider.make_request

    # The lender's deposit of $25,000 stays pending while mining is off.
    request("evm_setAutomine", [False])
    try:
        deposit = {"from": lender.address, "to": facility.address, "data": data}
        request("eth_sendTransaction", [deposit | {"gas": hex(10**6)}])
        assert "1 pending transaction" in terminal.refused("loan fund 1 --total 25000", lender)
    finally:
        request("evm_mine", [])
        request("evm_setAutomine", [True])

    # Once it is mined, the total is already reached.
    assert "nothing sent" in terminal.ok("loan fund 1 --total 25000", lender)
    assert facility.lentUsd6() == part


@pytest.mark.parametrize("name", ["loan fund", "loan repay", "offering return-funds"])
def test_payment_options__both_neither_or_zero__are_refused(terminal, name):
    for options in ("", "--amount 1 --total 1", "--amount 0", "--total 0"):
        assert terminal.run(f"{name} 1 {options}").exit_code == 2


def test_repay__a_part_then_more_than_the_debt__takes_what_is_owed_once(terminal, lent, customer):
    stablecoin = lent.scenario.system.stablecoin
    facility = lent.facility
    lent.scenario.give_usd(customer, 2 * PRINCIPAL)
    pass_days(1)

    output = terminal.run("loan repay 1 --total 1000", customer).stdout
    assert "$1,000.00 repaid" in output
    assert "nothing sent" in terminal.ok("loan repay 1 --total 1000", customer)
    assert terminal.json("loan repay 1 --total 200000", customer)["debtUsd6"] == "0"
    assert "nothing sent" in terminal.ok("loan repay 1 --total 200000", customer)

    assert stablecoin.balanceOf(customer) == PRINCIPAL - facility.loan().interestUsd6
    assert stablecoin.allowance(customer, facility) == 0


def test_repay__lending_is_open__takes_only_the_interest(terminal, opened, customer):
    """A day's interest on $50,000 at 12 % is $16.44."""
    for account in (opened.lender, customer):
        opened.scenario.give_usd(account, PRINCIPAL)
    terminal.ok("loan fund 1 --amount 50000", opened.lender)
    pass_days(1)

    result = terminal.run("loan repay 1 --amount 100000", customer)

    assert "only the interest can be repaid: $16.4" in result.stderr
    assert "$16.4" in result.stdout
    assert opened.facility.loan().principalUsd6 == PRINCIPAL // 2


def test_claim__income_of_a_month__pays_the_first_instalment(terminal, lent, customer):
    travel_to(lent.facility.loan().startsAt + 30 * DAY)
    lent.earn(customer, 90_000 * USD)
    _, (assigned_to_loan,), _ = lent.scenario.system.waterfall.tranches(1)
    still_owed_bps = level_payments(RATE_BPS, periods=12)[0]
    assert assigned_to_loan > PRINCIPAL * (10_000 - still_owed_bps) // 10_000
    line = f"loan claim 1 --owner {lent.lender}"

    result = terminal.run(line, customer)

    # The division among vault shares keeps a fraction of a unit.
    paid = lent.scenario.system.stablecoin.balanceOf(lent.lender)
    assert assigned_to_loan - 1 <= paid <= assigned_to_loan
    assert f"Pay out {price(paid)} " in result.stderr
    assert f"{price(paid)} paid to {lent.lender}" in result.stdout
    assert "nothing to claim" in terminal.ok(line, customer)


@pytest.mark.parametrize("line", ["loan claim 1", "income claim"])
@pytest.mark.parametrize(
    ("owner", "method"),
    [(Run, "send"), (Run, "require_current"), (ChainClient, "send_raw")],
    ids=["planned", "confirmed", "signed"],
)
def test_claim__keeper_books_first__still_pays(
    terminal, lent, customer, keeper, monkeypatch, line, owner, method
):
    """A keeper books the loan's income just before the command calls `method`."""
    travel_to(lent.facility.loan().startsAt + 30 * DAY)
    lent.earn(customer, 90_000 * USD)
    _, (assigned_to_loan,), _ = lent.scenario.system.waterfall.tranches(1)
    proceed = getattr(owner, method)

    async def book_first(*arguments):
        monkeypatch.setattr(owner, method, proceed)
        lent.facility.book(sender=keeper)
        return await proceed(*arguments)

    monkeypatch.setattr(owner, method, book_first)

    result = terminal.run(f"{line} --owner {lent.lender}", customer)

    assert result.exit_code == 0, result.stderr
    assert re.search("Skipped: Divide .* booked already", result.stderr)
    assert (
        assigned_to_loan - 1
        <= lent.scenario.system.stablecoin.balanceOf(lent.lender)
        <= assigned_to_loan
    )


def test_claim__safe_batch__warns_only_if_a_keeper_could_break_it(terminal, lent, keeper, tmp_path):
    """The batch books the income and then claims it, so it fails if a keeper books first. Once the
    income is booked, the batch only claims."""
    travel_to(lent.facility.loan().startsAt + 30 * DAY)
    lent.earn(keeper, 90_000 * USD)
    line = f"loan claim 1 --from {lent.lender} --safe-batch {tmp_path}"

    assert "The batch fails if" in terminal.run(f"{line}/both.json").stderr
    lent.facility.book(sender=keeper)
    single = terminal.run(f"{line}/single.json")
    assert single.exit_code == 0
    assert "keeper" not in single.stderr


def test_claim__somebody_else_claims_first__succeeds(terminal, lent, customer):
    travel_to(lent.facility.loan().startsAt + 30 * DAY)
    lent.earn(customer, 90_000 * USD)
    line = f"loan claim 1 --owner {lent.lender}"

    assert "nothing to claim" in terminal.run_behind_keeper(line, customer).stdout


def replace_vehicle(lent, new_issuer, registrar):
    system = lent.scenario.system
    unfix_issuer(system, 1)
    arguments = 1, lent.raised.vehicle, new_issuer
    call = system.registry.replaceIssuer.encode_input(*arguments)
    system.authority.schedule(system.registry, call, 0, sender=registrar)
    notice = system.authority.hashOperation(registrar, system.registry, call)
    travel_to(int(system.authority.getSchedule(notice)))
    system.registry.replaceIssuer(*arguments, sender=registrar)


def test_claim__vehicle_replaced__still_pays_and_can_be_swept(
    terminal, lent, customer, registrar, trustee
):
    travel_to(lent.facility.loan().startsAt + 30 * DAY)
    lent.earn(customer, 90_000 * USD)
    replace_vehicle(lent, new_issuer=customer, registrar=registrar)

    output = terminal.run("loan claim 1", lent.lender).stdout
    terminal.run("loan cash-sweep start 1 --document covenant", trustee)

    assert f"paid to {lent.lender}" in output
    assert lent.facility.loan().isSwept
    terminal.run("loan cash-sweep stop 1 --document covenant", trustee)
    assert not lent.facility.loan().isSwept


def test_cash_sweep__start_and_stop__follows_the_trustee(terminal, opened, trustee, issuer):
    assert "trustee" in terminal.refused("loan cash-sweep start 1 --document a", issuer)
    assert "repays the loan" in terminal.ok("loan cash-sweep start 1 --document a", trustee)
    assert opened.facility.loan().isSwept
    terminal.ok("loan cash-sweep stop 1 --document b", trustee)
    assert not opened.facility.loan().isSwept


def test_list__one_cluster_cannot_be_read__shows_the_others(terminal, lent, monkeypatch):
    read = loan_reader.read_loans

    async def refuse_another(platform, cluster_id, block):
        if cluster_id != 1:
            raise ContractReverted("Broken", {})
        return await read(platform, cluster_id, block)

    monkeypatch.setattr(loan_reader, "read_loans", refuse_another)
    lent.scenario.register_cluster()

    shown = terminal.ok("loan list")
    document = terminal.json("loan list")

    assert "cannot be read" in shown
    assert LOAN_NAME in shown
    assert [(loan["clusterId"], loan["rank"]) for loan in document["loans"]] == [(1, 1)]
    assert [failure["clusterId"] for failure in document["unreadable"]] == [2]


def test_list__an_hour_without_a_distribution__is_on_schedule(terminal, lent):
    travel_to(int(chain.pending_timestamp) + 3_600)

    assert "on schedule" in terminal.ok("loan list")


def test_view__open_and_nothing_lent__shows_the_schedule(terminal, opened):
    """Twelve level payments on $100,000 at 12 % are just under $8,900 each."""
    shown = terminal.ok("loan view 1")

    assert "Schedule of loan 1 if all is lent" in shown
    assert "$8,8" in shown
    assert terminal.json("loan view 1")["loans"][0]["lendableUsd6"] == str(PRINCIPAL)


def test_console__a_month_unpaid__shows_coverage_schedule_and_wait(lent, records):
    """The first payment, of just under $8,900, accrues throughout its 30 days. No income has come,
    so the loan is a whole period behind when it ends."""
    first_due = lent.facility.loan().startsAt + 30 * DAY
    travel_to(first_due + 60)
    output = io.StringIO()
    verbs = InvestorConsole(records, Console(file=output, width=160)).verbs()

    verbs["loans"]()
    verbs["loan"](1)
    with pytest.raises(VerbFailed):
        verbs["loan"](99)

    shown = output.getvalue()
    assert "awaits income" in shown
    assert "DSCR = income after running cost ÷ interest and principal that fell due" in shown
    assert "$0.00 ÷ $8,8" in shown
    assert utc(first_due) in shown
    assert LOAN_NAME in shown

    # The last line refuses the unknown cluster.
    assert "99" in shown.splitlines()[-1]


@pytest.mark.parametrize(("paydays", "state"), [(1, "awaits income"), (7, "37 days behind")])
def test_list__payments_that_never_clear_the_arrears__are_late_only_if_frequent(
    terminal, lent, customer, paydays, state
):
    """A first customer's invoice need not cover the month, but a week of daily income must."""
    travel_to(lent.facility.loan().startsAt + 30 * DAY)
    for _ in range(paydays):
        lent.earn(customer, 100 * USD)
        pass_days(1)

    assert state in terminal.ok("loan list")


async def test_view__in_arrears__page_rest_and_command_agree(lent, record, terminal):
    travel_to(int(chain.pending_timestamp) + 45 * DAY)
    chain.mine()
    async with visiting(record.deployment) as site:
        rest = (await site.get("/v1/clusters/1/loans")).json()
        page = text_of((await site.get("/cluster/1/loans")).text)
    table = text_of(await asyncio.to_thread(terminal.ok, "loan view 1"))

    ltv = f"{rest['loanToValueBps'] / 100:.2f}"
    assert f"(LTV) {ltv}%" in page
    assert f"{ltv}%" in table
    scheduled = dollars_after("the scheduled payment of", page)
    arrears = dollars_after("plus", page)
    second_payment = rest["loans"][0]["schedule"][1]
    assert scheduled == ceil_cent(int(second_payment["amountUsd6"]))
    assert dollars(scheduled) in table
    assert f"{dollars(scheduled + arrears)} is still to be paid" in page


def test_refinance__offering_did_not_allow_it__is_refused(terminal, lent, issuer):
    line = "loan refinance 1 --rate-bps 600 --periods 24 --lend-until 2099-01-01"

    assert "did not set `refinanceable = true`" in terminal.refused(line, issuer)


def test_propose__first_invoice_comes_after_the_grace__names_the_cash_that_avoids_a_default(
    terminal, borrowing, issuer, customer, request
):
    until = utc(chain.pending_timestamp + 10 * DAY)[:10]
    line = f"loan propose 1 --principal 100000 --rate-bps 1200 --periods 12 --lend-until {until}"
    review = " ".join(terminal.json(f"{line} --beyond-income --dry-run", issuer)["terms"])
    advance = re.search(r"after day 60 needs cash in advance.*? about \$([\d,.]+\d)", review)[1]
    request.getfixturevalue("lent")
    borrowing.scenario.give_usd(customer, PRINCIPAL)

    terminal.ok(f"loan repay 1 --amount {advance.replace(',', '')}", customer)
    pass_days(89)

    assert not borrowing.facility.isInDefault()
