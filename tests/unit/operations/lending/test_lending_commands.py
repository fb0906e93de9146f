"""A loan from its terms to the sale of the cluster, by the commands that people run."""

from __future__ import annotations

import io
import re
from collections.abc import Callable
from datetime import UTC, datetime
from importlib import import_module
from pathlib import Path

import click
import pytest
from ape import accounts, chain
from ape.api import AccountAPI
from ape.exceptions import ContractLogicError
from rich.console import Console

from rackstream.chain import roles
from rackstream.cli.console import loan_verbs
from rackstream.cli.console.investor_verbs import InvestorConsole
from rackstream.deployment.record import Record
from rackstream.domain.revenue.repayment_tables import level_payments
from rackstream.errors import ContractReverted, Incoherent, NotFound
from rackstream.features.loans.reader.loans import LoansReading
from rackstream.operations.lending.consents import NotReady
from rackstream.operations.lending.loans import LendingRefused
from rackstream.operations.lifecycle.retirement import ProceedsKind
from tests.support.borrowing import PRINCIPAL, RATE_BPS, BorrowingRaise, offer_and_borrow
from tests.support.oracle import ReporterGroup, let_name_reporters, reporter_keys
from tests.support.raising import DAY, HARD_CAP
from tests.support.scenario import USD, Scenario, travel_to

PERIODS = 12
DOCUMENT = b"\x05" * 32

Run = Callable[..., str]


@pytest.fixture(scope="module")
def borrowing(
    record: Record,
    deployer: AccountAPI,
    admin: AccountAPI,
    registrar: AccountAPI,
    kyc_provider: AccountAPI,
    issuer: AccountAPI,
    operator: AccountAPI,
    trustee: AccountAPI,
    transfer_agent: AccountAPI,
    oracle_admin: AccountAPI,
    keeper: AccountAPI,
    holder: AccountAPI,
    newcomer: AccountAPI,
    relayer: AccountAPI,
) -> BorrowingRaise:
    """A live cluster whose GPUs are accepted. `issuer` is its sponsor, `newcomer` the supplier."""
    system = record.system()
    life = Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)
    found = offer_and_borrow(life, issuer, newcomer, transfer_agent, relayer)
    let_name_reporters(system, oracle_admin, admin)
    keys = tuple(reporter_keys(4))
    system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    life.attest(holder)
    found.sell([holder], [HARD_CAP])
    found.accept(ReporterGroup(system.oracle, keys, keeper))
    return found


@pytest.fixture
def run(borrowing: BorrowingRaise, records: Path, capsys: pytest.CaptureFixture[str]) -> Run:
    """Runs a command for the cluster as an account; returns what it prints."""

    def run_as(account: AccountAPI, name: str, **options: object) -> str:
        command = import_module(f"rackstream.operations.commands.{name}").cli
        given = {one.name: False if one.is_flag else None for one in command.params}
        number = [one.address for one in accounts.test_accounts].index(account.address)
        given |= {"account": f"TEST::{number}", "deployments": records}
        given |= {"cluster_id": borrowing.raised.cluster_id, "yes": True, **options}
        wanted = {one.name for one in command.params if one.expose_value}
        capsys.readouterr()
        command.callback(**{name: one for name, one in given.items() if name in wanted})
        return capsys.readouterr().out

    return run_as


def _borrow(run: Run, borrowing: BorrowingRaise, **changes: object) -> str:
    """The sponsor proposes the terms; returns the call's id."""
    options = {
        "principal": PRINCIPAL,
        "rate_bps": RATE_BPS,
        "periods": PERIODS,
        "repayment": "level",
        "lend_until": int(chain.pending_timestamp) + 10 * DAY,
        "grace_days": 60,
        "payee": str(borrowing.raised.supplier.address),
        "agent": str(borrowing.lender.address),
    }
    said = run(borrowing.raised.sponsor, "borrow", **options | changes)
    return said.splitlines()[-1].split()[1].rstrip(":")


