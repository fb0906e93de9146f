"""An audit of collected payments: batches, receipts, and each of them changed or missing."""

import json
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount

from rackstream.chain.abi import contract_abi
from rackstream.chain.client import ChainClient
from rackstream.chain.views import Log
from rackstream.domain.errors import InvalidInput
from rackstream.domain.payments.eip3009 import receipt_id_of, unused_hash_of
from rackstream.domain.payments.published_batches import BatchKind, BatchSummary, PublishedBatch
from rackstream.domain.payments.receipts import NOBODY
from rackstream.domain.payments.x402_batches import ExactBatch, SettledPayment
from rackstream.domain.revenue.payment_trace import ProvenReceipt
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import word
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.oracle.audit.checks.charges import Charges, Comparison, KeyChannel, KnownReceipt
from rackstream.oracle.audit.checks.finding import Outcome, Section
from rackstream.oracle.audit.checks.receipt_source import ReceiptSource
from rackstream.oracle.audit.system_audit import AuditResult, receipt_domain
from tests.support.contracts import x402
from tests.support.contracts.revenue import IncomeCluster
from tests.support.contracts.scenario import USD
from tests.support.deployments.record import Record
from tests.support.features.auditing import audited, deployment_of, only_difference
from tests.support.gateway.receipts import Counter
from tests.support.gateway.x402_receipts import X402Receipts

ALLOCATED = contract_abi("InferencePayments").events["IncomeAllocated"].topic


@pytest.fixture(scope="module")
def sold(
    record: Record,
    income_cluster: IncomeCluster,
    counter: Counter,
    keeper: AccountAPI,
    customer: AccountAPI,
    session_key: LocalAccount,
) -> Sequence[Sequence[ProvenReceipt]]:
    """Two batches of vouchers and two of x402, one of them unused, and one reported later."""
    batches = []
    for amounts in ((7, USD), (2 * USD, 9, 11)):
        receipts = [
            counter.receipt(customer, session_key, income_cluster.cluster_id, amount)
            for amount in amounts
        ]
        batches.append(counter.proven(receipts))
        assert batches[-1][0].root is not None
        counter.collect(customer, session_key, receipts, batches[-1][0].root)
    system = record.system()
    till = x402.SettlingGateway(
        system.settler, system.stablecoin, keeper, income_cluster.cluster_id
    )
    exact = X402Receipts(till, counter)
    batches.append(exact.settle((customer, 5 * USD, 2 * USD, 1), (customer, 50, 50, 2)))
    batches.append(exact.settle((customer, 40, 0, 4)))
    later = customer, 3 * USD, USD, 3
    entries = exact.ahead(later).entries
    batches.append(exact.proven([exact.receipt(*later)]))
    assert batches[-1][0].root is not None
    till.allocate(entries, {0: 2 * USD}, batches[-1][0].root)
    return batches


@pytest.fixture
def folder(sold: Sequence[Sequence[ProvenReceipt]], counter: Counter, tmp_path: Path) -> Path:
    """The batches as the gateway publishes them, and the customer's receipts."""
    for number, batch in enumerate(sold, 1):
        messages = [signed.receipt.message(counter.domain) for signed in batch]
        leaves = sorted(message.struct_hash for message in messages)
        root = batch[0].root
        assert root is not None
        summary = BatchSummary(
            BatchKind.VOUCHERS, number, batch[0].receipt.gateway, root, None, None, 0, True,
            len(leaves),
        )  # fmt: skip
        write(tmp_path / f"batch-{number}.json", PublishedBatch(summary, leaves).to_json())
        receipts = [
            {
                "receipt": one.receipt.to_json(),
                "leaf": to_hex(message.struct_hash),
                "signature": to_hex(one.signature),
                "collection": {"root": to_hex(root), "proof": [to_hex(node) for node in one.proof]},
            }
            for one, message in zip(batch, messages, strict=True)
        ]
        write(tmp_path / "mine" / f"receipts-{number}.json", {"receipts": receipts, "next": None})
    return tmp_path


def write(path: Path, content: Any) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_text(json.dumps(content))


def edit_json(path: Path, change: Any) -> None:
    content = json.loads(path.read_text())
    change(content)
    write(path, content)


