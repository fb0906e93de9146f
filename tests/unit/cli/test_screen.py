"""screen.py, tables.py and notebook.py: one look for all that is printed."""

import io

import pytest
from rich.console import Console

from rackstream.base.keys import TEST_ACCOUNTS, WELL_KNOWN_ACCOUNTS
from rackstream.domain.formatting import mid_sentence, one_line
from rackstream.domain.terms import grave_risk
from rackstream.kit.cli.notebook import as_html
from rackstream.kit.cli.parts import Details, Fact
from rackstream.kit.cli.screen import Screen
from rackstream.kit.cli.tables import facts_of, numbers, table_of, text_cell
from tests.support.cli.terminal import terminal_output

STRANGER = "0x" + "ab" * 20
COMMAND = "`rackstream income claim --cluster 1 --owner TEST::1`"


def lines(*parts, width=40, **options):
    return Screen(terminal_output(width), **options).text(parts).plain.splitlines()


def piped(*parts):
    return Screen(Console(file=io.StringIO(), force_terminal=True)).text(parts).plain.splitlines()


def holders():
    table = table_of("Holders of cluster 1", "owner", "country")
    numbers(table, "part", "gain")
    table.optional = ("country",)
    table.add_row(WELL_KNOWN_ACCOUNTS[1], "Netherlands", "75.00 %", "-$1,000.00")
    table.add_row(STRANGER, "Norway", "25.00 %", "$5.00")
    return table


@pytest.mark.parametrize("width", range(20, 70, 7))
def test_text__any_width__keeps_figures_addresses_and_commands_whole(width):
    whole = ["$10,000.00", "9.50%", "4.900 kWh", "2027-01-03 10:00 UTC", STRANGER, COMMAND]

    shown = lines(" and ".join(whole).replace("%", " %"), width=width)

    assert all(any(word in line for line in shown) for word in whole)
    assert all(len(line) <= width or line in whole for line in shown)


def test_text__in_a_pipe_with_forced_colour__stays_as_it_is():
    text = f"cluster 1: -$5.00, or 9.50 %, {'and so on, ' * 30}"

    assert piped(text, grave_risk("It can be lost.", cluster_id=1)) == [
        text,
        "Warning: Cluster 1: It can be lost.",
    ]


def test_text__local_account_in_a_sentence__gets_its_alias_once_but_not_in_commands_or_urls():
    address = WELL_KNOWN_ACCOUNTS[1]
    unchanged = [f"TEST::1 is {address}", f"`rackstream x {address}`", f"/portfolio/{address}"]

    assert lines(f"Paid to {address}.", *unchanged, width=200) == [
        f"Paid to {address} (TEST::1).",
        *unchanged,
    ]


def test_text__local_role_in_a_pipe__gets_its_alias():
    roles = facts_of("Roles")
    roles.add_row("Trustee", TEST_ACCOUNTS[61])

    assert piped(roles)[-1].split() == ["Trustee", TEST_ACCOUNTS[61], "(TEST::61)"]


def test_text__with_symbols__names_clusters_but_leaves_names_and_commands():
    text = f"Cluster 1, My Cluster 1, cluster 12 and cluster 1: {COMMAND}"

    assert lines(text, width=200, symbols={1: "MINE"}) == [
        f"MINE, My Cluster 1, cluster 12 and MINE: {COMMAND}"
    ]


def test_text__a_list_of_clusters__names_each_by_its_symbol():
    assert lines("Cluster 1, Cluster 2: sold.", symbols={1: "A", 2: "B"}) == ["A, B: sold."]


def test_text__to_a_closed_stream__is_laid_out_as_for_a_pipe():
    closed = io.StringIO()
    closed.close()

    assert Screen(Console(file=closed)).text([Details("rest")]).plain == "rest"


def test_fact__longer_than_a_line__goes_on_under_its_text():
    assert lines(Fact("Note", "The loan is repaid before holders get income.")) == [
        "Note          The loan is repaid before",
        "              holders get income.",
    ]


@pytest.mark.parametrize("width", [60, 80, 100, 200])
def test_table__any_width_with_details__breaks_no_figure_and_loses_no_text(width):
    cells = [STRANGER, "$1,000,000.00", "$250,000.123456", "99.86%", "4.900 kWh"]
    table = table_of("Holdings", "share", "wallet")
    numbers(table, "paid", "worth\ntoday", "uptime", "energy")
    table.add_row("Rackstream Cluster 1", *cells)

    shown = lines(table, width=width, details=True)

    assert all(any(cell in line for line in shown) for cell in cells)
    assert max(map(len, shown)) <= width


def test_table__too_wide__shortens_addresses_then_leaves_out_optional_columns():
    assert lines(holders(), symbols={1: "MINE"}) == [
        "Holders of MINE",
        "owner          part        gain",
        "───────────────────────────────",
        "TEST::1      75.00%  −$1,000.00",
        "0xabab…abab  25.00%       $5.00",
    ]


def test_table__remark_about_a_row__names_its_account_as_the_row_does():
    table = holders()
    table.caption = f"{WELL_KNOWN_ACCOUNTS[1]}: frozen."

    assert lines(table)[-1] == "TEST::1: frozen."
    assert piped(table)[-1] == table.caption


def test_table__too_wide_with_details__lists_each_row_whole():
    assert lines(holders(), width=60, details=True)[-4:] == [
        f"owner    {STRANGER}",
        "country  Norway",
        "part     25.00%",
        "gain     $5.00",
    ]


def test_table__in_a_pipe__has_whole_addresses_and_all_columns():
    assert piped(holders())[3].split() == [
        WELL_KNOWN_ACCOUNTS[1],
        "Netherlands",
        "75.00%",
        "−$1,000.00",
    ]


def test_details__on_request_or_in_a_pipe__are_printed():
    parts = (Details("rest"), "answer")

    assert lines(*parts) == ["answer"]
    assert lines(*parts, details=True) == piped(*parts) == ["rest", "answer"]


@pytest.mark.parametrize(("variables", "has_colour"), [({}, True), ({"NO_COLOR": "1"}, False)])
def test_warning__at_a_terminal__is_red_unless_colour_is_off(variables, has_colour):
    console = terminal_output(80, _environ={"TERM": "xterm", **variables})

    assert ("\x1b[31m" in Screen(console).coloured(grave_risk("Lost."))) is has_colour


def test_html__several_details__follow_the_answer_in_one_fold():
    html = as_html([Details("first"), holders(), Details("second")], details=False)

    answer, fold = html.split("<details>")
    assert "TEST::1" in answer
    assert "<p>first</p>\n<p>second</p>" in fold


def test_html__users_text__stays_text():
    name = "<img src=x>[red]:smile:"
    table = table_of(text_cell(name), "share")
    table.add_row(text_cell(name))

    html = as_html([table, Fact("Name", name), Details(name)], details=False)

    assert "<table>" in html
    assert "<img" not in html
    assert html.count("&lt;img src=x&gt;[red]:smile:") == 4


@pytest.mark.parametrize("name", ["می\u200cخواهم", "👩\u200d💻", "क्\u200dष"])
def test_one_line__joiner_that_a_script_needs__is_kept(name):
    assert one_line(name) == name


def test_one_line__joiner_that_could_only_hide__is_shown():
    assert one_line("RACK\u200d1") == "RACK�1"


def test_mid_sentence__labels__keep_their_abbreviations():
    assert mid_sentence("Unpaid GPU time") == "unpaid GPU time"
    assert mid_sentence("GPUs are down") == "GPUs are down"