@pytest.fixture
def opened(run: Run, borrowing: BorrowingRaise) -> BorrowingRaise:
    call = _borrow(run, borrowing)
    run(borrowing.scenario.trustee, "consent", call_id=call)
    run(borrowing.lender, "act", call_id=call)
    return borrowing


def _lend(run: Run, opened: BorrowingRaise, amount: int = PRINCIPAL) -> str:
    opened.scenario.give_usd(opened.lender, amount)
    return run(opened.lender, "lend", amount=amount)


def test_borrow__sponsor_and_trustee_agree__the_loan_is_open(
    run: Run, borrowing: BorrowingRaise
) -> None:
    trustee = borrowing.scenario.trustee
    call = _borrow(run, borrowing)
    listed = run(trustee, "consent")
    assert "Borrow up to $100,000.00 at 12.00 % a year" in listed
    assert "waits for the trustee" in listed
    with pytest.raises(NotReady, match="waits for the trustee"):
        run(borrowing.lender, "act", call_id=call)

    assert "can be done now by anybody" in run(trustee, "consent", call_id=call)
    run(borrowing.lender, "act", call_id=call)

    terms = borrowing.facility.loan().terms
    assert (terms.principalUsd6, terms.rateBps) == (PRINCIPAL, RATE_BPS)
    assert terms.payee == borrowing.raised.supplier
    assert "nothing waits" in run(trustee, "consent")
    with pytest.raises(NotFound):
        run(borrowing.lender, "act", call_id=call)


def test_borrow__terms_beyond_what_buyers_were_promised__are_refused_with_the_limit(
    run: Run, borrowing: BorrowingRaise
) -> None:
    with pytest.raises(Incoherent, match=r"principal is \$100,000.000001, .*\$100,000.000000"):
        _borrow(run, borrowing, principal=PRINCIPAL + 1)
    with pytest.raises(Incoherent, match=r"interest is 12.01 %, .* 12.00 %"):
        _borrow(run, borrowing, rate_bps=RATE_BPS + 1)
    with pytest.raises(ContractReverted, match="Facility_InvalidPayee"):
        _borrow(run, borrowing, payee=str(borrowing.raised.offering.address))


def test_consent__an_office_objects__the_call_waits_for_it(
    run: Run, borrowing: BorrowingRaise, customer: AccountAPI
) -> None:
    trustee, sponsor = borrowing.scenario.trustee, borrowing.raised.sponsor
    said = run(trustee, "consent", sponsor=str(customer.address))
    assert f"Name {customer.address} as sponsor" in said
    call = said.splitlines()[-1].split()[1].rstrip(":")
    assert "waits for the sponsor" in run(sponsor, "consent", call_id=call, objects=True)
    run(sponsor, "consent", call_id=call)
    run(customer, "act", call_id=call)
    assert borrowing.raised.vehicle.sponsor() == customer


def test_consent__every_proposal__is_shown_in_words_and_carried_out(
    run: Run, borrowing: BorrowingRaise, customer: AccountAPI
) -> None:
    trustee, sponsor = borrowing.scenario.trustee, borrowing.raised.sponsor
    offering, cluster_id = borrowing.raised.offering, borrowing.raised.cluster_id
    who, later = str(customer.address), int(offering.termsOf(cluster_id).deliverBy) + DAY

    def agree(**proposal: object) -> str:
        said = run(trustee, "consent", **proposal)
        call = said.splitlines()[-1].split()[1].rstrip(":")
        run(sponsor, "consent", call_id=call)
        if "payee" in proposal:
            travel_to(int(chain.pending_timestamp) + 14 * DAY)
        run(customer, "act", call_id=call)
        return said

    said = agree(operator=who)
    assert f"Appoint {who} as operator" in said
    assert f"In addition to: {borrowing.scenario.operator.address}" in said
    assert f"Appoint {who} as transfer agent" in agree(transfer_agent=who)
    assert "Postpone the delivery" in agree(deliver_by=later)
    assert f"for the hardware to {who}" in agree(payee=who)

    authority = borrowing.scenario.system.authority
    for power in (roles.OPERATOR, roles.TRANSFER_AGENT):
        assert authority.hasRole(roles.over(power, cluster_id), customer)[0]
    assert offering.termsOf(cluster_id).deliverBy == later
    assert offering.termsOf(cluster_id).payee == who

    assert f"Dismiss {who} as operator" in agree(dismiss_operator=who)
    assert f"Dismiss {who} as transfer agent" in agree(dismiss_transfer_agent=who)
    for power in (roles.OPERATOR, roles.TRANSFER_AGENT):
        assert not authority.hasRole(roles.over(power, cluster_id), customer)[0]
    with pytest.raises(NotFound, match=f"{who} is not operator of cluster {cluster_id}"):
        run(trustee, "consent", dismiss_operator=who)


