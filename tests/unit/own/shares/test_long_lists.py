"""`investor admit --csv` and `share issue --csv`, with more rows than fit into a transaction."""

import json
import re

import pytest
from ape import chain

from rackstream.chain.transactions import MAX_GAS
from rackstream.kit.cli.run import Run
from rackstream.own.shares.contract import investor_id_of
from tests.support.contracts.scenario import SHARE
from tests.support.features.crowd import crowd_of, held_back, killed_after, write_list
from tests.support.features.owners import days_later

CROWD = crowd_of(230)
STRANGERS = crowd_of(237)[230:]
LISTED_UNITS = sum(1 + number % 7 for number in range(230)) * SHARE


@pytest.fixture(scope="module", autouse=True)
def path(terminal, share, kyc_provider, tmp_path_factory):
    """The list of an admitted crowd. The first run was killed."""
    path = write_list(tmp_path_factory.mktemp("lists") / "crowd.csv", CROWD)
    line = f"investor admit --csv {path} --salt s"
    with killed_after(count=1):
        terminal.run(line, kyc_provider)
    rest = terminal.json(line, kyc_provider)
    assert rest["unchanged"]
    assert sorted(rest["unchanged"] + rest["admitted"]) == sorted(CROWD)
    full = chain.provider.make_request("eth_getTransactionByHash", [rest["steps"][0]["txHash"]])
    assert int(full["gas"], 16) <= MAX_GAS
    return path


@pytest.fixture
def write_csv(tmp_path):
    def write(*lines):
        (tmp_path / "list.csv").write_text("\n".join(lines))
        return tmp_path / "list.csv"

    return write


def row_numbers_in(error):
    return [int(row) for row in re.findall(r"^  - .*?row (\d+)", error, re.MULTILINE)]


def test_admit__yearly_renewal__keeps_the_details_and_skips_the_revoked(
    terminal, recorded_scenario, write_csv, kyc_provider, compliance
):
    """`CROWD[n]` is admitted for a year, as investor c-n."""
    identity = recorded_scenario.system.identity
    identity.revokeWallet(CROWD[0], sender=compliance)
    identity.revokeInvestor(investor_id_of("c-1", "s"), sender=compliance)
    days_later(300)

    # The list has the first four wallets, and a new one of the revoked investor.
    path = write_csv("Wallet;Reference", *CROWD[:4], f"{STRANGERS[0]};c-1")
    line = f"investor admit --csv {path} --salt s --country 840 --class institution"
    assert terminal.json(line, kyc_provider)["admitted"] == []

    renewed = terminal.json(f"{line} --renew", kyc_provider)

    assert renewed["admitted"] == sorted(CROWD[2:4])
    assert renewed["revoked"] == [*CROWD[:2], STRANGERS[0]]
    assert terminal.json(f"{line} --renew", kyc_provider)["steps"] == []

    # After 400 days, only the renewed wallets are still admitted.
    days_later(100)
    assert [wallet for wallet in CROWD[:5] if identity.canReceive(wallet)] == CROWD[2:4]
    _, investor_id, country, investor_class, *_ = identity.attestationOf(CROWD[2])
    assert investor_id == investor_id_of("c-2", "s")
    assert (country, investor_class) == (528, 1), "still Dutch and retail"

    # An expired wallet is admitted again without `--renew`.
    expired = terminal.json(f"investor admit --csv {write_csv('wallet', CROWD[4])}", kyc_provider)
    assert expired["admitted"] == [CROWD[4]]


def test_admit__bad_rows__are_all_named(terminal, write_csv, kyc_provider):
    """Only row 2 is valid. The last two rows contradict an admission and repeat a wallet."""
    path = write_csv(
        "wallet,reference,country,class",
        f"{STRANGERS[0]},good,040,Retail",
        "0x12,a,528,retail",
        f"{STRANGERS[1]},b,Narnia,retail",
        f"{STRANGERS[2]},c,528,rich",
        f"{STRANGERS[3]},,528,retail",
        f"{STRANGERS[4]},d,,retail",
        f"{STRANGERS[5]},1.23457E+11,528,retail",
        f"{CROWD[0]},another,528,retail",
        f"{STRANGERS[0].lower()},good,40,retail",
    )

    output = terminal.refused(f"investor admit --csv {path} --salt s", kyc_provider)

    assert row_numbers_in(output) == list(range(3, 11))


