"""Finds a statement's paid lines. Each payment on chain has the hash of its line's reference.

A line also counts as paid if it was paid under another reference. That reference may differ in
letter case, come from another export, or come from the column that release 0.4.0 used.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from unicodedata import normalize

from rackstream.chain.platform import Platform
from rackstream.domain.revenue.outside_income import line_id, unpack_line
from rackstream.errors import Conflict
from rackstream.features.income.statements.lines import Line, describe_days
from rackstream.formatting import SECONDS_A_DAY, price


@dataclass
class Paid:
    """The total paid under one reference. `days` is the period that the first payment covers, if
    known. `on_day` is the day on which the last payment was made; None if it was not looked up."""

    usd6: int = 0
    days: range | None = None
    on_day: int | None = None


@dataclass
class Comparison:
    """The result of comparing a statement's lines with the payments on chain.

    Attributes:
        due: The amount to pay for each line.
        paid: The number of lines that are already paid in full and have not changed.
        paid_usd6: The amount already paid, summed over all lines.
        changed: A sentence for each paid line that the file now states differently.
        renamed: Maps a line's reference to the other reference under which the line was paid.
    """

    due: dict[Line, int] = field(default_factory=dict)
    paid: int = 0
    paid_usd6: int = 0
    changed: list[str] = field(default_factory=list)
    renamed: dict[str, str] = field(default_factory=dict)


async def read_payments(
    platform: Platform, cluster_id: int, lines: Sequence[Line]
) -> dict[bytes, Paid]:
    """Read all past payments to a cluster, summed by the hash of their reference (`line_id`)."""
    await platform.cluster(cluster_id)
    dated = {line_id(alias) for line in lines for alias in line.aliases if alias != line.reference}
    payments: dict[bytes, Paid] = {}
    async for event in platform.waterfall.newest_first(
        ["IncomeReceived"], from_block=platform.block_of("Waterfall"), first_indexed=cluster_id
    ):
        # `income pay --ref` stores the text itself instead of its hash.
        text = event.fields["ref"].rstrip(b"\0").decode(errors="replace")
        key, days = unpack_line(event.fields["ref"]) or (line_id(text), None)
        paid = payments.setdefault(key, Paid())
        paid.usd6, paid.days = paid.usd6 + event.fields["amountUsd6"], days or paid.days
        if key in dated and paid.on_day is None:
            at = event.log.time or (await platform.client.block(event.log.block_number)).time
            paid.on_day = at // SECONDS_A_DAY
    return payments


def compare(
    lines: Sequence[Line],
    payments: Mapping[bytes, Paid],
    withdrawn: Mapping[str, str],
    *,
    top_up: bool = False,
    new: Collection[str] = (),
) -> Comparison:
    """Compare a statement's lines with past payments.

    With `top_up`, the difference is due if a paid line's amount has grown. A line whose reference
    is in `new` is never matched with a payment under another reference. Raises Conflict if several
    lines match the same payment.
    """

    def of(reference: str) -> Paid:
        return payments.get(line_id(reference), Paid())

    result = Comparison(renamed=_renamed(lines, payments, new))
    for line in lines:
        reference = result.renamed.get(line.reference, line.reference)
        whole = of(line.whole).usd6 if line.whole else 0
        paid = whole + sum(of(ref).usd6 for ref in (reference, *line.parts))
        paid_days = of(reference).days or line.days
        may_be_new = reference != line.reference and paid_days != line.days
        result.paid_usd6 += min(paid, line.usd6)
        if whole >= line.usd6 or (paid, paid_days) == (line.usd6, line.days):
            result.paid += 1
        elif not paid or (top_up and paid < line.usd6 and not may_be_new):
            # Pay the rest under the same reference, so that the next import finds both.
            result.due[replace(line, reference=reference)] = line.usd6 - paid
        else:
            remedy = " --top-up pays the difference." if paid < line.usd6 else ""
            if may_be_new:
                remedy = f" If {reference!r} was another line, add --new {line.reference!r}."
            result.changed.append(
                f"{line.reference} has changed: {price(paid)} was paid for"
                f" {describe_days(paid_days)}, and the file says {price(line.usd6)} for"
                f" {describe_days(line.days)}.{remedy}"
            )
    taken = set(result.renamed.values())
    result.changed += [
        f"{reference} has changed: {price(usd6)} was paid, and the file leaves it out ({reason})."
        " Nothing can be taken back."
        for reference, reason in withdrawn.items()
        if reference and reference not in taken and (usd6 := of(reference).usd6)
    ]
    return result


def _renamed(
    lines: Sequence[Line], payments: Mapping[bytes, Paid], new: Collection[str]
) -> dict[str, str]:
    """Map each unpaid line to another reference under which it was paid, if there is one."""
    own = {line.reference for line in lines}
    matched: dict[str, str] = {}
    for line in lines:
        if line.reference in new or line_id(line.reference) in payments:
            continue
        for alias in (text for ref in (line.reference, *line.aliases) for text in _spellings(ref)):
            paid = payments.get(line_id(alias))
            if paid is None or alias in own or _was_paid_too_early(line, paid):
                continue
            if (other := matched.setdefault(alias, line.reference)) != line.reference:
                raise Conflict(
                    f"the lines {other!r} and {line.reference!r} both match the payment of"
                    f" {price(paid.usd6)} that was made as {alias!r}. Name each line that it did"
                    " not pay with --new",
                    value=alias,
                )
            break
    return {reference: alias for alias, reference in matched.items()}


def _spellings(text: str) -> list[str]:
    composed, decomposed = normalize("NFC", text), normalize("NFD", text)
    return [text, text.upper(), text.lower(), text.title(), composed, decomposed]


def _was_paid_too_early(line: Line, paid: Paid) -> bool:
    """Whether the payment was made before the line's period, and so was for another line. Lines of
    different months can share a reference, such as "Rent"."""
    if paid.days is None or paid.on_day is None:
        return False
    return max(paid.on_day + 1, paid.days[-1]) < line.days.start
