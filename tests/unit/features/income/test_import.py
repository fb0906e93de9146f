"""`rackstream income import`: each line is paid once."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from ape import chain

from rackstream.chain import signer
from rackstream.chain.client import ChainClient
from rackstream.chain.signer import AccountSigner, NotMined
from rackstream.domain.revenue.outside_income import line_id, pack_line_id
from rackstream.errors import NodeRefused
from rackstream.kit.cli import run
from tests.support.contracts.scenario import USD
from tests.unit.features.income.test_statement_file import vast


@pytest.fixture
def imported(terminal, income_cluster, operator, tmp_path):
    """Imports a text, and returns what was paid and printed."""
    income_cluster.scenario.give_usd(operator, 1_000 * USD)

    def send(text, options="", account=operator):
        header = "" if text.startswith(("{", "Date")) else "date,amount,reference\n"
        (tmp_path / "file").write_text(header + text)
        before = income_cluster.state.received
        result = terminal.run(f"income import 1 {tmp_path / 'file'} {options}", account)
        return (income_cluster.state.received - before) / USD, result.stdout + result.stderr

    return send


def test_import__overlapping_files_and_accounts__pay_each_line_once(imported, terminal, customer):
    """`imported` returns the dollars paid and the output."""
    terminal.ok("income pay 1 --dollars 1 --ref A", customer)
    first = "2026-01-01,1,A\n2026-01-02,20,B\n"
    second = "2026-01-02,20,B\n2026-01-03,300,C\n"

    assert imported(first, "--dry-run")[0] == 0
    assert imported(first)[0] == 20
    paid, output = imported(second, "--other-account", customer)
    assert paid == 300
    assert "2 lines: 1 new, 1 paid before, 0 changed" in output
    assert imported(first + second)[0] == 0


def test_import__overlapping_files_without_references__pay_each_row_once(imported):
    """`imported` returns the dollars paid and the output. The second $20 is a new row."""
    assert imported("2026-01-01,1,\n2026-01-02,20,\n")[0] == 21
    assert imported("2026-01-03,300,\n2026-01-02,20,\n2026-01-02,20,\n")[0] == 320


@pytest.mark.parametrize(("first", "second"), [("A", ""), ("", "A")])
def test_import__a_day_and_amount_with_and_without_a_reference__stops_until_it_is_settled(
    imported, first, second
):
    imported(f"2026-01-01,5,{first}\n")
    text = f"2026-01-01,5,{second}\n2026-01-02,20,B\n"
    reference = second or "2026-01-01/5.00/1"

    paid, output = imported(text)

    assert paid == 0
    assert f"--new '{reference}'" in output
    assert imported(text, f"--not-income {reference}")[0] == 20
    assert [imported(text, f"--new {reference}")[0] for _ in range(2)] == [5, 0]


def test_import__a_row_grows_twice__stops_and_is_topped_up_under_its_first_identity(imported):
    """`imported` returns the dollars paid and the output."""
    morning, noon, evening = (f"2026-01-01,40,\n2026-01-02,{usd},\n" for usd in (131, 150, 170))
    imported(morning)

    paid, output = imported(noon)

    assert paid == 0
    assert "$131.00 was paid, and the file now has $150.00" in output
    assert imported(noon, "--top-up")[0] == 19
    assert "$150.00 was paid, and the file now has $170.00" in imported(evening)[1]
    assert imported(evening, "--top-up")[0] == 20
    assert "0 new, 2 paid before, 0 changed" in imported(evening)[1]
    assert "2026-01-02/131.00/1 has changed: $170.00 was paid" in imported(morning)[1]


def test_import__a_larger_row_that_is_another__is_paid_in_full_once(imported):
    """`imported` returns the dollars paid and the output."""
    teams = "Date,Amount,Team\n2026-01-01,5,a\n2026-01-01,8,b\n"
    assert [imported(teams, f"--where Team={team}")[0] for team in "ab"] == [5, 8]
    assert [imported("2026-01-01,9,\n", "--new 2026-01-01/9.00/1")[0] for _ in range(2)] == [9, 0]


def test_import__many_lines__shows_the_largest_above_the_question(imported):
    """Ten lines of $11 to $20: the five largest are listed, and the others are summed."""
    rows = "".join(f"2026-01-01,{usd},Customer {usd}\n" for usd in range(11, 21))

    _, output = imported(f"Date,Amount,Description\n{rows}", "--dry-run")

    review = output.partition("Pay cluster 1: $155.00\n")[2].splitlines()
    assert review[0] == "  2026-01-01 'Customer 20': $20.00"
    assert review[5] == "  5 other lines: $65.00"


def test_import__the_same_text_in_another_month__is_paid_once_as_advised(imported):
    """`imported` returns the dollars paid and the output."""
    first = "2026-01-01,5,Rent\n"
    second = "2026-02-01,5,Rent\n"
    imported(first)

    assert "--new 'Rent@2026-02-01'" in imported(second)[1]
    assert imported(second, "--new Rent@2026-02-01")[0] == 5
    assert "1 paid before, 0 changed" in imported(second)[1]
    assert imported(first + second, "--instalments --top-up")[0] == 0
    assert "B may be paid twice" in imported("2026-02-01,5,B\n", "--dry-run")[1]


def test_import__an_expected_sum__is_the_only_one_that_is_sent(imported):
    paid, output = imported("2026-01-01,5,A\n", "--expect 4.99")
    assert paid == 0
    assert "the sum to pay is $5.00, but you expected $4.99" in output
    assert imported("2026-01-01,5,A\n", "--expect 5")[0] == 5


def test_import__more_than_the_gpus_could_earn__warns_above_the_question(
    imported, income_cluster, operator
):
    income_cluster.scenario.give_usd(operator, 10**7 * USD)
    _, output = imported("2026-01-01,10000000,A\n")
    assert "would earn only" in output.partition("Sign?")[0].splitlines()[-1]


@pytest.fixture
def meanwhile(monkeypatch):
    """Runs an action once, after an import has checked its lines and before it sends."""

    def before_sending(action):
        def once(_):
            monkeypatch.undo()
            with ThreadPoolExecutor(1) as other_process:
                output.append(other_process.submit(action).result()[1])

        output = []
        monkeypatch.setattr(run.Run, "_do_first", once)
        return output

    return before_sending


def test_import__two_accounts_at_once__only_the_operator_pays(
    imported, meanwhile, operator, customer
):
    """The customer imports the same line just before the operator's import sends it."""
    output = meanwhile(lambda: imported("2026-01-01,5,A\n", "--yes", customer))

    assert imported("2026-01-01,5,A\n")[0] == 5
    assert f"{operator} imports the income of cluster 1" in output[0]


