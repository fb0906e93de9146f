"""Plans the payments for the lines of an income statement.

The contract would accept the same line twice, so three rules prevent double payments. Only one
account may import a cluster's statements. Each payment's nonce is fixed in advance. The nonces at
which an interrupted import's payments may still wait are used up first.
"""

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from rackstream.chain import roles
from rackstream.chain.batches import read_each, read_together
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.plan import Plan, Step, Summary
from rackstream.chain.platform import Platform
from rackstream.chain.sending.plans import MAX_PENDING
from rackstream.chain.views import IncomeKind
from rackstream.domain.errors import Conflict, EventsUnavailable
from rackstream.domain.formatting import CENT, counted, price, signed_price
from rackstream.domain.revenue.outside_income import line_id, pack_line_id, payment_id
from rackstream.domain.revenue.stream.stream_days import span_of
from rackstream.domain.signing.codec import reference_of, to_hex
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.terms import Risk, ordinary_risk
from rackstream.domain.types import Address
from rackstream.own.clusters.gpu_models import find_gpu_model
from rackstream.own.income.advance_payments import Payment, require_no_advance
from rackstream.own.income.direct_payments import DirectPayments, stream_terms
from rackstream.own.income.ledger.bookings import Transfer
from rackstream.own.income.ledger.entries import Ledger, read_ledger
from rackstream.own.income.one_offs import is_windfall, require_lenders_first
from rackstream.own.income.plans.keep_back import approvals_of_split, plan_keep_back
from rackstream.own.income.plans.waterfall import note_warnings
from rackstream.own.income.statements.lines import Line, describe_day, describe_days
from rackstream.own.platform.reader import members_of

_RENT_FACTOR: Final = 3
"""Income above this multiple of the usual rent, for every hour, is implausible."""

_UNKNOWN_RENT_CENTS: Final = 500
_MIN_DAYS: Final = 31
_LARGEST_LINES: Final = 5

_SALES_TERMS: Final = (
    "Each line’s model, requests and tokens become public too.",
    "Spend is not yet cash: you pay it now, even if a customer never pays its invoice. Do not"
    " import those invoices as well.",
)


async def require_importer(platform: Platform, sender: Address, cluster_id: int) -> None:
    """Raise Conflict unless `sender` is the account that may import the cluster's income. That is
    the operator who was appointed first, or the issuer if the cluster has no operator."""
    operators = await members_of(platform, roles.over(roles.OPERATOR, cluster_id))
    importer = operators[-1] if operators else await platform.registry.read("issuerOf", cluster_id)
    if sender != importer:
        raise Conflict(
            f"normally {importer} imports the income of cluster {cluster_id}, not your account. If"
            " both accounts import the same statement at once, it is paid twice. If nobody else"
            " imports this one, add --other-account",
            value=sender,
        )


async def doubtful_nonces(platform: Platform, sender: Address, nonce: int) -> range:
    """Return the nonces from `nonce` on that an interrupted import may have signed.

    A node does not show transactions that wait behind a lost one. A new payment would fill the gap,
    and could release an old payment of the same line.
    """
    journal = platform.client.journal
    # Without this machine's record, the only trace of such an import is its unused allowance.
    allowance = await platform.stablecoin.allowance(sender, platform.waterfall.address)
    noted = journal.doubtful_nonces(sender, nonce)
    if allowance and all(entry.nonce != nonce - 1 for entry in journal.entries(sender)):
        return range(nonce, max(nonce + MAX_PENDING, noted.stop))
    return noted


