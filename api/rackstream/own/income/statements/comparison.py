"""Finds a statement's paid lines. Each payment on chain has the hash of its line's reference.

A line also counts as paid if it was paid under another reference. That reference may differ in
letter case, come from another export, or come from the column that release 0.4.0 used. Where one
of two exports has no references, the same day and amount stop the import. So does a row without a
reference that has probably grown (`days.py`), and a row that names a paid reference.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from unicodedata import normalize

from rackstream.domain.errors import Conflict
from rackstream.domain.formatting import price
from rackstream.domain.revenue.outside_income import line_id
from rackstream.own.income.repeats import PastWires, Wire
from rackstream.own.income.statements.days import match_days
from rackstream.own.income.statements.findings import Findings
from rackstream.own.income.statements.lines import Line, Paid, dated, describe_days, stand_in


@dataclass
class Comparison:
    """The result of comparing a statement's lines with the payments on chain.

    Attributes:
        due: The amount to pay for each line.
        paid: The number of lines that are already paid in full and have not changed.
        paid_usd6: The amount already paid, summed over all lines.
        changed: A sentence for each paid line that the file now states differently.
        renamed: Maps a line's reference to the other reference under which the line was paid.
        warnings: The reasons why amounts are left out.
        doubts: The reasons why due lines may have been paid under another reference.
        shares_days: Whether lines that the file lacks were paid for the days of new lines.
        unlisted: The payments that belong to no line of the file.
        other_lines_usd6: The part of those payments that is for the days of due lines.
        left_out: The amounts that past payments rule out, by reason.
    """

    due: dict[Line, int] = field(default_factory=dict)
    paid: int = 0
    paid_usd6: int = 0
    changed: list[str] = field(default_factory=list)
    renamed: dict[str, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)
    shares_days: bool = False
    unlisted: dict[bytes, Paid] = field(default_factory=dict)
    other_lines_usd6: int = 0
    left_out: Counter[str] = field(default_factory=Counter)


def compare(
    lines: Sequence[Line],
    payments: Mapping[bytes, Paid],
    withdrawn: Mapping[str, str],
    *,
    top_up: bool = False,
    new: Collection[str] = (),
    skipped: Collection[tuple[int, int]] = (),
) -> Comparison:
    """Compare a statement's lines with past payments.

    With `top_up`, the difference is due if a paid line's amount has grown. A line whose reference
    is in `new` is never matched with a payment under another reference. Raises Conflict if several
    lines match the same payment, or if a line without a reference may be paid in full or in part.
    """
    last_days = {paid.days[-1] for paid in payments.values() if paid.days}
    lines = [_with_dates(line, payments, last_days, new) for line in lines]
    result = Comparison(renamed=_renamed(lines, payments, new))
    lines = [_as_balance_transaction(line, payments, new, result) for line in lines]
    taken = set(result.renamed.values())
    match = match_days(
        [line for line in lines if line.reference not in result.renamed],
        payments,
        explained=set(map(line_id, (*taken, *withdrawn))),
        skipped=skipped,
        new=new,
    )
    if match.grown and not top_up:
        raise _growth_conflict(match.grown)
    lines = [replace(line, assigned_id=match.ids.get(line)) for line in lines]
    for line in lines:
        _compare_line(line, payments, result, top_up=top_up)
    for reference, reason in withdrawn.items():
        if reference and reference not in taken and (usd6 := _paid_as(reference, payments)):
            result.changed.append(
                f"{reference} has changed: {price(usd6)} was paid, and the file leaves it out"
                f" ({reason}). Nothing can be taken back."
            )
    _compare_unlisted(lines, payments, result, new=new, vanished=match.vanished)
    return result


def _compare_unlisted(
    lines: Sequence[Line],
    payments: Mapping[bytes, Paid],
    result: Comparison,
    *,
    new: Collection[str],
    vanished: Mapping[int, Paid],
) -> None:
    """Add the payments that belong to no line to the result, and the doubts that they raise."""
    listed = {*(line.id for line in lines), *map(line_id, result.renamed.values())}
    unlisted = {key: paid for key, paid in payments.items() if key not in listed}
    parts = {line_id(text) for line in lines for text in (*line.parts, line.whole) if text}
    result.unlisted = {key: paid for key, paid in unlisted.items() if key not in parts}
    unpaid = [line for line in result.due if line.reference not in new and line.id not in payments]
    _require_no_mention(unpaid, lines, unlisted)
    if unlisted:
        result.doubts = _find_doubts(unpaid, unlisted, vanished)
    other_days = {paid.days[-1] for paid in unlisted.values() if paid.days}
    result.shares_days = any(line.days[-1] in other_days for line in unpaid)


def _require_no_mention(
    unpaid: Sequence[Line], lines: Sequence[Line], unlisted: Mapping[bytes, Paid]
) -> None:
    """Raise Conflict if a row names a paid invoice or another line, as "Payment for INV-2" does."""
    # Two columns of running numbers overlap by chance.
    listed = {line.reference for line in lines if not line.reference.isdigit()}
    mentions = {}
    for line in unpaid:
        for text in () if line.whole else line.other_ids:
            if paid := unlisted.get(line_id(text)):
                mentions[line.reference] = f"{text!r}, for which {price(paid.usd6)} was paid"
            elif text in listed and text != line.reference:
                mentions[line.reference] = f"{text!r}, which is another line of this file"
    if mentions:
        cases = "".join(f"\n  {own!r} names {other}" for own, other in mentions.items())
        first = next(iter(mentions))
        raise Conflict(
            f"the same money may be paid twice:{cases}\nFor each of these lines, add an option such"
            f" as --not-income {first!r} if it is that money, or --new {first!r} if it is not",
            value=first,
        )


def _as_balance_transaction(
    line: Line, payments: Mapping[bytes, Paid], new: Collection[str], result: Comparison
) -> Line:
    """Match a Stripe charge with the payment of its balance transaction. That payment was net of
    fees which the charge may not show, so the charge is lowered to it, and never topped up."""
    if not line.balance_transaction or line.id in payments or line.reference in new:
        return line
    paid = payments.get(line_id(line.balance_transaction))
    if paid is None:
        return line
    usd6 = min(line.usd6, paid.usd6)
    result.renamed[line.reference] = line.balance_transaction
    result.left_out["deducted in Stripe’s balance"] += line.usd6 - usd6
    return replace(line, usd6=usd6, days=paid.days or line.days)


def _paid_as(reference: str, payments: Mapping[bytes, Paid]) -> int:
    return payments.get(line_id(reference), Paid()).usd6


def _compare_line(
    line: Line, payments: Mapping[bytes, Paid], result: Comparison, *, top_up: bool
) -> None:
    """Add a line to the result as paid, due or changed."""
    reference = result.renamed.get(line.reference, line.reference)
    # The rest is paid under the same reference, so that the next import finds both payments.
    payable = replace(line, reference=reference)
    own = payments.get(payable.id, Paid())
    whole = _paid_as(line.whole, payments) if line.whole else 0
    paid = whole + own.usd6 + sum(_paid_as(part, payments) for part in line.parts)
    paid_days = own.days or line.days
    may_be_new = reference != line.reference and paid_days != line.days
    result.paid_usd6 += min(paid, line.usd6)
    is_unchanged = paid == line.usd6 and paid_days == line.days
    needs_top_up = top_up and paid < line.usd6 and not may_be_new
    if whole >= line.usd6 or is_unchanged:
        result.paid += 1
    elif not paid or needs_top_up:
        result.due[payable] = line.usd6 - paid
    else:
        remedy = " --top-up pays the difference." if paid < line.usd6 else ""
        if line.note:
            remedy += (
                " If the earlier payment covered different requests, import all files of that day"
                " together,"
            )
            remedy += " and name all servers in that one command."
        elif may_be_new:
            remedy = f" If {reference!r} was another line, add --new {line.reference!r}."
        elif paid_days[-1] not in line.days:
            other = dated(line.reference, line.days[-1])
            remedy += f" If this is another payment, add --new {other!r}."
        elif line.assigned_id:
            remedy += f" If this is another row, add --new {line.reference!r}."
        result.changed.append(
            f"{line.reference} has changed: {price(paid)} was paid for"
            f" {describe_days(paid_days)}, and the file says {price(line.usd6)} for"
            f" {describe_days(line.days)}.{remedy}"
        )


def _growth_conflict(grown: Mapping[Line, Paid]) -> Conflict:
    # All are listed, because the user must decide on each.
    cases = "".join(
        f"\n  {line.label}: {price(paid.usd6)} was paid, and the file now has {price(line.usd6)}"
        f" (--new {line.reference!r})"
        for line, paid in grown.items()
    )
    return Conflict(
        "a row that you already paid is no longer in the file, and the same day now has a larger"
        " row. If it is the same row, add --top-up to pay the difference. If not, add the --new"
        f" option shown below to pay it in full.{cases}",
        value=next(iter(grown)).reference,
    )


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


def _find_doubts(
    unpaid: Sequence[Line], unlisted: Mapping[bytes, Paid], vanished: Mapping[int, Paid]
) -> list[str]:
    """Describe lines that may repeat a payment which the file does not list. Raises Conflict."""
    earlier = _UnlistedPayments(unlisted, vanished)
    findings = Findings()
    for line in unpaid:
        if line.whole:
            continue
        earlier.require_distinct(line)
        if found := earlier.doubt_about(line):
            kind, doubt = found
            remedy = f"If it is that money, add --not-income {line.reference!r}."
            text = f"{line.reference} may be paid twice: {doubt}. {remedy}"
            findings.doubt(kind, text, line.reference)
    return findings.doubts


class _UnlistedPayments:
    """The payments that belong to no line. A line's twin has the same last day and amount."""

    def __init__(self, payments: Mapping[bytes, Paid], vanished: Mapping[int, Paid]) -> None:
        self._payments = payments
        self._vanished = vanished
        self._wires = PastWires(wire for paid in payments.values() for wire in paid.wires)
        self._twins = set()
        self._unnamed_twins = set()
        self._unnamed_by_start = {}
        for key, paid in payments.items():
            if paid.days and not paid.is_prepayment:
                self._twins.add((paid.days[-1], paid.usd6))
                if key == line_id(stand_in(paid.days[-1], paid.first_usd6, 1)):
                    self._unnamed_twins.add((paid.days[-1], paid.usd6))
                    self._unnamed_by_start[paid.days.start] = paid

    def require_distinct(self, line: Line) -> None:
        """Raise Conflict if no reference tells the line apart from a payment."""
        twins = self._unnamed_twins if line.has_reference else self._twins
        if (line.days[-1], line.usd6) in twins:
            raise _twin_conflict(line, _describe_twin(line))
        prepaid = self._wires.prepayment_of(Wire.for_days(line.usd6, line.days))
        if prepaid and not line.has_reference:
            raise _twin_conflict(line, prepaid.describe())

    def doubt_about(self, line: Line) -> tuple[str, str] | None:
        """Return the kind and the description of a reason why the line may be paid already."""
        if (line.days[-1], line.usd6) in self._twins:
            return "twin", _describe_twin(line)
        wire = self._wires.repeated_by(Wire.for_days(line.usd6, line.days))
        if wire and not line.note:
            return "same wire", wire.describe()
        missing = self._vanished.get(line.days[-1])
        if missing is None and len(line.days) > 1:
            # A row for the month so far grows in its period too.
            missing = self._unnamed_by_start.get(line.days.start)
        if missing and missing.days and (missing.usd6 < line.usd6 or not line.has_reference):
            payment = f"{price(missing.usd6)} was paid for {describe_days(missing.days)}"
            return "vanished", f"{payment}, for a row that this file lacks"
        return None


def _describe_twin(line: Line) -> str:
    day = describe_days(line.days[-1:])
    return f"{price(line.usd6)} was paid for {day} under another reference"


def _twin_conflict(line: Line, earlier: str) -> Conflict:
    return Conflict(
        f"{earlier}. If the file's line is that payment, add --not-income {line.reference!r}; if"
        f" not, add --new {line.reference!r}",
        value=line.reference,
    )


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
                    f" {price(paid.usd6)} with the reference {alias!r}. Check which is still"
                    " unpaid, and add --new REFERENCE for each unpaid line",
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
