"""Sample sales without any failure: two requests paid by voucher, one by x402."""

from types import SimpleNamespace
from typing import cast

from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.revenue.payment_trace import ProvenReceipt
from rackstream.domain.signing.merkle import MerkleTree
from rackstream.domain.types import BPS, LOCAL_CHAIN_ID, Address, ClusterId, Digest
from rackstream.oracle.recordings.request_trace import LlmRequest
from rackstream.simulate.demo.income import Collection, Income, Settlement
from rackstream.simulate.demo.sales import Sales
from rackstream.simulate.localnet import dev_accounts as actors
from rackstream.simulate.localnet.cluster_setup import (
    INFERENCE_FUNDS_USD6,
    MODEL,
    PRICE,
    ROYALTY_BPS,
    LocalCluster,
)
from rackstream.simulate.localnet.customers.inference import Bill, Charged
from rackstream.simulate.localnet.customers.request_plan import RequestPlan

PAYMENTS = Address("0x" + "5" * 40)
DOMAIN = gateway_domain(LOCAL_CHAIN_ID, PAYMENTS)

HOURS = ((LlmRequest(0, 100, 7), LlmRequest(1, 1, 1)), (LlmRequest(2, 3_333, 11),))
FEE_USD6 = 5
"""The platform's fee on all income."""


_PAYERS = (*actors.DEPOSITORS, actors.PAYER_BY_REQUEST)


def _charge(request: LlmRequest) -> int:
    return PRICE.charge_up_usd6(request.context_tokens, request.generated_tokens)


TRANSFERRED_USD6 = 150_000
"""The x402 payment for the third request, which cost less."""

# Two hours, with two requests and one; each hour is one batch.
ROYALTY_USD6 = sum(sum(map(_charge, hour)) * ROYALTY_BPS // BPS for hour in HOURS)

INFERENCE_USD6 = (
    sum(_charge(request) for hour in HOURS for request in hour) - FEE_USD6 - ROYALTY_USD6
)
"""The cluster's income from the x402 payment."""


def proven(receipts: list[Receipt]) -> list[ProvenReceipt]:
    """Receipts signed by the gateway, with proofs under one root."""
    messages = [one.message(DOMAIN) for one in receipts]
    tree = MerkleTree([Digest(message.struct_hash) for message in messages])
    return [
        ProvenReceipt(
            receipt,
            actors.GATEWAY.signer.sign(message.digest),
            tree.root,
            tree.proof(Digest(message.struct_hash)),
        )
        for receipt, message in zip(receipts, messages, strict=True)
    ]


def _receipt(number: int, request: LlmRequest) -> Receipt:
    customer = _PAYERS[number]
    return Receipt(
        id=number.to_bytes(16),
        gateway=actors.GATEWAY.address,
        payer=customer.address,
        key=customer.address,
        promised_usd6=0,
        cluster_id=ClusterId(1),
        model=MODEL,
        request_hash=Digest(bytes(32)),
        answer_hash=Digest(bytes(32)),
        input_tokens=request.context_tokens,
        output_tokens=request.generated_tokens,
        price=PRICE,
        charge_usd6=_charge(request),
        served_at=1,
    )


def sold(leases_usd6: int) -> Sales:
    """The sales of a cluster that also has this income from leases."""
    plan = RequestPlan("a.csv", HOURS, recorded=3, left_out=0)
    receipts = [_receipt(number, request) for number, request in enumerate(plan.requests)]
    shown = [*proven(receipts[:2]), *proven(receipts[2:])]
    charges = [one.charge_usd6 for one in receipts]
    charged, collected = sum(charges), sum(charges[:2])
    credited = TRANSFERRED_USD6 - charges[2]
    root = shown[0].root
    assert root is not None
    left = INFERENCE_FUNDS_USD6 * len(actors.DEPOSITORS) - collected + credited
    return Sales(
        opened=cast(LocalCluster, SimpleNamespace(chain_id=LOCAL_CHAIN_ID, payments=PAYMENTS)),
        plan=plan,
        bills=[
            Bill(payer, request, receipt.id.hex(), receipt.charge_usd6)
            for payer, request, receipt in zip(_PAYERS, plan.requests, receipts, strict=True)
        ],
        repeats={},
        receipts=shown,
        charged=Charged(collected, collected),
        income=Income(
            leases_usd6=leases_usd6,
            inference_usd6=charged - FEE_USD6 - ROYALTY_USD6,
            fee_usd6=FEE_USD6,
            royalty_usd6=ROYALTY_USD6,
            collected_usd6=collected,
            balances_usd6=left,
            held_usd6=left + FEE_USD6 + ROYALTY_USD6,
            pending_usd6=0,
            collections=(Collection(root, collected, 100_000),),
            settlements=(Settlement(shown[2].root, TRANSFERRED_USD6, credited, 250_001),),
        ),
    )