def test_import__one_account_twice_at_once__pays_once(imported, meanwhile):
    meanwhile(lambda: imported("2026-01-01,5,A\n", "--yes"))

    paid, output = imported("2026-01-01,5,A\n")

    assert paid == 5
    assert "has sent another transaction" in output


def test_import__a_changed_line__is_reported_and_topped_up_only_on_request(imported):
    imported("2026-01-01,10,A\n2026-01-01,10,B\n2026-01-01,10,C\n")
    changed = "2026-01-01,12,A\n2026-01-01,9,B\n2026-01-02,10,C\n"

    paid, output = imported(changed)

    assert paid == 0
    assert "0 new, 0 paid before, 3 changed" in output
    assert "A has changed: $10.00 was paid for 2026-01-01, and the file says $12.00" in output
    assert [imported(changed, "--top-up")[0] for _ in range(2)] == [2, 0]


def test_import__vast_by_account_and_by_machine__pays_no_day_twice_and_names_nobody(imported):
    """`vast` takes dollars by day and by machine. Its file names the host, Ada."""
    assert imported(vast({20_000: 1}, {1: 1}))[0] == 1
    both = vast({20_000: 3, 20_001: 30}, {1: 11, 2: 22})

    paid, output = imported(both, "--machine 1 --machine 2 --top-up")

    assert paid == 3 + 30 - 1
    assert "Ada" not in output
    assert imported(vast({20_000: 2, 20_001: 20}, {2: 22}), "--top-up")[0] == 0