def test_consent__new_payee_while_a_loan_is_open__blocks_deposits_until_it_is_unblocked(
    run, opened, customer
):
    trustee, sponsor, lender = opened.scenario.trustee, opened.raised.sponsor, opened.lender

    said = run(trustee, "consent", payee=str(customer.address))

    assert "Block deposits to loan 1" in said
    block, change = re.findall(r"^call (0x\w+)", said, re.MULTILINE)
    run(sponsor, "consent", call_id=change)
    run(customer, "act", call_id=block)
    assert opened.facility.maxDeposit(lender) == 0
    with pytest.raises(LendingRefused, match="blocked deposits"):
        _lend(run, opened)

    (unblock,) = re.findall(r"call (0x\w+)", run(trustee, "consent", unblock_loan=1))
    run(sponsor, "consent", call_id=unblock)
    run(customer, "act", call_id=unblock)
    assert opened.facility.maxDeposit(lender) == PRINCIPAL


def test_consent__agreed_before__does_not_restart_the_notice(
    run: Run, borrowing: BorrowingRaise, customer: AccountAPI
) -> None:
    trustee, sponsor = borrowing.scenario.trustee, borrowing.raised.sponsor
    said = run(trustee, "consent", payee=str(customer.address))
    call = said.splitlines()[-1].split()[1].rstrip(":")
    ends = run(sponsor, "consent", call_id=call).splitlines()[-1].partition("waits until ")[2]
    travel_to(int(chain.pending_timestamp) + 3 * DAY)

    for office in (trustee, sponsor):
        again = run(office, "consent", call_id=call).splitlines()[-1]
        assert again == f"call {call}: nothing sent, agreed before; waits until {ends}"


def test_consent__a_call_that_cannot_be_decoded__is_quoted_beside_the_others(
    run: Run, borrowing: BorrowingRaise
) -> None:
    _borrow(run, borrowing)
    selector = bytes(borrowing.facility.open.encode_input((1, 1, 1, 1, *2 * [bytes(20)]), [0]))[:4]
    borrowing.consent(borrowing.facility, selector + b"\x01")

    listed = run(borrowing.scenario.trustee, "consent")

    assert "Borrow up to $100,000.00" in listed
    assert f"Data: 0x{selector.hex()}01" in listed


