"""Sells the tokens of the GPUs that are not leased, and checks these sales against the trace.

    (busy time − busy time of the leased GPUs) × throughput = gateway's tokens + wholesale tokens

The oracle reports only the whole cluster, so the leased GPUs' busy time comes from the trace.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.views import MeterReading
from rackstream.domain.payments.prices import Price
from rackstream.domain.revenue.sale_note import SaleNote, find_notes
from rackstream.domain.signing.codec import json_integer
from rackstream.simulate.demo.equation import Equation, equal
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.customers.request_plan import RequestPlan
from rackstream.simulate.localnet.customers.wholesale import (
    TOKENS_PER_GPU_SECOND,
    WHOLESALE_MODEL,
    WHOLESALE_PRICE,
    Tokens,
    WholesaleCustomer,
)
from rackstream.simulate.localnet.setup.actors import Actors


@dataclass(frozen=True)
class WholesaleResult:
    """The totals of the wholesale invoices on chain, and the busy time of the leased GPUs."""

    invoices: int
    tokens: Tokens
    income_usd6: int
    leased_gpu_seconds: int

    def equations(self, busy_gpu_seconds: int, by_gateway: Tokens) -> list[Equation]:
        """Check the invoices against the trace's busy time and the tokens in the receipts."""
        unleased = busy_gpu_seconds - self.leased_gpu_seconds
        return [
            equal(
                "wholesale tokens in = unleased busy time × throughput − the gateway's tokens",
                max(unleased * TOKENS_PER_GPU_SECOND.input - by_gateway.input, 0),
                self.tokens.input,
            ),
            equal(
                "wholesale tokens out = unleased busy time × throughput − the gateway's tokens",
                max(unleased * TOKENS_PER_GPU_SECOND.output - by_gateway.output, 0),
                self.tokens.output,
            ),
            equal(
                "wholesale income = tokens in the payments' notes × price, rounded up",
                WHOLESALE_PRICE.charge_up_usd6(self.tokens.input, self.tokens.output),
                self.income_usd6,
            ),
        ]

    def to_json(self) -> dict[str, Any]:
        return {
            "model": WHOLESALE_MODEL,
            "invoices": self.invoices,
            "tokens": _in_and_out(self.tokens),
            "tokensPerBusyGpuSecond": _in_and_out(TOKENS_PER_GPU_SECOND),
            "priceUsd6PerMillionTokens": _in_and_out(WHOLESALE_PRICE),
            "leasedBusyGpuSeconds": self.leased_gpu_seconds,
            "incomeUsd6": json_integer(self.income_usd6),
        }


def _in_and_out(pair: Tokens | Price) -> dict[str, int | str]:
    return {"in": json_integer(pair.input), "out": json_integer(pair.output)}


class DemoWholesale:
    """The demo's wholesale sales. `leased_hours` has the leased GPUs' busy seconds in each hour."""

    def __init__(
        self, opened: LocalCluster, actors: Actors, plan: RequestPlan, leased_hours: Sequence[int]
    ) -> None:
        by_gateway = Tokens(
            sum(request.context_tokens for request in plan.requests),
            sum(request.generated_tokens for request in plan.requests),
        )
        self._customer = WholesaleCustomer(actors, opened.cluster_id, by_gateway)
        self._platform = actors.platform
        self._first_epoch = opened.first_epoch
        self._leased_hours = leased_hours

    def leased_gpu_seconds(self, epoch: int) -> int:
        """Return the leased GPUs' total busy time up to the end of `epoch`."""
        return sum(self._leased_hours[: epoch - self._first_epoch + 1])

    async def pay(self, reading: MeterReading) -> None:
        leased = self.leased_gpu_seconds(reading.epoch)
        await self._customer.pay(reading.billable_gpu_seconds - leased)

    async def result(self) -> WholesaleResult:
        """Read the invoices from the chain. Raises Unavailable or ChainError."""
        payments = (await self._customer.invoices()).values()
        notes = [await self._note_of(payment) for payment in payments]
        return WholesaleResult(
            invoices=len(payments),
            tokens=Tokens(
                sum(note.input_tokens or 0 for note in notes if note),
                sum(note.output_tokens or 0 for note in notes if note),
            ),
            income_usd6=sum(payment.fields["amountUsd6"] for payment in payments),
            leased_gpu_seconds=sum(self._leased_hours),
        )

    async def _note_of(self, payment: DecodedEvent) -> SaleNote | None:
        arguments = (payment.fields[name] for name in ("clusterId", "amountUsd6", "kind", "ref"))
        waterfall = self._platform.waterfall
        call = waterfall.encode("receiveIncome", *arguments)
        calldata = await waterfall.client.calldata(payment.log.tx_hash, payment.log.block_number)
        return find_notes(calldata, call[4:], {call[:4]: 0})[0]