def test_import__paid_by_another_while_it_asks__sends_nothing(
    imported, income_cluster, monkeypatch
):
    """The only new block is the other payer's."""

    def pay_meanwhile():
        arguments = income_cluster.cluster_id, 5 * USD, 3, b"A".ljust(32, b"\0")
        income_cluster.waterfall.receiveIncome(*arguments, sender=income_cluster.customer)

    monkeypatch.setattr(run, "ask_to_sign", pay_meanwhile)
    height = chain.blocks.height

    paid, output = imported("2026-01-01,5,A\n")

    assert paid == 5
    assert chain.blocks.height == height + 1
    assert "has just paid" in output


def test_import__before_it_asks__shows_format_columns_and_sum(imported):
    imported("2026-01-01,10,A\n")

    _, output = imported("2026-01-01,10,A\n2026-01-02,30,B\n2026-01-03,-4,B\n", "--dry-run")

    assert "Columns: date='date', amount='amount', reference='reference'." in output
    sums = "$40.00 in the file $4.00 left out: refunds $10.00 paid before $26.00 to pay"
    assert sums in " ".join(output.split())


def test_import__a_refund_after_its_line_was_paid__is_reported_and_lowers_no_other(imported):
    imported("2026-01-01,10,A\n")
    later = "2026-01-01,10,A\n2026-01-02,30,B\n2026-01-03,-10,A\n"

    paid, output = imported(later)

    assert paid == 30
    assert "A has changed: $10.00 was paid, and the file leaves it out" in output
    assert imported(later, "--top-up")[0] == 0


def test_import__a_line_paid_under_a_free_text__is_found_from_its_export(
    imported, terminal, operator, tmp_path
):
    imported("2026-11-30,24,Monthly rent\n")
    path = tmp_path / "xero.csv"
    path.write_text(
        "ContactName,InvoiceNumber,Reference,InvoiceDate,Total,InvoiceAmountDue\n"
        "A,INV-1,Monthly rent,30/11/2026,24,0\nB,INV-2,Monthly rent,30/11/2026,24,0\n"
    )
    line = f"income import 1 {path}"

    assert "both match the payment of $24.00" in terminal.refused(line, operator)
    assert terminal.json(f"{line} --new INV-2", operator)["amountUsd6"] == str(24 * USD)
    assert terminal.json(line, operator)["toPayUsd6"] == "0"


@pytest.mark.parametrize(("max_pending", "blocks"), [(16, 1 + 3), (4, 1 + 10)])
def test_import__40_lines__share_blocks_as_far_as_the_node_allows(
    imported, income_cluster, operator, monkeypatch, max_pending, blocks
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
        paid, _ = imported("".join(f"2026-01-01,1,R-{number}\n" for number in range(40)))
    finally:
        chain.provider.auto_mine = True

    assert paid == 40
    assert chain.blocks.height == height + blocks


@pytest.mark.parametrize(("is_killed", "usd"), [(False, 321), (True, 301)])
def test_import__node_drops_a_line_then_another_file__pays_no_line_twice(
    imported, income_cluster, operator, monkeypatch, is_killed, usd
):
    """C waits behind B, and is mined as soon as any transaction takes the nonce of B."""
    send_raw = ChainClient.send_raw
    sent = []
    line_b = pack_line_id(line_id("B"), range(20_455, 20_456))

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
        imported("2026-01-01,1,A\n2026-01-02,20,B\n2026-01-03,300,C\n")
    imported("2026-01-03,300,C\n")

    assert sent
    assert income_cluster.state.received == usd * USD


@pytest.mark.parametrize("order", [1, -1])
def test_pay__one_reference_with_and_without_days__pays_once(
    imported, terminal, income_cluster, customer, order
):
    before = income_cluster.state.received

    for options in ["", "--first-day 2026-01-01 --model llama --input-tokens 5"][::order]:
        terminal.ok(f"income pay 1 --dollars 1 --ref A {options}", customer)

    assert income_cluster.state.received - before == USD
    assert imported("2026-01-01,1,A\n")[0] == 0
