"""`rackstream model`: registration, royalties and statements."""

import json
from dataclasses import replace

import pytest

from rackstream.domain.payments.model_statement import SignedModelStatement, model_domain
from rackstream.sell.payments import plans
from rackstream.sell.payments.reader import find_model
from tests.support.contracts.scenario import USD

WEIGHTS = b"\x0e" * 32


def test_view__registered_sold_raised_and_paid_out__shows_each(
    record, terminal, counter, issuer, holder, customer, session_key
):
    view = f"model view llama --owner {issuer}"
    payout = f"model payout llama --owner {issuer}"
    assert f"{issuer} has not registered the model 'llama'" in terminal.refused(view)

    # The model is registered once, and belongs to the issuer, not to the payee.
    register = f"model register llama --royalty 250 --pay-to {holder}"
    model_id = terminal.json(register, issuer)["modelId"]
    assert "already registered" in terminal.refused(register, issuer)
    assert terminal.ok(view).splitlines() == [
        f"model llama of {issuer}, id {model_id}",
        "royalty: 2.50 %",
        f"earned in total: $0.00; owed to {holder}: $0.00",
    ]
    assert record.read(lambda platform: find_model(platform, holder.address, "llama")) is None
    assert terminal.json(payout, customer)["amountUsd6"] == "0"

    # A customer pays $2 at a royalty of 2.5 %. The raise to 10 % applies only later.
    till = replace(counter.till, models=(bytes.fromhex(model_id[2:]),))
    till.collect(
        till.voucher(customer, session_key, till.collected(customer, session_key) + 2 * USD)
    )
    royalty_usd6 = 2 * USD * 250 // 10_000
    terminal.ok("model set-royalty llama --royalty 1000", issuer)
    _, royalty, earned = terminal.ok(view).splitlines()
    assert royalty.startswith("royalty: 2.50 %, 10.00 % from 20")
    assert earned == f"earned in total: $0.05; owed to {holder}: $0.05"

    assert terminal.json(payout, customer)["amountUsd6"] == str(royalty_usd6)
    assert terminal.json(view)["royalties"] == {"earnedUsd6": str(royalty_usd6), "owedUsd6": "0"}


def test_set_royalty__repeated__does_not_restart_the_notice(record, issuer):
    record.send(issuer, plans.register_model, "raised", royalty_bps=100)

    sent_raise = record.send(issuer, plans.set_royalty, "raised", royalty_bps=300)
    sent_repeat = record.send(issuer, plans.set_royalty, "raised", royalty_bps=300)
    sent_reversal = record.send(issuer, plans.set_royalty, "raised", royalty_bps=100)

    assert sent_raise
    assert not sent_repeat
    assert sent_reversal


@pytest.fixture
def sign_command(record, issuer, tmp_path):
    """Builds the command that signs the given facts about a model of the issuer."""
    record.send(issuer, plans.register_model, "stated", weights=WEIGHTS)
    fleet = tmp_path / "fleet.json"
    facts = tmp_path / "facts.json"

    def sign_command(**content):
        facts.write_text(json.dumps(content))
        return f"model sign-statement stated {facts} --fleet {fleet}"

    return sign_command


def test_sign_statement__to_a_fleet_file__is_the_owners_and_replaces_the_last(
    record, terminal, sign_command, issuer, tmp_path
):
    for licence in ("mit", "apache-2.0"):
        terminal.ok(sign_command(licence=licence), issuer)

    (stored,) = json.loads((tmp_path / "fleet.json").read_text())["statements"]
    read = SignedModelStatement.from_json(stored)
    domain = model_domain(record.chain_id, record.deployment.address_of("ModelRegistry"))
    read.verify(domain, issuer.address, WEIGHTS)
    assert read.statement.licence == "apache-2.0"
    assert read.statement.files == (WEIGHTS,)


def test_sign_statement__dry_run__writes_no_fleet_file(terminal, sign_command, issuer, tmp_path):
    terminal.ok(f"{sign_command(licence='mit')} --dry-run", issuer)
    assert not (tmp_path / "fleet.json").exists()


def test_sign_statement__no_licence_misspelt_field_or_not_the_owner__is_refused(
    terminal, sign_command, issuer, holder
):
    assert "licence is" in terminal.refused(sign_command(), issuer)
    assert "'license'" in terminal.refused(sign_command(license="mit"), issuer)
    assert "has not registered" in terminal.refused(sign_command(licence="mit"), holder)