async def plan_import(
    platform: Platform,
    sender: Address,
    cluster_id: int,
    transfers: Sequence[Transfer],
    nonce: int | None = None,
) -> Plan:
    """Plan each transfer's payment. Raises InsufficientFunds, or Conflict for an advance, or for
    a windfall that would pass a lender by.

    The caller must read the sender's next `nonce` first, and the past payments afterwards. If
    another import runs at the same time, the nonces then collide and no line is paid twice.
    """
    if not transfers:
        return Plan(note="nothing sent: the statement has no new line")
    # A top-up cannot be prepaid: its reference is used. A later import sees a prepaid line as paid.
    new = (line for (line, _, usd6), _, _ in transfers if 0 < usd6 == line.usd6)
    await require_no_advance(
        platform, cluster_id, (Payment(line.usd6, line.days, _reference_of(line)) for line in new)
    )
    due = {change.line: cash_usd6 for change, cash_usd6, _ in transfers if change.usd6 > 0}
    stated = _stated_days(due)
    await _require_no_windfall(platform, cluster_id, due, stated)
    amounts = {transfer.reference: transfer.cash_usd6 for transfer in transfers}
    kept = await plan_keep_back(platform, sender, cluster_id, amounts, span_of(stated.values()))
    total = sum(amounts.values())
    terms = [
        f"Your account pays {price(total)} for {counted(len(transfers), 'line')} to cluster"
        f" {cluster_id}. That cannot be taken back.",
        "Each line’s amount and days become public, and a hash of its reference.",
        *_credit_terms(transfers),
        *kept.terms,
    ]
    if any(line.note for line in due):
        terms += _SALES_TERMS
        terms += await note_warnings(platform, sender, cluster_id)
    direct = await DirectPayments.to(platform, cluster_id)
    day_counts = _day_counts(direct, due, stated)
    terms += stream_terms(platform, *day_counts.values())
    payments = (
        _payment(direct, each, kept.rests_usd6[each.reference], day_counts.get(each.change.line, 1))
        for each in transfers
    )
    # An interrupted import can leave payments waiting behind a lost transaction. The first step
    # would release them, so it must not be a payment itself.
    approvals = await approvals_of_split(
        platform, sender, income_usd6=sum(kept.rests_usd6.values()), deposit_usd6=kept.deposit_usd6
    )
    steps = [*(approvals or [await _same_approval(platform, sender)]), *kept.steps, *payments]
    if nonce is not None:
        steps = [replace(step, nonce=number) for number, step in enumerate(steps, nonce)]
    return Plan(steps, terms, summary=Summary("Pay", "", total, _largest(transfers), cluster_id))


def _stated_days(lines: Collection[Line]) -> dict[Line, range]:
    """A bank's row has one date, even if it pays for a month. So a single day counts as stated only
    for the sales of that day."""
    return {line: line.days for line in lines if len(line.days) > 1 or line.note}


async def _require_no_windfall(
    platform: Platform, cluster_id: int, due: dict[Line, int], stated: Collection[Line]
) -> None:
    """Raise Conflict if the largest row without a period may be insurance money for lenders."""
    line = max((line for line in due if line not in stated), key=due.__getitem__, default=None)
    if line and await is_windfall(platform, cluster_id, due[line], line.days):
        cause = (
            f"{price(due[line])} for {line.label} is far above this cluster’s usual monthly rent."
            " If it is rent, state its period in the file or with --days. If not, leave it out"
            " with --not-income"
        )
        await require_lenders_first(platform, cluster_id, due[line], cause=cause)


def _credit_terms(transfers: Sequence[Transfer]) -> list[str]:
    credits_usd6 = [-each.change.usd6 for each in transfers if each.change.usd6 < 0]
    if not credits_usd6:
        return []
    return [
        f"{price(sum(credits_usd6))} of credits is deducted from this and later imports, and"
        " holders see it. Each credit moves a cent, which is deducted too."
    ]


def _day_counts(
    direct: DirectPayments, due: dict[Line, int], stated: dict[Line, range]
) -> dict[Line, int]:
    """Count the days for which each line streams."""
    span = span_of(stated.values())
    return {line: direct.day_count(stated.get(line), span) for line in due}


def _payment(direct: DirectPayments, transfer: Transfer, usd6: int, day_count: int) -> Step:
    line, _, booked_usd6 = transfer.change
    name = f"{line.reference} ({describe_days(line.days)})"
    text = f"Pay {price(usd6)} for {name}."
    if booked_usd6 != transfer.cash_usd6:
        text = f"Book {signed_price(booked_usd6)} for {name}, and pay {price(usd6)}."
    return direct.step(
        usd6, IncomeKind.OTHER, transfer.reference, day_count=day_count, text=text, note=line.note
    )