def test_lend__what_the_rules_refuse__is_refused_with_rule_and_limit(
    run: Run, borrowing: BorrowingRaise, customer: AccountAPI
) -> None:
    with pytest.raises(LendingRefused, match="the loan is not open"):
        run(borrowing.lender, "lend", amount=PRINCIPAL)
    call = _borrow(run, borrowing)
    run(borrowing.scenario.trustee, "consent", call_id=call)
    run(borrowing.lender, "act", call_id=call)

    with pytest.raises(
        LendingRefused, match=r"\$100,000.000001 is more .* \$100,000.000000: .*pri"
    ):
        run(borrowing.lender, "lend", amount=PRINCIPAL + 1)
    with pytest.raises(LendingRefused, match=r"\$9,999.999999 .* a tenth .* \$10,000.000000"):
        run(borrowing.lender, "lend", amount=PRINCIPAL // 10 - 1)
    with pytest.raises(LendingRefused, match=f"{customer.address} is not admitted"):
        run(customer, "lend", amount=PRINCIPAL)
    travel_to(int(chain.pending_timestamp) + DAY)
    with pytest.raises(LendingRefused, match=r"disputed or too old: .* the limit is 180"):
        run(borrowing.lender, "lend", amount=PRINCIPAL)


def test_lend__terms_in_words_first__the_supplier_has_the_money(
    run: Run, opened: BorrowingRaise
) -> None:
    coin, supplier = opened.scenario.system.stablecoin, opened.raised.supplier
    before = coin.balanceOf(supplier)

    said = _lend(run, opened)

    assert "up to $100,000.00 at 12.00 % interest a year; $0.00 is lent" in said
    assert f"repaid over {PERIODS} periods of 30 days" in said
    assert "largest payment if all is lent: $8,8" in said
    assert "already lent" not in said
    assert coin.balanceOf(supplier) - before == PRINCIPAL
    assert opened.facility.balanceOf(opened.lender) == PRINCIPAL


def test_lend__has_lent_before__says_how_much(run: Run, opened: BorrowingRaise) -> None:
    _lend(run, opened, PRINCIPAL // 4)

    said = _lend(run, opened, PRINCIPAL // 4)

    assert f"{opened.lender.address} has already lent $25,000.000000 to this loan" in said


def test_lend__total_repeated__lends_only_the_rest(run: Run, opened: BorrowingRaise) -> None:
    opened.scenario.give_usd(opened.lender, 2 * PRINCIPAL)

    for total in (PRINCIPAL // 4, PRINCIPAL):
        run(opened.lender, "lend", total=total)
        assert "nothing sent" in run(opened.lender, "lend", total=total)
        assert opened.facility.lentUsd6() == total


def test_lend__deposit_not_mined_yet__sends_nothing(run: Run, opened: BorrowingRaise) -> None:
    lender, facility, part = opened.lender, opened.facility, PRINCIPAL // 4
    opened.scenario.give_usd(lender, PRINCIPAL)
    opened.scenario.system.stablecoin.approve(facility, PRINCIPAL, sender=lender)
    data = "0x" + bytes(facility.deposit.encode_input(part, lender)).hex()
    request = chain.provider.make_request
    request("evm_setAutomine", [False])
    try:
        deposit = {"from": lender.address, "to": facility.address, "data": data}
        request("eth_sendTransaction", [deposit | {"gas": hex(10**6)}])
        with pytest.raises(click.ClickException, match="not mined yet"):
            run(lender, "lend", total=part)
    finally:
        request("evm_mine", [])
        request("evm_setAutomine", [True])

    assert "nothing sent" in run(lender, "lend", total=part)
    assert facility.lentUsd6() == part


@pytest.mark.parametrize("name", ["lend", "repay"])
def test_payment_options__both_neither_or_zero__are_refused(
    run: Run, customer: AccountAPI, name: str
) -> None:
    for options in ({}, {"amount": 1, "total": 1}, {"amount": 0}, {"total": 0}):
        with pytest.raises(click.UsageError):
            run(customer, name, **options)


def test_repay__a_part_then_more_than_the_debt__takes_what_is_owed_once(
    run: Run, opened: BorrowingRaise, customer: AccountAPI
) -> None:
    _lend(run, opened)
    coin, facility = opened.scenario.system.stablecoin, opened.facility
    opened.scenario.give_usd(customer, 2 * PRINCIPAL)
    travel_to(int(chain.pending_timestamp) + DAY)

    assert "$1,000.000000 repaid" in run(customer, "repay", total=1_000 * USD)
    assert "nothing sent" in run(customer, "repay", total=1_000 * USD)
    assert "are owed $0.000000" in run(customer, "repay", total=2 * PRINCIPAL)
    assert "nothing sent" in run(customer, "repay", total=2 * PRINCIPAL)

    assert coin.balanceOf(customer) == PRINCIPAL - facility.loan().interestUsd6
    assert coin.allowance(customer, facility) == 0


def test_repay__lending_is_open__takes_only_the_interest(
    run: Run, opened: BorrowingRaise, customer: AccountAPI
) -> None:
    _lend(run, opened, PRINCIPAL // 2)
    opened.scenario.give_usd(customer, PRINCIPAL)
    travel_to(int(chain.pending_timestamp) + DAY)

    said = run(customer, "repay", amount=PRINCIPAL)

    assert "only the interest can be repaid: $16.4" in said
    assert opened.facility.loan().principalUsd6 == PRINCIPAL // 2


def test_claim_loan__income_of_a_month__pays_the_first_instalment(
    run: Run, opened: BorrowingRaise, customer: AccountAPI
) -> None:
    _lend(run, opened)
    start = int(opened.facility.loan().startsAt)
    travel_to(start + 30 * DAY)
    opened.earn(customer, 90_000 * USD)
    assigned = int(opened.scenario.system.waterfall.tranches(opened.raised.cluster_id)[1][0])
    point = level_payments(RATE_BPS, PERIODS)[0]
    assert assigned > PRINCIPAL * (10_000 - point) // 10_000

    said = run(customer, "claim_loan", owner=str(opened.lender.address))

    # The division among vault shares keeps a fraction of a unit.
    paid = int(opened.scenario.system.stablecoin.balanceOf(opened.lender))
    assert assigned - 1 <= paid <= assigned
    assert f"{paid // USD:,}.{paid % USD:06d} paid to {opened.lender.address}" in said
    assert "nothing to claim" in run(customer, "claim_loan", owner=str(opened.lender.address))


def test_claim_loan__vehicle_replaced__still_pays_and_can_be_swept(
    run: Run, opened: BorrowingRaise, customer: AccountAPI, registrar: AccountAPI
) -> None:
    _lend(run, opened)
    travel_to(int(opened.facility.loan().startsAt) + 30 * DAY)
    opened.earn(customer, 90_000 * USD)
    system = opened.scenario.system
    arguments = opened.raised.cluster_id, opened.raised.vehicle, customer
    call = system.registry.replaceIssuer.encode_input(*arguments)
    system.authority.schedule(system.registry, call, 0, sender=registrar)
    notice = system.authority.hashOperation(registrar, system.registry, call)
    travel_to(int(system.authority.getSchedule(notice)))
    system.registry.replaceIssuer(*arguments, sender=registrar)

    said = run(opened.lender, "claim_loan")
    run(opened.scenario.trustee, "sweep_cash", is_on=True, document=DOCUMENT)

    assert f"paid to {opened.lender.address}" in said
    assert opened.facility.loan().isSwept


def test_sweep_cash__on_and_off__follows_the_trustee(run: Run, opened: BorrowingRaise) -> None:
    trustee = opened.scenario.trustee
    assert "repays the loan" in run(trustee, "sweep_cash", is_on=True, document=DOCUMENT)
    assert opened.facility.loan().isSwept
    run(trustee, "sweep_cash", is_on=False, document=DOCUMENT)
    assert not opened.facility.loan().isSwept


def test_wind_up__all_agree_and_notice_ends__the_price_is_divided_by_rank(
    run: Run, opened: BorrowingRaise, customer: AccountAPI
) -> None:
    _lend(run, opened)
    scenario, cluster_id = opened.scenario, opened.raised.cluster_id
    sale = {
        "price": 150_000 * USD,
        "payer": str(customer.address),
        "kind": ProceedsKind.SALE.name.lower(),
        "document": DOCUMENT,
    }
    # The interest of the notice is $460.27.
    with pytest.raises(Incoherent, match=r"price is \$100,460.000000, .* \$100,460.2.* 14 days"):
        run(scenario.trustee, "wind_up", **sale | {"price": 100_460 * USD})

    said = run(scenario.trustee, "wind_up", **sale)
    assert "Wind up the cluster with the sale of $150,000.00" in said
    assert "waits for the lenders' lead agent" in said
    call = said.splitlines()[-1].split()[1].rstrip(":")
    run(opened.lender, "consent", call_id=call)
    assert "when its notice ends" in run(opened.raised.sponsor, "consent", call_id=call)
    travel_to(int(chain.pending_timestamp) + 14 * DAY)
    with pytest.raises(NotReady, match="has not approved the price"):
        run(opened.lender, "act", call_id=call)

    scenario.give_usd(customer, 150_000 * USD)
    run(customer, "act", call_id=call)

    facility, system = opened.facility, scenario.system
    assert facility.debtUsd6() == 0
    repaid = int(facility.loan().repaidUsd6)
    assert repaid == PRINCIPAL + int(facility.loan().interestUsd6) - int(facility.loan().bookedUsd6)
    assert system.capital.proceeds(cluster_id).receivedUsd6 <= 150_000 * USD - repaid
    assert system.stablecoin.balanceOf(customer) == 0


def test_act__price_no_longer_repays_the_lenders__leaves_no_approval(
    run: Run, opened: BorrowingRaise, customer: AccountAPI
) -> None:
    _lend(run, opened)
    price = 100_500 * USD
    sale = {"price": price, "payer": str(customer.address), "kind": "sale", "document": DOCUMENT}
    said = run(opened.scenario.trustee, "wind_up", **sale)
    call = said.splitlines()[-1].split()[1].rstrip(":")
    for office in (opened.lender, opened.raised.sponsor):
        run(office, "consent", call_id=call)
    travel_to(int(chain.pending_timestamp) + 30 * DAY)
    opened.scenario.give_usd(customer, price)

    with pytest.raises(ContractLogicError):
        run(customer, "act", call_id=call)

    assert opened.scenario.system.stablecoin.allowance(customer, opened.raised.vehicle) == 0


def test_loans__one_cluster_cannot_be_read__shows_the_others(
    run: Run, opened: BorrowingRaise, records: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    _lend(run, opened)
    read = loan_verbs.read_loans

    def refuse_another(record: Record, cluster_id: int) -> LoansReading | None:
        if cluster_id != opened.raised.cluster_id:
            raise ContractReverted("Broken", {})
        return read(record, cluster_id)

    monkeypatch.setattr(loan_verbs, "read_loans", refuse_another)
    opened.scenario.register_cluster()
    output = io.StringIO()

    InvestorConsole(records, Console(file=output, width=160)).verbs()["loans"]()

    assert "cannot be read" in output.getvalue()
    assert "Senior <b>loan</b>" in output.getvalue()


def test_loans__an_hour_without_a_distribution__is_on_schedule(
    run: Run, opened: BorrowingRaise, records: Path
) -> None:
    _lend(run, opened)
    travel_to(int(chain.pending_timestamp) + 3_600)
    output = io.StringIO()

    InvestorConsole(records, Console(file=output, width=160)).verbs()["loans"]()

    assert "on schedule" in output.getvalue()


def test_loan__open_and_nothing_lent__console_shows_the_schedule(
    opened: BorrowingRaise, records: Path
) -> None:
    output = io.StringIO()

    InvestorConsole(records, Console(file=output, width=160)).verbs()["loan"](1)

    assert "Schedule of loan 1 if all is lent" in output.getvalue()
    assert "$8,8" in output.getvalue()


def test_loan__a_month_late__console_shows_coverage_schedule_and_delay(
    run: Run, opened: BorrowingRaise, records: Path
) -> None:
    _lend(run, opened)
    travel_to(int(opened.facility.loan().startsAt) + 30 * DAY + 60)
    output = io.StringIO()
    console = InvestorConsole(records, Console(file=output, width=160))

    console.verbs()["loans"]()
    console.verbs()["loan"](opened.raised.cluster_id)
    console.verbs()["loan"](99)

    shown = output.getvalue()
    assert "30 days behind" in shown
    assert "DSCR = income after running cost ÷ interest and principal that fell due" in shown
    assert "$0.00 ÷ $8,8" in shown
    first = datetime.fromtimestamp(int(opened.facility.loan().startsAt) + 30 * DAY, UTC)
    assert f"{first:%Y-%m-%d %H:%M} UTC" in shown
    assert "Senior <b>loan</b>" in shown
    assert "99" in shown.splitlines()[-1]
