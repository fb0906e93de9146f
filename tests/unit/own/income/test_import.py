"""`rackstream income import`: each line is paid once."""

from concurrent.futures import ThreadPoolExecutor
from math import ceil
from typing import NamedTuple
from unittest.mock import AsyncMock, Mock, patch

import pytest
from ape import chain

from rackstream.chain import signer
from rackstream.chain.client import ChainClient
from rackstream.chain.signer import AccountSigner, NotMined
from rackstream.chain.views import IncomeKind
from rackstream.domain.errors import NodeRefused
from rackstream.domain.revenue.outside_income import line_id, pack_line_id
from rackstream.kit.cli import run
from rackstream.own.income.plans import imports
from rackstream.own.income.plans.imports import doubtful_nonces
from tests.support.contracts.scenario import USD
from tests.unit.own.income.test_statement_file import vast


class ImportResult(NamedTuple):
    paid_usd: float
    output: str


@pytest.fixture(autouse=True)
def old_cluster():
    """The statements below have fixed dates, which lie before the test chain's first day."""
    with patch.object(imports, "_date_doubts", AsyncMock(return_value=[])):
        yield


@pytest.fixture
def run_import(terminal, income_cluster, operator, tmp_path):
    """Imports a text, and returns what was paid and printed."""
    income_cluster.scenario.give_usd(operator, 1_000 * USD)

    def send(text, options="", account=operator):
        header = "" if text.startswith(("{", "Date")) else "date,amount,reference\n"
        (tmp_path / "file").write_text(header + text)
        before = income_cluster.state.received
        result = terminal.run(f"income import 1 {tmp_path / 'file'} {options}", account)
        paid_usd = (income_cluster.state.received - before) / USD
        return ImportResult(paid_usd, result.stdout + result.stderr)

    return send


def test_import__overlapping_files_and_accounts__pay_each_line_once(run_import, terminal, customer):
    terminal.ok("income pay 1 --dollars 1 --ref A", customer)
    first = "2026-01-01,1,A\n2026-01-02,20,B\n"
    second = "2026-01-02,20,B\n2026-01-03,300,C\n"

    assert run_import(first, "--dry-run").paid_usd == 0
    assert run_import(first).paid_usd == 20
    paid, output = run_import(second, "--other-account", customer)
    assert paid == 300
    assert "2 lines: 1 new, 1 paid before, 0 changed" in output
    assert run_import(first + second).paid_usd == 0


def test_import__overlapping_files_without_references__pay_each_row_once(run_import):
    """The second $20 is a new row."""
    assert run_import("2026-01-01,1,\n2026-01-02,20,\n").paid_usd == 1 + 20
    assert run_import("2026-01-03,300,\n2026-01-02,20,\n2026-01-02,20,\n").paid_usd == 300 + 20


@pytest.mark.parametrize(("first", "second"), [("A", ""), ("", "A")])
def test_import__a_day_and_amount_with_and_without_a_reference__stops_until_it_is_settled(
    run_import, first, second
):
    run_import(f"2026-01-01,5,{first}\n")
    text = f"2026-01-01,5,{second}\n2026-01-02,20,B\n"
    date_amount_and_ordinal = "2026-01-01/5.00/1"  # Stands in for a missing reference.
    reference = second or date_amount_and_ordinal

    paid, output = run_import(text)

    assert paid == 0
    assert f"--new '{reference}'" in output

    # Skipping the doubtful row pays only B. Declaring it new pays it, once.
    assert run_import(text, f"--not-income {reference}").paid_usd == 20
    assert run_import(text, f"--new {reference}").paid_usd == 5
    assert run_import(text, f"--new {reference}").paid_usd == 0


@pytest.mark.parametrize("is_in_the_file", [False, True])
def test_import__a_row_names_an_invoice_that_is_paid__stops_until_it_is_settled(
    run_import, is_in_the_file
):
    header = "Date,Amount,Reference,Description\n"
    invoice = "2026-01-01,90,INV-2,Rent\n"
    run_import(header + invoice)
    text = f"{header}{invoice * is_in_the_file}2026-02-01,90,007,Payment for INV-2\n"

    paid, output = run_import(text)

    assert paid == 0
    assert "--not-income '7' if it is that money, or --new '7'" in output
    assert "0 new" in run_import(text, "--not-income 7").output
    assert run_import(text, "--new 7").paid_usd == 90
    assert "0 new" in run_import(text).output


