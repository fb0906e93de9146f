"""Finds a statement's paid lines. Each payment on chain has the hash of its line's reference.

A line also counts as paid if it was paid under another reference. That reference may differ in
letter case, come from another export, or come from the column that release 0.4.0 used. Where one
of two exports has no references, the same day and amount stop the import.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from unicodedata import normalize

from rackstream.chain.contracts import totals
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.outside_income import line_id, unpack_line
from rackstream.errors import Conflict
from rackstream.features.income.statements.lines import Line, dated, describe_days, stand_in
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
        warnings: A sentence for each due line that may have been paid under another reference.
    """

    due: dict[Line, int] = field(default_factory=dict)
    paid: int = 0
    paid_usd6: int = 0
    changed: list[str] = field(default_factory=list)
    renamed: dict[str, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)


async def read_payments(
    platform: Platform, cluster_id: int, lines: Sequence[Line]
) -> dict[bytes, Paid]:
    """Read all past payments to a cluster, summed by the hash of their reference (`line_id`).
    Raises MissingEvents."""
    await platform.cluster(cluster_id)
    aliases = {
        line_id(alias) for line in lines for alias in line.aliases if alias != line.reference
    }
    payments: dict[bytes, Paid] = {}
    events = await totals.income(platform, cluster_id).events()
    for event in reversed(events):
        key, days = _decode_reference(event.fields["ref"])
        paid = payments.setdefault(key, Paid())
        paid.usd6 += event.fields["amountUsd6"]
        paid.days = days or paid.days
        if key in aliases and paid.on_day is None:
            at = event.log.time
            if not at:
                block = await platform.client.block(event.log.block_number)
                at = block.time
            paid.on_day = at // SECONDS_A_DAY
    return payments


def _decode_reference(ref: bytes) -> tuple[bytes, range | None]:
    """Return a payment's `line_id`, and the days that it covers, if known."""
    if unpacked := unpack_line(ref):
        return unpacked
    # `income pay --ref` stores the text itself instead of its hash.
    text = ref.rstrip(b"\0").decode(errors="replace")
    return line_id(text), None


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
    lines match the same payment, or if a line without a reference may be paid.
    """

    def of(reference: str) -> Paid:
        return payments.get(line_id(reference), Paid())

    last_days = {paid.days[-1] for paid in payments.values() if paid.days}
    lines = [_with_dates(line, payments, last_days, new) for line in lines]
    result = Comparison(renamed=_renamed(lines, payments, new))
    for line in lines:
        reference = result.renamed.get(line.reference, line.reference)
        whole = of(line.whole).usd6 if line.whole else 0
        paid = whole + sum(of(ref).usd6 for ref in (reference, *line.parts))
        paid_days = of(reference).days or line.days
        may_be_new = reference != line.reference and paid_days != line.days
        result.paid_usd6 += min(paid, line.usd6)
        is_unchanged = paid == line.usd6 and paid_days == line.days
        needs_top_up = top_up and paid < line.usd6 and not may_be_new
        if whole >= line.usd6 or is_unchanged:
            result.paid += 1
        elif not paid or needs_top_up:
            # Pay the rest under the same reference, so that the next import finds both.
            result.due[replace(line, reference=reference)] = line.usd6 - paid
        else:
            remedy = " --top-up pays the difference." if paid < line.usd6 else ""
            if may_be_new:
                remedy = f" If {reference!r} was another line, add --new {line.reference!r}."
            elif paid_days[-1] not in line.days:
                other = dated(line.reference, line.days[-1])
                remedy += f" If this is another payment, add --new {other!r}."
            result.changed.append(
                f"{line.reference} has changed: {price(paid)} was paid for"
                f" {describe_days(paid_days)}, and the file says {price(line.usd6)} for"
                f" {describe_days(line.days)}.{remedy}"
            )
    taken = set(result.renamed.values())
    for reference, reason in withdrawn.items():
        if not reference or reference in taken:
            continue
        if usd6 := of(reference).usd6:
            result.changed.append(
                f"{reference} has changed: {price(usd6)} was paid, and the file leaves it out"
                f" ({reason}). Nothing can be taken back."
            )
    listed = {line.reference for line in lines} | taken
    unpaid = [
        line for line in result.due if line.reference not in new and not of(line.reference).usd6
    ]
    result.warnings = _find_twins(unpaid, payments, listed)
    return result


def _with_dates(
    line: Line, payments: Mapping[bytes, Paid], last_days: Collection[int], new: Collection[str]
) -> Line:
    """Apply the dated references of a text such as "Rent", which was first paid for other days."""
    first = payments.get(line_id(line.reference))
    if first is None or first.days is None or first.days == line.days:
        return line
    own = dated(line.reference, line.days[-1])
    others = (dated(line.reference, day) for day in last_days if day in line.days[:-1])
    parts = (*line.parts, *others)
    if first.days[-1] not in line.days and (own in new or line_id(own) in payments):
        return replace(line, reference=own, parts=parts, aliases=())
    return replace(line, parts=(*parts, own))


def _find_twins(
    unpaid: Sequence[Line], payments: Mapping[bytes, Paid], listed: Collection[str]
) -> list[str]:
    """Warn of lines whose day and amount were paid under a reference that is not `listed` in the
    file. Raise Conflict instead if the line or that payment had no reference."""
    explained = set(map(line_id, listed))
    twins: defaultdict[tuple[int, int], set[bytes]] = defaultdict(set)
    for key, paid in payments.items():
        if paid.days and key not in explained:
            twins[paid.days[-1], paid.usd6].add(key)
    warnings = []
    for line in unpaid:
        same = line.days[-1], line.usd6
        if same not in twins or line.whole:
            continue
        day = describe_days(line.days[-1:])
        doubt = f"{price(line.usd6)} was paid for {day} under another reference"
        if not line.has_reference or line_id(stand_in(*same, 1)) in twins[same]:
            raise Conflict(
                f"{doubt}. If the file's line is that payment, add --not-income"
                f" {line.reference!r}; if not, add --new {line.reference!r}",
                value=line.reference,
            )
        warnings.append(f"{line.reference} may be paid twice: {doubt}.")
    return warnings


def _renamed(
    lines: Sequence[Line], payments: Mapping[bytes, Paid], new: Collection[str]
) -> dict[str, str]:
    """Map each unpaid line to another reference under which it was paid, if there is one."""
    own = {line.reference for line in lines}
    matched: dict[str, str] = {}
    for line in lines:
        if line.reference in new or line_id(line.reference) in payments:
            continue
        references = (line.reference, *line.aliases)
        spellings = (text for ref in references for text in _spellings(ref))
        for alias in spellings:
            paid = payments.get(line_id(alias))
            if paid is None or alias in own or _was_paid_too_early(line, paid):
                continue
            other = matched.setdefault(alias, line.reference)
            if other != line.reference:
                raise Conflict(
                    f"the lines {other!r} and {line.reference!r} both match the payment of"
                    f" {price(paid.usd6)} that was made as {alias!r}. Name each line that it did"
                    " not pay with --new",
                    value=alias,
                )
            break
    return {reference: alias for alias, reference in matched.items()}


def _spellings(text: str) -> list[str]:
    composed = normalize("NFC", text)
    decomposed = normalize("NFD", text)
    return [text, text.upper(), text.lower(), text.title(), composed, decomposed]


def _was_paid_too_early(line: Line, paid: Paid) -> bool:
    """Whether the payment was made before the line's period, and so was for another line. Lines of
    different months can share a reference, such as "Rent"."""
    if paid.days is None or paid.on_day is None:
        return False
    return max(paid.on_day + 1, paid.days[-1]) < line.days.start
