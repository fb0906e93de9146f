"""Checks inference payments from the recorded request to the cluster's income, exact to the unit.

    recorded tokens × quoted price = billed to customers = charged in receipts
        = collected from vouchers + paid by x402 − credited
        = income of the cluster + the platform's fee + the model's royalty
        = deposited + paid by x402 − balances left

The terms come from independent sources: the trace, the answers, the gateway's database, the events
of two contracts, and token balances.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import median_low
from typing import Any

from rackstream.domain.errors import BadSignature, Incoherent
from rackstream.domain.payments.prices import Price, gateway_domain
from rackstream.domain.revenue.payment_trace import ProvenReceipt
from rackstream.domain.signing.codec import json_integer
from rackstream.domain.types import BPS
from rackstream.simulate.demo.equation import Equation, equal
from rackstream.simulate.demo.income import Collection, Income, Settlement
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import (
    INFERENCE_FUNDS_USD6,
    PRICE,
    ROYALTY_BPS,
    LocalCluster,
)
from rackstream.simulate.localnet.customers.inference import Bill, Charged
from rackstream.simulate.localnet.customers.request_plan import RequestPlan
from rackstream.simulate.localnet.customers.wholesale import Tokens
from rackstream.simulate.localnet.dev_accounts import Account


@dataclass(frozen=True)
class PaymentTotals:
    """Totals of one payment method, in 10⁻⁶ dollars.

    Attributes:
        repeats: Number of requests that were sent again.
        cut_off_usd6: Charges for answers that a gateway crash interrupted. It is set to 0 if no
            request was repeated: an extra charge then has no explanation, and must fail the check.
        taken_usd6: The amount collected from vouchers, or paid by x402 and used.
        batches: Number of batches that collected or settled the payments.
    """

    requests: int
    billed_usd6: int
    repeats: int
    cut_off_usd6: int
    taken_usd6: int
    batches: int
    gas: int

    @property
    def gas_per_request(self) -> int:
        """The average gas per request, rounded up; 0 if there were no requests."""
        return -(-self.gas // max(self.requests, 1))

    def to_json(self) -> dict[str, int | str]:
        return {
            "requests": self.requests,
            "billedUsd6": json_integer(self.billed_usd6),
            "repeats": self.repeats,
            "cutOffUsd6": json_integer(self.cut_off_usd6),
            "takenUsd6": json_integer(self.taken_usd6),
            "batches": self.batches,
            "gas": self.gas,
            "gasPerRequest": self.gas_per_request,
        }


@dataclass(frozen=True)
class Sales:
    opened: LocalCluster
    plan: RequestPlan
    bills: Sequence[Bill]
    repeats: Mapping[Account, int]
    receipts: Sequence[ProvenReceipt]
    charged: Charged
    income: Income
    price: Price = PRICE

    @property
    def tokens(self) -> Tokens:
        """The tokens that the receipts charge for."""
        return Tokens(
            sum(proven.receipt.input_tokens for proven in self.receipts),
            sum(proven.receipt.output_tokens for proven in self.receipts),
        )

    @property
    def billed_usd6(self) -> int:
        return sum(bill.charge_usd6 for bill in self.bills)

    @property
    def by_voucher(self) -> PaymentTotals:
        return self._takings(self.income.collections, self.charged.spent_usd6, is_exact=False)

    @property
    def by_x402(self) -> PaymentTotals:
        return self._takings(self.income.settlements, self.income.used_usd6, is_exact=True)

    def _takings(
        self, taken: Sequence[Collection | Settlement], charged_usd6: int, *, is_exact: bool
    ) -> PaymentTotals:
        bills = [
            bill
            for bill in self.bills
            if (bill.customer is dev_accounts.PAYER_BY_REQUEST) is is_exact
        ]
        billed = sum(bill.charge_usd6 for bill in bills)
        repeats = sum(
            times
            for who, times in self.repeats.items()
            if (who is dev_accounts.PAYER_BY_REQUEST) is is_exact
        )
        return PaymentTotals(
            requests=len(bills),
            billed_usd6=billed,
            repeats=repeats,
            cut_off_usd6=charged_usd6 - billed if repeats else 0,
            taken_usd6=sum(batch.amount_usd6 for batch in taken),
            batches=len(taken),
            gas=sum(batch.gas for batch in taken),
        )

    @property
    def prices_usd6(self) -> tuple[int, int]:
        """The median and the maximum price of a request."""
        charges = [bill.charge_usd6 for bill in self.bills]
        return median_low(charges), max(charges)

    @property
    def dearest(self) -> ProvenReceipt:
        return max(self.receipts, key=lambda proven: proven.receipt.charge_usd6)


def equations_of_sales(sales: Sales) -> list[Equation]:
    asked = sales.plan.requests
    receipts = sales.receipts
    income = sales.income
    quoted = [
        sales.price.charge_up_usd6(sent.context_tokens, sent.generated_tokens) for sent in asked
    ]
    by_voucher = sales.by_voucher
    by_x402 = sales.by_x402
    deposited = INFERENCE_FUNDS_USD6 * len(dev_accounts.DEPOSITORS)
    charged = [proven.receipt for proven in receipts]
    return [
        equal("requests of the trace = answered and paid", len(asked), len(sales.bills)),
        equal(
            "tokens in: recorded = charged",
            sum(request.context_tokens for request in asked),
            sales.tokens.input,
        ),
        equal(
            "tokens out: recorded = charged",
            sum(request.generated_tokens for request in asked),
            sales.tokens.output,
        ),
        equal(
            "billed to customers = recorded tokens × quoted price, each rounded up",
            sum(quoted),
            sales.billed_usd6,
        ),
        equal(
            "charged in receipts = billed to customers",
            sales.billed_usd6,
            sum(receipt.charge_usd6 for receipt in charged),
        ),
        equal(
            "receipts signed by the gateway and proven by a root on chain",
            len(sales.bills),
            sum(_is_proven(proven, sales) for proven in receipts),
        ),
        equal(
            "collected from vouchers = billed to voucher customers",
            by_voucher.billed_usd6 + by_voucher.cut_off_usd6,
            by_voucher.taken_usd6,
        ),
        equal(
            "paid by x402 − credited = billed to x402 customers",
            by_x402.billed_usd6 + by_x402.cut_off_usd6,
            by_x402.taken_usd6,
        ),
        *(
            Equation(
                f"charged for answers that were cut off, {way}",
                f"0 to {taking.repeats * max(quoted, default=0)}",
                f"{taking.cut_off_usd6:,}",
                0 <= taking.cut_off_usd6 <= taking.repeats * max(quoted, default=0),
            )
            for way, taking in (("by voucher", by_voucher), ("by x402", by_x402))
        ),
        equal(
            "charged by the gateway and not collected",
            0,
            sales.charged.spent_usd6 - income.collected_usd6,
        ),
        equal(
            "collected + used by x402"
            " = the waterfall's income of inference + the platform's fee + the royalty",
            by_voucher.taken_usd6 + by_x402.taken_usd6,
            income.inference_usd6 + income.fee_usd6 + income.royalty_usd6,
        ),
        equal(
            "owed to the model's owner = royalty × each batch, each rounded down",
            sum(batch.amount_usd6 * ROYALTY_BPS // BPS for batch in income.batches),
            income.royalty_usd6,
        ),
        equal(
            "customers' balances for inference = deposited − collected + credited",
            deposited - by_voucher.taken_usd6 + income.transferred_usd6 - income.used_usd6,
            income.balances_usd6,
        ),
        equal("paid by x402 and not passed on", 0, income.pending_usd6),
        equal(
            "stablecoin in InferencePayments = balances + the platform's fee + the royalty",
            income.balances_usd6 + income.fee_usd6 + income.royalty_usd6,
            income.held_usd6,
        ),
    ]


def _is_proven(proven: ProvenReceipt, sales: Sales) -> bool:
    """Whether a receipt's signature, Merkle proof and on-chain root are valid."""
    opened = sales.opened
    try:
        proven.verify(gateway_domain(opened.chain_id, opened.payments))
    except BadSignature, Incoherent:
        return False
    return (
        proven.receipt.gateway == dev_accounts.GATEWAY.address
        and proven.root is not None
        and any(proven.root == batch.root for batch in sales.income.batches)
    )


def summary_of_sales(sales: Sales) -> dict[str, Any]:
    """Build the `inference` section of `summary.json`. Amounts are in 10⁻⁶ dollars."""
    median, most = sales.prices_usd6
    return {
        "trace": {
            "name": sales.plan.name,
            "recorded": sales.plan.recorded,
            "leftOut": sales.plan.left_out,
            "rowsWithoutTokens": sales.plan.rows_without_tokens,
        },
        "requests": len(sales.bills),
        "tokens": {"in": sales.tokens.input, "out": sales.tokens.output},
        "priceUsd6PerMillionTokens": {"in": sales.price.input, "out": sales.price.output},
        "billedUsd6": json_integer(sales.billed_usd6),
        "byVoucher": sales.by_voucher.to_json(),
        "byX402": {
            **sales.by_x402.to_json(),
            "transferredUsd6": json_integer(sales.income.transferred_usd6),
        },
        "incomeUsd6": json_integer(sales.income.inference_usd6),
        "feeUsd6": json_integer(sales.income.fee_usd6),
        "royaltyUsd6": json_integer(sales.income.royalty_usd6),
        "medianRequestUsd6": median,
        "largestRequestUsd6": most,
    }