def test_import__a_row_grows_twice__stops_and_is_topped_up_under_its_first_identity(run_import):
    morning, noon, evening = (f"2026-01-01,40,\n2026-01-02,{usd},\n" for usd in (131, 150, 170))
    run_import(morning)

    paid, output = run_import(noon)

    assert paid == 0
    assert "$131.00 was paid, and the file now has $150.00" in output
    assert run_import(noon, "--top-up").paid_usd == 150 - 131
    assert "$150.00 was paid, and the file now has $170.00" in run_import(evening).output
    assert run_import(evening, "--top-up").paid_usd == 170 - 150
    assert "0 new, 2 paid before, 0 changed" in run_import(evening).output
    assert "2026-01-02/131.00/1 has changed: $170.00 was paid" in run_import(morning).output


def test_import__a_larger_row_that_is_another__is_paid_in_full_once(run_import):
    teams = "Date,Amount,Team\n2026-01-01,5,a\n2026-01-01,8,b\n"
    assert [run_import(teams, f"--where Team={team}").paid_usd for team in "ab"] == [5, 8]
    assert run_import("2026-01-01,9,\n", "--new 2026-01-01/9.00/1").paid_usd == 9
    assert run_import("2026-01-01,9,\n", "--new 2026-01-01/9.00/1").paid_usd == 0


def test_import__many_lines__shows_the_largest_above_the_question(run_import):
    """Ten lines of $11 to $20: the five largest are listed, and the others are summed."""
    rows = "".join(f"2026-01-01,{usd},Customer {usd}\n" for usd in range(11, 21))

    _, output = run_import(f"Date,Amount,Description\n{rows}", "--dry-run")

    review = output.partition("Pay cluster 1: $155.00\n")[2].splitlines()
    assert review[0] == "  2026-01-01 'Customer 20': $20.00"
    assert review[5] == "  5 other lines: $65.00"


def test_import__the_same_text_in_another_month__is_paid_once_as_advised(run_import):
    first = "2026-01-01,5,Rent\n"
    second = "2026-02-01,5,Rent\n"
    run_import(first)

    assert "--new 'Rent@2026-02-01'" in run_import(second).output
    assert run_import(second, "--new Rent@2026-02-01").paid_usd == 5
    assert "1 paid before, 0 changed" in run_import(second).output
    assert run_import(first + second, "--instalments --top-up").paid_usd == 0


def test_import__a_paid_amount_under_another_reference__stops_until_it_is_settled(run_import):
    run_import("2026-01-01,5,INV-1\n")
    bank = "2026-01-03,5,FT1\n2026-01-03,20,FT2\n"

    paid, output = run_import(bank)

    assert paid == 0
    assert "FT1 may be paid twice" in output
    assert run_import(bank, "--not-income FT1").paid_usd == 20
    assert run_import(bank, "--expect 5").paid_usd == 5


def test_import__a_total_that_disagrees__stops_only_while_a_line_is_due(run_import):
    text = "2026-01-01,9,A\nTotal,7,\n"

    paid, output = run_import(text)

    assert paid == 0
    assert "the total is $7.00" in output
    assert "add --expect 9.00" in output
    assert run_import(text, "--expect 9.00").paid_usd == 9
    assert "nothing sent: the statement has no new line" in run_import(text).output


def test_import__an_expected_sum__is_the_only_one_that_is_sent(run_import):
    paid, output = run_import("2026-01-01,5,A\n", "--expect 4.99")
    assert paid == 0
    assert "the sum to pay is $5.00, but you expected $4.99" in output
    assert run_import("2026-01-01,5,A\n", "--expect 5").paid_usd == 5


def test_import__more_than_the_gpus_could_earn__needs_the_expected_sum(
    run_import, income_cluster, operator
):
    income_cluster.scenario.give_usd(operator, 10**7 * USD)
    assert run_import("2026-01-01,10000000,A\n").paid_usd == 0

    paid, output = run_import("2026-01-01,10000000,A\n", "--expect 10000000")

    assert paid == 10**7
    assert "would earn only" in output.partition("Sign?")[0].splitlines()[-1]


def test_import__three_times_a_months_usual_rent__is_the_most_without_a_doubt(
    run_import, income_cluster, operator
):
    """The cluster's only GPU usually earns $2 an hour."""
    limit = 3 * 31 * 24 * 2
    income_cluster.scenario.give_usd(operator, 5_000 * USD)

    def review(dollars):
        return run_import(f"2026-01-01,{dollars},A\n", "--dry-run").output

    assert "would earn only" not in review(limit)
    assert "would earn only" in review(f"{limit}.01")