async def audit_of(record: Record, folder: Path, **options: Any) -> AuditResult:
    source = ReceiptSource(receipt_domain(deployment_of(record.system())))
    source.add_folder(folder)
    return await audited(record.system(), source, **options)


async def test_run__all_batches_and_receipts__agree(record, folder):
    result = await audit_of(record, folder)
    assert not result.of(Outcome.DIFFERS), result.of(Outcome.DIFFERS)
    # Amounts, root and charges of each of the five batches.
    assert result.counts(Section.RECEIPTS) == {
        Outcome.AGREES: 3 * 5,
        Outcome.DIFFERS: 0,
        Outcome.UNCHECKED: 0,
    }


async def test_run__one_receipt_changed__names_its_file_and_transaction(record, folder):
    def cheaper(page: Any) -> None:
        page["receipts"][1]["receipt"]["chargeUsd6"] = "8"

    edit_json(folder / "mine" / "receipts-2.json", cheaper)
    found, line = only_difference(await audit_of(record, folder))
    assert found.subject == "receipt in mine/receipts-2.json, number 2"
    assert "signed by" in str(line.found)
    assert found.place.tx_hash is not None


async def test_run__one_leaf_changed__its_batch_has_another_root(record, folder):
    def other_leaf(batch: Any) -> None:
        batch["leaves"][0] = "0x" + "11" * 32

    edit_json(folder / "batch-3.json", other_leaf)
    found, line = only_difference(await audit_of(record, folder))
    assert line.name == "Merkle root"
    assert found.place.block is not None


async def test_run__one_batch_missing__is_listed_with_how_to_get_it(record, folder):
    (folder / "batch-2.json").unlink()
    result = await audit_of(record, folder)
    assert not result.of(Outcome.DIFFERS)
    missing = result.of(Outcome.UNCHECKED)[0]
    assert "was not given" in missing.reason
    assert missing.place.tx_hash is not None
    assert "--receipts" in missing.remedy
    # The customer's three receipts of that batch have proofs under its root.
    proven = [finding for finding in result.of(Outcome.AGREES) if "receipt 0x" in finding.subject]
    assert len(proven) == 3


async def test_run__gateway_collected_more_than_receipts_charge__is_found(
    record, folder, counter, customer, session_key
):
    root = json.loads((folder / "batch-2.json").read_text())["root"]
    spent = counter.till.collected(customer, session_key)
    counter.till.collect(
        counter.till.voucher(customer, session_key, spent + 5), root=bytes.fromhex(root[2:])
    )
    found, line = only_difference(await audit_of(record, folder))
    assert line.name.split(",")[0] == "collected beyond receipts"
    assert line.found == 5
    assert Address(str(counter.till.gateway.address)) in found.subject


async def test_run__old_voucher_sent_again__agrees(record, folder, counter, customer, session_key):
    """One batch collects a new voucher, and then an older one for a lower total."""
    till = counter.till
    spent = till.collected(customer, session_key)
    old = till.voucher(customer, session_key, spent - 7)
    new = till.voucher(customer, session_key, spent + 5)
    till.collect(new, old)
    result = await audit_of(record, folder)
    assert not [finding for finding in result.of(Outcome.DIFFERS) if "amounts" in finding.subject]


async def test_run__collected_through_another_contract__counts_for_the_charges(
    record, folder, counter, customer, session_key, monkeypatch
):
    async def other_contract(*_: object) -> None:
        """Transactions do not call the contract directly."""

    monkeypatch.setattr(ChainClient, "calldata", other_contract)
    root = json.loads((folder / "batch-2.json").read_text())["root"]
    spent = counter.till.collected(customer, session_key)
    counter.till.collect(
        counter.till.voucher(customer, session_key, spent + 5), root=bytes.fromhex(root[2:])
    )
    result = await audit_of(record, folder)
    _, line = only_difference(result)
    assert line.found == 5
    unchecked = result.of(Outcome.UNCHECKED)
    assert len(unchecked) == 2 + 1  # The two voucher batches in `folder`, and this collection.
    assert all("another contract collected them" in finding.reason for finding in unchecked)