def test_admit__rejected_applicant__is_refused_until_the_layout_leaves_it_out(
    terminal, write_csv, kyc_provider
):
    path = write_csv(
        "wallet,reference,country,class,status",
        f"{STRANGERS[0]},a,NLD,retail,Approved",
        f"{STRANGERS[1]},b,France,retail,Rejected",
    )
    line = f"investor admit --csv {path} --salt s"
    assert "'Rejected' in row 3" in terminal.refused(line, kyc_provider)

    admitted = terminal.run(f"{line} --layout only=status=Approved", kyc_provider)

    assert "Rows that only= leaves out: 1." in admitted.stderr
    assert "Netherlands (528): 1 wallet" in admitted.stderr
    assert "Warning" not in admitted.stderr


def test_admit__unread_columns__stop_even_with_yes(terminal, write_csv, kyc_provider):
    path = write_csv(
        "wallet,reference,country,class,Status,Wire",
        f"{STRANGERS[0]},a,NLD,retail,Accredited,Received",
        f"{STRANGERS[1]},b,NLD,retail,Accredited,Pending",
    )

    said = terminal.refused(f"investor admit --csv {path} --salt s --yes", kyc_provider)

    assert "--layout ignore=Wire=Received,ignore=Wire=Pending" in said


def test_admit__a_person_answers_that_the_rows_count__admits_them(
    terminal, write_csv, kyc_provider, monkeypatch
):
    monkeypatch.setattr(Run, "can_ask", True)
    path = write_csv("wallet,externalUserId,country,Round", f"{STRANGERS[0]},u-1,NLD,Seed")
    line = f"investor admit --csv {path} --salt s --class retail"

    result = terminal.run(line, kyc_provider, answer="y\ny")

    assert "add --layout ignore=Round=Seed" in result.stderr
    assert "admitted 1 wallet" in result.stdout


def test_admit__missing_columns__are_named_once_with_the_question(
    terminal, write_csv, kyc_provider
):
    path = write_csv("wallet,country,Round", *(f"{wallet},NLD,Seed" for wallet in STRANGERS[:3]))

    said = terminal.refused(f"investor admit --csv {path} --salt s", kyc_provider)

    remedies = ("ignore=Round=Seed", "reference=NAME", "--class")
    assert [said.count(remedy) for remedy in remedies] == [1, 1, 1]


@pytest.mark.parametrize("reference", ["#N/A", "n/a", "-"])
def test_admit__reference_is_missing__refuses_the_row(terminal, write_csv, kyc_provider, reference):
    path = write_csv("wallet,reference,country,class", f"{STRANGERS[0]},{reference},528,retail")

    assert "row 2" in terminal.refused(f"investor admit --csv {path} --salt s", kyc_provider)


def test_admit__renewal_changes_country_and_class__names_each_change(
    terminal, write_csv, kyc_provider
):
    """Both wallets are admitted as Dutch retail investors."""
    path = write_csv("wallet,country,class", f"{CROWD[0]},US,institution", f"{CROWD[1]},DE,")

    terms = terminal.json(f"investor admit --csv {path}", kyc_provider)["terms"]

    assert terms[-2:] == [
        f"Caution: {CROWD[0]} changes from Netherlands (528) to United States (840), and from"
        " retail to institution.",
        f"Caution: {CROWD[1]} changes from Netherlands (528) to Germany (276).",
    ]