@pytest.fixture
def before_sending(monkeypatch):
    """Runs an action once, after an import has checked its lines and before it sends."""

    def schedule(action):
        def once(_):
            monkeypatch.undo()
            with ThreadPoolExecutor(1) as other_process:
                output.append(other_process.submit(action).result().output)

        output = []
        monkeypatch.setattr(run.Run, "_do_first", once)
        return output

    return schedule


def test_import__two_accounts_at_once__only_the_operator_pays(
    run_import, before_sending, operator, customer
):
    """The customer imports the same line just before the operator's import sends it."""
    output = before_sending(lambda: run_import("2026-01-01,5,A\n", "--yes", customer))

    assert run_import("2026-01-01,5,A\n").paid_usd == 5
    assert f"{operator} imports the income of cluster 1" in output[0]


def test_import__one_account_twice_at_once__pays_once(run_import, before_sending):
    before_sending(lambda: run_import("2026-01-01,5,A\n", "--yes"))

    paid, output = run_import("2026-01-01,5,A\n")

    assert paid == 5
    assert "has sent another transaction" in output


def test_import__a_changed_line__is_reported_and_topped_up_only_on_request(run_import):
    run_import("2026-01-01,10,A\n2026-01-01,10,B\n2026-01-01,10,C\n")
    changed = "2026-01-01,12,A\n2026-01-01,9,B\n2026-01-02,10,C\n"

    paid, output = run_import(changed)

    assert paid == 0
    assert "0 new, 0 paid before, 3 changed" in output
    assert "A has changed: $10.00 was paid for 2026-01-01, and the file says $12.00" in output
    assert run_import(changed, "--top-up").paid_usd == 12 - 10
    assert run_import(changed, "--top-up").paid_usd == 0


def test_import__vast_by_account_and_by_machine__pays_no_day_twice_and_names_nobody(run_import):
    """`vast` takes dollars by day and by machine. Its file names the host, Ada."""
    assert run_import(vast({20_000: 1}, {1: 1})).paid_usd == 1
    both = vast({20_000: 3, 20_001: 30}, {1: 11, 2: 22})

    paid, output = run_import(both, "--machine 1 --machine 2 --top-up")

    assert paid == 3 + 30 - 1
    assert "Ada" not in output
    assert run_import(vast({20_000: 2, 20_001: 20}, {2: 22}), "--top-up").paid_usd == 0


def test_import__paid_by_another_while_it_asks__sends_nothing(
    run_import, income_cluster, monkeypatch
):
    """The only new block is the other payer's."""

    def pay_meanwhile():
        arguments = income_cluster.cluster_id, 5 * USD, IncomeKind.OTHER, b"A".ljust(32, b"\0")
        income_cluster.waterfall.receiveIncome(*arguments, sender=income_cluster.customer)

    monkeypatch.setattr(run, "ask_to_sign", pay_meanwhile)
    height = chain.blocks.height

    paid, output = run_import("2026-01-01,5,A\n")

    assert paid == 5
    assert chain.blocks.height == height + 1
    assert "has just paid" in output


def test_import__before_it_asks__shows_format_columns_and_sum(run_import):
    run_import("2026-01-01,10,A\n")

    _, output = run_import("2026-01-01,10,A\n2026-01-02,30,B\n2026-01-03,-4,B\n", "--dry-run")

    assert "Columns: date='date', amount='amount', reference='reference'." in output
    sums = "$40.00 in the file $4.00 left out: refunds $10.00 paid before $26.00 to pay"
    assert sums in " ".join(output.split())


def test_import__a_refund_after_its_line_was_paid__is_reported_and_lowers_no_other(run_import):
    run_import("2026-01-01,10,A\n")
    later = "2026-01-01,10,A\n2026-01-02,30,B\n2026-01-03,-10,A\n"

    paid, output = run_import(later)

    assert paid == 30
    assert "A has changed: $10.00 was paid, and the file leaves it out" in output
    assert run_import(later, "--top-up").paid_usd == 0


def test_import__a_line_paid_under_a_free_text__is_found_from_its_export(
    run_import, terminal, operator, tmp_path
):
    run_import("2026-11-30,24,Monthly rent\n")
    path = tmp_path / "xero.csv"
    path.write_text(
        "ContactName,InvoiceNumber,Reference,InvoiceDate,Total,InvoiceAmountDue\n"
        "A,INV-1,Monthly rent,30/11/2026,24,0\nB,INV-2,Monthly rent,30/11/2026,24,0\n"
    )
    line = f"income import 1 {path}"

    assert "both match the payment of $24.00" in terminal.refused(line, operator)
    assert terminal.json(f"{line} --new INV-2", operator)["amountUsd6"] == str(24 * USD)
    assert terminal.json(line, operator)["toPayUsd6"] == "0"


