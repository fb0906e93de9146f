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
from rackstream.domain.revenue.outside_income import Booking, pack_booking, row_id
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


def test_import__a_second_source__stops_until_each_payer_has_a_saved_answer(run_import):
    run_import("2026-01-01,90,INV-2\n")
    january = "Date,Amount,Description\n2026-01-30,90,KELVAN 4711\n2026-01-30,7,BRUMIR 12\n"

    paid, output = run_import(january, "--yes")

    assert paid == 0
    assert "add --income kelvan. If not, add --not-income kelvan" in output
    assert run_import(january, "--not-income kelvan --income brumir --dry-run").paid_usd == 0
    assert "2 open questions" in run_import(january).output
    assert run_import(january, "--not-income kelvan --income brumir").paid_usd == 7
    assert run_import(january.replace("01-30", "02-27"), "--yes").paid_usd == 7


def test_import__a_row_is_left_out__is_saved_only_as_an_answer(run_import):
    run_import("2026-01-02,20,\n")
    text = "2026-01-02,20,\n2026-01-03,7,\n"
    other = "--source other --separate-income"
    assert "add --not-income 2026-01-02/20.00/1" in run_import(text, other).output

    run_import(text, f"{other} --not-income 2026-01-02/20.00/1 --not-income 2026-01-03/7.00/1")

    assert run_import(text, "--source other").paid_usd == 7


def test_import__at_a_terminal__asks_once_about_a_column_and_a_payer(run_import, monkeypatch):
    run_import("2026-01-01,90,INV-2\n")
    january = "Date,Amount,Description,Hall\n2026-01-30,9,KELVAN,A\n2026-01-30,7,BRUMIR,B\n"
    with monkeypatch.context() as attended:
        attended.setattr(run.Run, "can_ask", True)
        attended.setattr("click.prompt", Mock(side_effect=["yes", "all"]))
        run_import(january, "--dry-run")

    assert run_import(january, "--yes").paid_usd == 9 + 7


def test_import__credits__are_deducted_and_shown_to_holders(run_import, terminal):
    run_import("2026-01-01,40,A\n")

    assert run_import("2026-02-01,-21,CN-1\n").paid_usd == 0.01
    history = " ".join(terminal.ok("cluster history 1").split())
    assert "$21.01 will be deducted from later income" in history
    assert run_import("2026-03-01,50,B\n").paid_usd == 28.99
    history = terminal.json("cluster history 1")
    assert sum(int(month["creditsUsd6"]) for month in history["rows"]) == 21 * USD
    assert history["openCreditUsd6"] == "0"


def test_import__a_strangers_credit__is_not_deducted(run_import, terminal, customer):
    forged = pack_booking(Booking(b"any", row_id("x"), True, 500 * USD), range(20_455, 20_456))
    terminal.ok(f"income pay 1 --dollars 0.01 --ref 0x{forged.hex()}", customer)

    assert run_import("2026-01-01,40,A\n").paid_usd == 40
    assert terminal.json("cluster history 1")["openCreditUsd6"] == "0"
    assert "only an officer" in run_import("2026-02-01,-5,CN-1\n", "--other-account", customer)[1]


def test_import__a_credit_above_its_sources_income__pays_the_other_rows_and_fails(run_import):
    text = "2026-01-01,40,A\n2026-01-02,-900,CN-1\n"

    paid, output = run_import(text)

    assert paid == 40
    assert "the other lines are paid, but a credit is not booked" in output
    assert "nothing sent" in run_import(text, "--not-income 'credit CN-1@2026-01-02'").output


def test_import__a_safes_batch_is_not_executed__stops_until_it_is_discarded(
    terminal, run_import, operator, tmp_path
):
    run_import("2026-01-01,5,A\n", "--dry-run")
    line = f"income import 1 {tmp_path / 'file'} --from {operator} --safe-batch {tmp_path}/a.json"
    terminal.ok(line)

    assert "Is that batch discarded?" in terminal.refused(line)
    terminal.ok(f"{line} --new 'batch discarded'")
    assert run_import("2026-01-01,5,A\n").paid_usd == 0
    assert run_import("2026-01-01,5,A\n", "--new 'batch discarded'").paid_usd == 5
    assert run_import("2026-01-02,7,B\n").paid_usd == 7


def test_import__interrupted__says_what_is_paid(run_import, monkeypatch):
    mined = run.Run.mined

    def interrupting(self, step, receipt):
        mined(self, step, receipt)
        if step.text.startswith("Pay"):
            raise KeyboardInterrupt

    monkeypatch.setattr(run.Run, "mined", interrupting)

    _, output = run_import("2026-01-01,1,A\n2026-01-02,20,B\n")

    assert "At least $1.00 of $21.00 is paid. Run the import again" in output


def test_import__many_lines__shows_the_largest_above_the_question(run_import):
    """Ten lines of $11 to $20: the five largest are listed, and the others are summed."""
    rows = "".join(f"2026-01-01,{usd},Customer {usd}\n" for usd in range(11, 21))

    _, output = run_import(f"Date,Amount,Description\n{rows}", "--dry-run")

    review = output.partition("Pay cluster 1: $155.00\n")[2].splitlines()
    assert review[0] == "  2026-01-01 'Customer 20': $20.00"
    assert review[5] == "  5 other lines: $65.00"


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


def test_import__vast_by_account_and_by_machine__pays_no_day_twice_and_names_nobody(run_import):
    """`vast` takes dollars by day and by machine. Its file names the host, Ada."""
    assert run_import(vast({20_000: 1}, {1: 1})).paid_usd == 1
    both = vast({20_000: 3, 20_001: 30}, {1: 11, 2: 22})

    paid, output = run_import(both, "--machine 1 --machine 2")

    assert paid == 3 + 30 - 1
    assert "Ada" not in output
    assert run_import(vast({20_000: 2, 20_001: 20}, {2: 22})).paid_usd == 0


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
    sums = "$40.00 in the file $10.00 paid before $4.00 deducted for credits $26.00 to pay"
    assert sums in " ".join(output.split())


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
    line_b = row_id("b")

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
    "terms", ["--dollars 2 --first-day 2026-01-01", "--dollars 1 --first-day 2026-02-01"]
)
def test_pay__a_reference_with_other_terms__fails(terminal, income_cluster, customer, terms):
    terminal.ok("income pay 1 --dollars 1 --ref PO-1 --first-day 2026-01-01", customer)

    refusal = terminal.refused(f"income pay 1 --ref po-1 {terms}", customer)

    assert "$1.00 was paid for 2026-01-01 with this reference" in refusal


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