async def test_run__stranger_collects_with_the_same_root__is_not_mixed_up(
    record, folder, counter, other_holder
):
    root = json.loads((folder / "batch-2.json").read_text())["root"]
    counter.till.at(other_holder).collect(root=bytes.fromhex(root[2:]))
    result = await audit_of(record, folder)
    assert not result.of(Outcome.DIFFERS)
    (unknown,) = result.of(Outcome.UNCHECKED)
    assert str(other_holder.address) in unknown.subject


async def test_run__key_paid_another_cluster_before__agrees(record, folder, income_cluster):
    roots = []

    def elsewhere(log: Log) -> list[Log]:
        """The first collection was for another cluster."""
        if log.topics[0] != ALLOCATED:
            return [log]
        event, _cluster, gateway, root = log.topics
        roots.append(root)
        if root != roots[0]:
            return [log]
        return [replace(log, topics=(event, word(99), gateway, root))]

    result = await audit_of(
        record, folder, clusters=[ClusterId(income_cluster.cluster_id)], change=elsewhere
    )
    assert result.counts(Section.RECEIPTS) == {
        Outcome.AGREES: 3 * 4,  # Three checks for each of the other four batches.
        Outcome.DIFFERS: 0,
        Outcome.UNCHECKED: 0,
    }


async def test_run__others_pay_under_the_same_root__agrees(record, folder):
    def paid_twice(log: Log) -> list[Log]:
        """The same transaction pays the cluster again: the gateway, then somebody else."""
        if log.topics[0] != ALLOCATED:
            return [log]
        stranger = (*log.topics[:2], word(7), log.topics[3])
        return [replace(log, topics=stranger), log, log]

    result = await audit_of(record, folder, change=paid_twice)
    assert not result.of(Outcome.DIFFERS)


def test_add_folder__last_page_of_a_list__has_all_receipts_of_its_key(
    record, folder, customer, session_key, counter
):
    def read() -> ReceiptSource:
        source = ReceiptSource(receipt_domain(deployment_of(record.system())))
        source.add_folder(folder)
        return source

    payer = Address(str(customer.address))
    key = Address(session_key.address)
    channel = KeyChannel.of(payer, key, counter.signer.address)
    assert read().listed_until[channel] == 1  # The `served_at` time of every test receipt.

    # With a cursor to a further page, the list is no longer known to be complete.
    for page in (folder / "mine").iterdir():
        edit_json(page, lambda content: content.update(next="07" * 16))
    assert not read().listed_until


def test_add_folder__another_file__is_refused_by_name(record, tmp_path):
    write(tmp_path / "package.json", {"name": "something else"})
    source = ReceiptSource(receipt_domain(deployment_of(record.system())))
    with pytest.raises(InvalidInput, match=r"package\.json"):
        source.add_folder(tmp_path)


# -- charges, with plain data ---------------------------------------------------------------------

GATEWAY, STRANGER, PAYER, KEY = (Address(f"0x{digit * 40}") for digit in "1234")
ROOT, NONCE = Digest(b"\x01" * 32), Digest(b"\x02" * 32)
LEAVES = [Digest(bytes([number]) * 32) for number in range(9)]
CHANNEL = KeyChannel.of(PAYER, KEY, GATEWAY)


def receipt_of(charge_usd6: int, **changes: Any) -> KnownReceipt:
    return KnownReceipt(bytes(16), GATEWAY, PAYER, KEY, charge_usd6, None, 1, 0)._replace(**changes)


def excess_of(compared: Comparison) -> list[int]:
    return [int(line.found) for line in compared.excess]


def test_charges__leaf_twice_in_a_batch_and_in_another__counts_once():
    """A receipt for 10 explains a collection of 10, however often it is listed. The excess of
    collecting 20 is reported only once."""
    charges = Charges({LEAVES[0]: receipt_of(charge_usd6=10)}, listed_until={})
    charges.add(STRANGER, ROOT, [LEAVES[0]])
    charges.add(GATEWAY, ROOT, [LEAVES[0], LEAVES[0]])
    assert not excess_of(charges.compare_vouchers({CHANNEL: 10}, at=5))
    charges.add(GATEWAY, LEAVES[8], [LEAVES[0]])
    assert excess_of(charges.compare_vouchers({CHANNEL: 20}, at=6)) == [10]
    # It is reported once.
    assert not excess_of(charges.compare_vouchers({CHANNEL: 20}, at=7))


