"""Builds the tables that show where a payment went."""

from fractions import Fraction

from rackstream.domain.formatting import fine_dollars, units, utc
from rackstream.domain.revenue.payment_trace import (
    EVENTS,
    PLACES,
    Part,
    PaymentTrace,
)
from rackstream.domain.signing.codec import to_hex
from rackstream.kit.cli.tables import Table, facts_of, numbers, table_of, text_cell


def trace_tables(trace: PaymentTrace) -> list[Table]:
    """Build tables of a traced payment: the request, its events, and where the money is now."""
    receipt = trace.receipt
    facts = facts_of(f"Request {receipt.id.hex()}")
    for name, value in (
        ("charge", fine_dollars(Fraction(receipt.charge_usd6), 6)),
        ("time", utc(receipt.served_at)),
        ("tokens", f"{receipt.input_tokens:,} input, {receipt.output_tokens:,} output"),
        ("model", f"{text_cell(receipt.model)}, on cluster {receipt.cluster_id}"),
        ("payer", receipt.payer),
        ("gateway", receipt.gateway),
        *_transferred(trace),
    ):
        facts.add_row(name, value)
    steps = table_of("Events", "event", "time", "transaction")
    numbers(steps, "of this payment", "in total")
    for step in trace.steps:
        steps.add_row(
            EVENTS[step.event],
            f"{utc(step.at)}\n[dim]block {step.block}[/dim]",
            to_hex(step.tx_hash),
            fine_dollars(step.amount),
            fine_dollars(Fraction(step.of_usd6), 6),
        )
    title = f"Where the dollars are at block {trace.block}, {utc(trace.at)}"
    places = table_of(title, "place", "recipient")
    numbers(places, "dollars", "exactly, in $0.000001")
    for part in trace.parts:
        places.add_row(
            PLACES[part.place], _recipient(part), fine_dollars(part.amount), _exactly(part.amount)
        )
    places.add_section()
    paid = Fraction(trace.paid_usd6)
    places.add_row("total", "", fine_dollars(paid), _exactly(paid))
    return [facts, steps, places] if trace.steps else [facts, places]


def _transferred(trace: PaymentTrace) -> list[tuple[str, str]]:
    """Return the table rows about an x402 payment, or none for a payment by voucher."""
    transfer = trace.transfer
    if transfer is None:
        return []
    paid = f"{fine_dollars(Fraction(transfer.value_usd6), 6)}, to {transfer.pay_to}"
    return [("paid by x402", paid), ("authorisation nonce", to_hex(transfer.nonce))]


def _recipient(part: Part) -> str:
    lines = [part.who or ""]
    if part.until is not None:
        lines = [f"holders until {utc(part.until)}"]
    if part.payee is not None:
        lines.append(f"[dim]{'assigned to' if part.is_assigned else 'paid to'} {part.payee}[/dim]")
    return "\n".join(lines)


def _exactly(amount: Fraction) -> str:
    whole, rest = divmod(amount.numerator, amount.denominator)
    if not rest:
        return units(whole)
    fraction = f"{rest}/{amount.denominator}"
    return f"{units(whole)}\n[dim]+ {fraction}[/dim]" if whole else fraction