@pytest.mark.parametrize(("max_pending", "blocks"), [(16, 1 + ceil(40 / 16)), (4, 1 + 40 // 4)])
def test_import__40_lines__share_blocks_as_far_as_the_node_allows(
    run_import, income_cluster, operator, monkeypatch, max_pending, blocks
):
    """A block is mined only when the command waits for one. The approval has the first."""
    submit = AccountSigner.submit
    wait = AccountSigner.wait
    pending = []

    async def limited(self, client, step):
        if len(pending) == max_pending:
            raise NodeRefused(
                "eth_sendRawTransaction", -32000, "in-flight transaction limit reached"
            )
        pending.append(step)
        return await submit(self, client, step)

    async def mining(self, client, submission):
        if pending:
            pending.clear()
            await client.request("evm_mine", [])
        return await wait(self, client, submission)

    monkeypatch.setattr(AccountSigner, "submit", limited)
    monkeypatch.setattr(AccountSigner, "wait", mining)
    height = chain.blocks.height
    chain.provider.auto_mine = False
    try:
        paid, _ = run_import("".join(f"2026-01-01,1,R-{number}\n" for number in range(40)))
    finally:
        chain.provider.auto_mine = True

    assert paid == 40
    assert chain.blocks.height == height + blocks


@pytest.mark.parametrize(
    ("is_killed", "usd"),
    [
        pytest.param(False, 1 + 20 + 300, id="B is sent again"),
        pytest.param(True, 1 + 300, id="killed before B is sent again"),
    ],
)
def test_import__node_drops_a_line_then_another_file__pays_no_line_twice(
    run_import, income_cluster, operator, monkeypatch, is_killed, usd
):
    """C waits behind B, and is mined as soon as any transaction takes the nonce of B."""
    send_raw = ChainClient.send_raw
    sent = []
    january_2 = range(20_455, 20_456)  # In days since 1970.
    line_b = pack_line_id(line_id("B"), january_2)

    async def dropping(client, raw):
        if line_b in raw and not sent:
            sent.append(raw)
        else:
            await send_raw(client, raw)

    async def dying(_, client, submission):
        if line_b in submission.step.data:
            raise NotMined("killed")

    income_cluster.scenario.system.stablecoin.approve(
        income_cluster.waterfall, 1_000 * USD, sender=operator
    )
    monkeypatch.setattr(ChainClient, "send_raw", dropping)
    monkeypatch.setattr(signer, "RESEND_SECONDS", 0)
    with monkeypatch.context() as first_run:
        if is_killed:
            first_run.setattr(AccountSigner, "_resend_if_lost", dying)
        run_import("2026-01-01,1,A\n2026-01-02,20,B\n2026-01-03,300,C\n")
    run_import("2026-01-03,300,C\n")

    assert sent
    assert income_cluster.state.received == usd * USD


@pytest.mark.parametrize("order", [1, -1], ids=["without days first", "with days first"])
def test_pay__one_reference_with_and_without_days__pays_once(
    run_import, terminal, income_cluster, customer, order
):
    before = income_cluster.state.received

    for options in ["", "--first-day 2026-01-01 --model llama --input-tokens 5"][::order]:
        terminal.ok(f"income pay 1 --dollars 1 --ref A {options}", customer)

    assert income_cluster.state.received - before == USD
    assert run_import("2026-01-01,1,A\n").paid_usd == 0


@pytest.mark.parametrize(
    ("allowance", "noted_nonce", "is_doubtful"), [(1, 6, False), (1, 5, True), (0, 5, False)]
)
async def test_doubtful_nonces__unused_allowance__counts_unless_the_last_nonce_was_noted_here(
    allowance, noted_nonce, is_doubtful
):
    """The next nonce is 7."""
    platform = Mock()
    platform.stablecoin.allowance = AsyncMock(return_value=allowance)
    platform.client.journal.doubtful_nonces.return_value = range(7, 7)
    platform.client.journal.entries.return_value = [Mock(nonce=noted_nonce)]

    assert bool(await doubtful_nonces(platform, "sender", 7)) == is_doubtful