def test_charges__leaves_of_others__only_keys_with_all_receipts_are_compared():
    """All receipts of `CHANNEL` are known up to the time 100, and they total 10."""
    other = CHANNEL._replace(key_tail=9)
    charges = Charges({LEAVES[0]: receipt_of(charge_usd6=10)}, listed_until={CHANNEL: 100})
    charges.add(GATEWAY, ROOT, LEAVES[:2])
    found = charges.compare_vouchers({CHANNEL: 10, other: 5}, at=100)
    assert found == Comparison(compared=1, unknown=1, excess=[])
    # A receipt after the newest given one can explain it.
    found = charges.compare_vouchers({CHANNEL: 13}, at=101)
    assert found == Comparison(compared=0, unknown=1, excess=[])

    # At the time 100 no receipt can be missing, so the same 13 are too much.
    assert excess_of(charges.compare_vouchers({CHANNEL: 13, other: 5}, at=100)) == [13 - 10]


def test_charges__batch_missing__its_receipts_can_explain_the_amount():
    charges = Charges({LEAVES[0]: receipt_of(charge_usd6=10)}, listed_until={CHANNEL: 100})
    charges.add(GATEWAY, ROOT, leaves=None)
    found = charges.compare_vouchers({CHANNEL: 10}, at=5)
    assert found == Comparison(compared=0, unknown=1, excess=[])
    assert excess_of(charges.compare_vouchers({CHANNEL: 11}, at=5)) == [11]


def exact_batch(*payments: tuple[Address, int, Digest] | None) -> ExactBatch:
    return ExactBatch(
        tuple(
            payment and SettledPayment(payment[0], payment[1], int.from_bytes(payment[2]))
            for payment in payments
        )
    )


def exact_receipt(charge_usd6: int, nonce: Digest = NONCE) -> KnownReceipt:
    return receipt_of(charge_usd6, id=receipt_id_of(PAYER, nonce), key=NOBODY)


def credit(payer: Address, amount: int) -> int:
    return int(payer, 16) << 96 | amount


def test_charges__x402_payment_without_its_credit__is_found():
    """The payer paid 10 and used 3, so 7 must be credited. The stranger's receipt is unknown."""
    charges = Charges({LEAVES[0]: exact_receipt(charge_usd6=3)}, listed_until={})
    charges.add(GATEWAY, ROOT, LEAVES[:2], is_x402=True)
    batch = exact_batch((PAYER, 10, NONCE), (STRANGER, 10, NONCE))
    found = charges.compare_x402(GATEWAY, batch, [credit(PAYER, amount=7)], LEAVES[:2])
    assert found == Comparison(compared=1, unknown=1, excess=[])

    too_little = charges.compare_x402(GATEWAY, batch, [credit(PAYER, amount=5)], LEAVES[:2])
    assert excess_of(too_little) == [7 - 5]


def test_charges__x402_payment_failed_or_settled_by_others__agrees():
    """Of three payments, the first failed (None), the second paid exactly its charge, and the third
    is not in this batch. Only the second is compared."""
    receipts = {leaf: exact_receipt(charge_usd6=3, nonce=leaf) for leaf in LEAVES[:3]}
    charges = Charges(receipts, listed_until={})
    charges.add(GATEWAY, ROOT, LEAVES[:3], is_x402=True)
    batch = exact_batch(None, (PAYER, 3, LEAVES[1]))
    found = charges.compare_x402(GATEWAY, batch, [], LEAVES[:3])
    assert found == Comparison(compared=1, unknown=0, excess=[])


def test_charges__x402_payment_unused__must_be_credited():
    leaves = [LEAVES[0], unused_hash_of(PAYER, NONCE)]
    charges = Charges({}, listed_until={})
    charges.add(GATEWAY, ROOT, leaves, is_x402=True)
    batch = exact_batch((PAYER, 10, NONCE))
    found = charges.compare_x402(GATEWAY, batch, [credit(PAYER, amount=10)], leaves)
    assert found == Comparison(compared=1, unknown=0, excess=[])
    assert excess_of(charges.compare_x402(GATEWAY, batch, [credit(PAYER, amount=9)], leaves)) == [1]
