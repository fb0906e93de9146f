"""What `ape run models` does and says."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest
from ape import reverts
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount

from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.domain.payments.model_statement import SignedModelStatement, model_domain
from rackstream.errors import Malformed
from rackstream.operations import models, quotes
from rackstream.types import Address, Digest
from tests.support.receipts import Counter
from tests.support.scenario import USD

WEIGHTS = b"\x0e" * 32


@pytest.fixture(scope="module")
def system(record: Record) -> System:
    """What is on record."""
    return record.system()


def test_describe__registered_sold_raised_and_paid_out__shows_each(
    record: Record,
    system: System,
    counter: Counter,
    issuer: AccountAPI,
    holder: AccountAPI,
    customer: AccountAPI,
    hot: LocalAccount,
) -> None:
    owner, payee = str(issuer.address), str(holder.address)
    assert not models.is_registered(record, system, "llama", Address(owner))
    model_id = models.register(system, "llama", payee, 250, WEIGHTS, issuer)
    words = [
        f"model llama of {owner}, id 0x{model_id.hex()}",
        "royalty: 2.50 %",
        f"earned in total: $0.000000; owed to {payee}: $0.000000",
    ]
    assert list(models.describe(record, system, owner, "llama")) == words
    assert models.is_registered(record, system, "llama", Address(owner))
    assert not models.is_registered(record, system, "llama", Address(payee))
    assert models.pay_out(system, payee, customer) == 0

    till = replace(counter.till, models=(model_id,))
    spent = till.collected(customer, hot)
    till.collect(till.voucher(customer, hot, spent + 2 * USD))
    system.models.setRoyalty(model_id, 1_000, sender=issuer)
    _, royalty, earned = models.describe(record, system, owner, "llama")
    assert royalty.startswith("royalty: 2.50 %, 10.00 % from 20")
    assert earned == f"earned in total: $0.050000; owed to {payee}: $0.050000"

    assert models.pay_out(system, payee, customer) == USD // 20
    *_, earned = models.describe(record, system, owner, "llama")
    assert earned == f"earned in total: $0.050000; owed to {payee}: $0.000000"


def test_describe__nobody_registered_it__is_refused(
    record: Record, system: System, issuer: AccountAPI
) -> None:
    with reverts(system.models.ModelRegistry_Unknown):
        list(models.describe(record, system, str(issuer.address), "unknown"))


def test_sign_statement__written_to_a_fleet_file__is_the_owners_and_replaces_the_last(
    record: Record, system: System, issuer: AccountAPI, holder: AccountAPI, tmp_path: Path
) -> None:
    models.register(system, "stated", str(holder.address), 0, WEIGHTS, issuer)
    fleet = tmp_path / "fleet.json"
    for licence in ("mit", "apache-2.0"):
        signed = models.sign_statement(record, system, "stated", {"licence": licence}, issuer)
        quotes.put_statement(fleet, signed)

    (stored,) = json.loads(fleet.read_text())["statements"]
    read = SignedModelStatement.from_json(stored)
    domain = model_domain(record.deployment.chain_id, Address(str(system.models.address)))
    read.verify(domain, Address(str(issuer.address)), Digest(WEIGHTS))
    assert (read.statement.licence, read.statement.files) == ("apache-2.0", (WEIGHTS,))

    with pytest.raises(Malformed, match="licence is"):
        models.sign_statement(record, system, "stated", {}, issuer)
    with pytest.raises(Malformed, match="'license'"):
        models.sign_statement(record, system, "stated", {"license": "mit"}, issuer)
    with reverts(system.models.ModelRegistry_Unknown):
        models.sign_statement(record, system, "stated", {"licence": "mit"}, holder)