def test_issue__an_investor_is_listed_with_a_new_wallet__is_refused(
    terminal, write_csv, issuer, kyc_provider
):
    anna, tom, toms_new = *CROWD[:2], STRANGERS[0]

    # Tom is investor c-1, and gets a second wallet.
    person = "--reference c-1 --salt s --country 528 --class retail"
    terminal.ok(f"investor admit --wallet {toms_new} {person}", kyc_provider)

    def issue_and_get_terms(*rows):
        return terminal.json(f"share issue 1 --csv {write_csv('wallet,shares', *rows)}", issuer)[
            "terms"
        ]

    issue_and_get_terms(f"{anna},100", f"{tom},100")

    corrected = write_csv("wallet,shares", f"{anna},100", f"{toms_new},100")
    refusal = terminal.refused(f"share issue 1 --csv {corrected}", issuer)
    assert f"{toms_new} already got 100 shares in {tom}" in refusal
    assert terminal.refused(f"share issue 1 --to {toms_new} --shares 100", issuer) == refusal

    earlier, unlisted, *_ = issue_and_get_terms(f"{anna},100", f"{CROWD[2]},100")
    assert earlier.startswith("Already issued: 100 of these 200 shares, to 1 wallet in full")
    assert f"lacks 1 wallet that already got 100 shares: {tom}" in unlisted

    # A list with both of his wallets causes no warning.
    extended = issue_and_get_terms(
        f"{anna},150", f"{tom},100", f"{toms_new},100", f"{CROWD[2]},100"
    )
    assert not any(term.startswith("Warning") for term in extended)


def test_issue__killed_and_repeated__issues_each_allocation_once(terminal, path, share, issuer):
    """A transaction issues to 100 of the 230 wallets, and the first run dies after two."""
    with killed_after(count=2):
        terminal.run(f"share issue 1 --csv {path}", issuer)

    assert list(terminal.json(f"share issue 1 --csv {path}", issuer)["issued"]) == CROWD[200:]
    assert share.totalSupply() == LISTED_UNITS


def test_issue__another_run_takes_over_between_batches__the_first_stops(
    terminal, path, share, issuer
):
    line = f"share issue 1 --csv {path} --yes"

    with held_back(lambda: terminal.ok(line, issuer), after=1):
        first = terminal.run(line, issuer)

    assert "plan it again" in first.stderr
    assert share.totalSupply() == LISTED_UNITS


def test_issue__rows_break_holding_rules__are_all_named(terminal, write_csv, issuer):
    """Rows 3 and 6 are not admitted, row 5 would be a third holder, and row 7 has too many
    shares."""
    terminal.ok("share limits set 1 --max-shares 10 --max-holders 2", issuer)
    wallets = [CROWD[0], STRANGERS[0], CROWD[1], CROWD[2], STRANGERS[1]]
    path = write_csv("wallet,shares", *(f"{wallet},5" for wallet in wallets), f"{CROWD[3]},11")

    assert row_numbers_in(terminal.refused(f"share issue 1 --csv {path}", issuer)) == [3, 5, 6, 7]


def test_issue__bad_cells__are_all_named(terminal, write_csv, issuer):
    path = write_csv(
        "wallet,shares", f"{CROWD[0]},many", "0x12,1", f"{CROWD[1]},1", f"{CROWD[2]},-1"
    )

    assert row_numbers_in(terminal.refused(f"share issue 1 --csv {path}", issuer)) == [2, 3, 5]


def test_issue__only_the_last_batch_exceeds_the_supply__sends_nothing(terminal, write_csv, issuer):
    """230 wallets with 4,400 shares each exceed the million that are authorised."""
    path = write_csv("wallet,shares", *(f"{wallet},4400" for wallet in CROWD))

    assert "1,012,000 shares cannot be" in terminal.refused(f"share issue 1 --csv {path}", issuer)


def test_issue__for_a_safe__writes_only_what_fits_into_a_transaction(
    terminal, path, issuer, tmp_path
):
    batch = tmp_path / "batch.json"

    output = terminal.ok(f"share issue 1 --csv {path} --from {issuer} --safe-batch {batch}")

    assert len(json.loads(batch.read_text())["transactions"]) == 2
    assert "run this command again" in output