def _largest(transfers: Sequence[Transfer]) -> list[tuple[str, str]]:
    """List the largest changes in the file's own words, and the sum of the others."""
    changes = sorted((each.change for each in transfers), key=lambda change: -abs(change.usd6))
    facts = []
    for line, _, usd6 in changes[:_LARGEST_LINES]:
        total = f" (now {signed_price(line.usd6)})" if usd6 != line.usd6 else ""
        facts.append((line.label, signed_price(usd6) + total))
    if others := [change.usd6 for change in changes[_LARGEST_LINES:]]:
        facts.append((counted(len(others), "other line"), signed_price(sum(others))))
    if carried_usd6 := sum(each.cash_usd6 - each.change.usd6 for each in transfers):
        label = "Credit left for later imports" if carried_usd6 > 0 else "Earlier credit"
        facts.append((label, signed_price(carried_usd6)))
    return facts


async def read_other_ledgers(
    platform: Platform, sender: Address, cluster_id: int
) -> tuple[dict[int, Ledger], list[Risk]]:
    """Read the ledgers of the sender's other clusters, and a risk for each that cannot be read."""
    ledgers = {}
    unchecked = []
    for other in await _other_clusters(platform, sender, cluster_id):
        try:
            ledgers[other] = await read_ledger(platform, other, sender)
        except MissingEvents, EventsUnavailable:
            text = (
                f"the node lacks past events, so cluster {other} was not checked for these lines."
            )
            unchecked.append(ordinary_risk(text))
    return ledgers, unchecked


async def _other_clusters(platform: Platform, sender: Address, cluster_id: int) -> list[int]:
    """List the other clusters of which the sender is an operator or the issuer."""
    others = [n for n in range(1, await platform.registry.cluster_count() + 1) if n != cluster_id]
    reads = [(platform.authority, "hasRole", roles.over(roles.OPERATOR, n), sender) for n in others]
    memberships = await read_together(platform.client, reads, "latest")
    issuers = await read_each(platform.registry, "issuerOf", of=others, block="latest")
    return [
        other
        for other, (is_operator, _) in zip(others, memberships, strict=True)
        if is_operator or issuers[other] == sender
    ]


def _reference_of(line: Line) -> str:
    """Return a value of `--ref` that names this line: its own text if possible, or else hex."""
    with suppress(ValueError):
        if payment_id(reference_of(line.reference)) == line_id(line.reference):
            return line.reference
    return to_hex(pack_line_id(line_id(line.reference), line.days))


async def find_implausible(platform: Platform, cluster_id: int, due: dict[Line, int]) -> list[str]:
    """List the reasons why the cluster cannot have earned these lines."""
    early = await _date_doubts(platform, cluster_id, due)
    return [*early, *await _size_doubts(platform, cluster_id, due)]


async def _date_doubts(platform: Platform, cluster_id: int, lines: Collection[Line]) -> list[str]:
    first_day = (await platform.cluster(cluster_id)).first_epoch // 24
    early = sum(line.days.stop <= first_day for line in lines)
    if not early:
        return []
    return [
        f"The cluster went live on {describe_day(first_day)}, after the days of"
        f" {counted(early, 'line')}. Delete the rows that are not its income."
    ]


async def _size_doubts(platform: Platform, cluster_id: int, due: dict[Line, int]) -> list[str]:
    """Doubt a sum far above what the GPUs could earn. A line may be for a whole month."""
    spec, _ = await platform.registry.spec_at(cluster_id, epoch_at(await platform.now()))
    model = find_gpu_model(spec.gpu_model)
    rent_usd6 = CENT * (model.rent_cents if model else _UNKNOWN_RENT_CENTS)
    span = max(line.days.stop for line in due) - min(line.days.start for line in due)
    days = max(span, _MIN_DAYS)
    usual_usd6 = spec.gpu_count * 24 * days * rent_usd6
    if sum(due.values()) <= _RENT_FACTOR * usual_usd6:
        return []
    return [
        (
            f"{counted(spec.gpu_count, 'GPU')} would earn only {price(usual_usd6)} in"
            f" {counted(days, 'day')}, at {price(rent_usd6)} for every hour."
            " Check the amounts' unit."
        )
    ]


async def _same_approval(platform: Platform, sender: Address) -> Step:
    """Plan an approval that leaves the waterfall's allowance as it is."""
    coin = platform.stablecoin
    waterfall = platform.waterfall.address
    allowance = await coin.read("allowance", sender, waterfall)
    return coin.step("approve", waterfall, allowance, text="Confirm the Waterfall's allowance.")
