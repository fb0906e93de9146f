"""The parts that lists of admissions and of allocations share: wallets, a limit, and bad rows."""

import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from rackstream.base.tables.columns import Column
from rackstream.base.tables.guard import RowGuard
from rackstream.base.tables.rows import Rows, is_total
from rackstream.base.tables.unread import UnreadColumns, listed_rows
from rackstream.chain.signer import AccountSigner
from rackstream.domain.errors import Duplicated, Malformed, RackstreamError, TableRefused
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from rackstream.kit.cli.accounts import UnknownAccount

WALLET: Final = Column("wallet", ("wallet", "wallet address", "holder address", "address", "owner"))

MAX_ROWS: Final = 100_000

APPROVALS: Final = (
    "(kyc )?(approved|verified|pass(ed)?)|green|clear(ed)?|accredited|no (match(es)?|hits?)|paid"
    "|retail|professional|institution|individual|entity|company|natural person|usd"
    "|(kyc|aml|kyc aml)( completed?)?=(yes|true)|(aml )?risk( level| rating)?=low"
    "|(pep|sanction(s|ed)|rejected|deactivated|cancell?ed|blocked)( status)?=(no|false|)"
    "|(shares )?(cancell?ed|repurchased|transferred|forfeited)( shares)?=0+( 0+)?"
    "|state=(?!no|na|ko)[a-z]{2}|(share|security) class=(common|ordinary)"
    "|not (required|needed)|(e ?mail|phone|identity|address) verified"
    "|relationship=(founder|investor|employee|advisor)|transaction type=issuance"
    "|(share )?price( paid)?( per share)?=[1-9]"
    "|(id|document) type=(passport|id card|driv(ers?|ing) licen[cs]e|residence permit)"
)
"""Words that let a row through in a column of any name, and pairs "heading=cell" that do so.
"Yes" and "completed" alone do not."""

_OWN_COLUMNS: Final = re.compile(
    "(?i)(customer )?reference|investor.id|country( code)?|shares"
    "|percent|borrower|admitted_until|unclaimed_usd"
)
"""One list may serve for admitting and for issuing, and the register of holders for renewing."""

FindSigner = Callable[[str], AccountSigner]

_QUALIFIER = re.compile(
    r"\b(?:(?:class|series|round|tranche) \w+|shares|issued|outstanding|allocated|and|of|sub)\b"
    r"|zwischen|[-:.()]",
    re.IGNORECASE,
)
"""Words allowed next to "Total" in a row of sums. With other words, as in "Total Ltd", the cell is
read as a name."""


class BadRows:
    """Collects the errors of a list, so that its owner can fix them all at once. A question about
    the list is one of them, so it is asked only if nothing else is wrong."""

    def __init__(self) -> None:
        self._errors: list[tuple[int, RackstreamError]] = []

    def add(self, row: int, error: RackstreamError) -> None:
        self._errors.append((row, error))

    def refuse(self, row: int, reason: str) -> None:
        self.add(row, TableRefused(reason, row=row))

    def require_none(self) -> None:
        """Raise the only error, or TableRefused with one line for each cause."""
        errors = sorted(self._errors, key=lambda entry: entry[0])
        if len(errors) == 1:
            raise errors[0][1]
        causes: dict[str, tuple[str, list[int]]] = {}
        for row, error in errors:
            cause = error.message.replace(f"row {row}", "", 1)
            causes.setdefault(cause, (error.message, []))[1].append(row)
        if errors:
            lines = "".join(
                f"\n  - {text}" + (f". The same in {listed_rows(others)}" if others else "")
                for text, (_, *others) in causes.values()
            )
            message = f"the list has {len(errors):,} errors, so nothing was sent:{lines}"
            raise TableRefused(message, value=len(errors))


def listed_wallets(
    rows: Rows, find: FindSigner, bad: BadRows
) -> Iterator[tuple[int, Address | None, Sequence[str]]]:
    """Yield each row's number, wallet and other cells. The wallet of a "Total" row is None.

    A wallet is an address, or an alias that `find` knows. Invalid and repeated ones go to `bad`.
    """
    seen = set()
    for count, (row, (cell, *others)) in enumerate(rows):
        if count == MAX_ROWS:
            message = f"more than {MAX_ROWS:,} wallets: split the file"
            raise TableRefused(message, row=row, limit=MAX_ROWS)
        try:
            wallet = _holder(cell.strip(), row, rows, find)
        except Malformed as error:
            bad.add(row, error)
            continue
        if wallet is not None and wallet in seen:
            remedy = "add up its shares in one row" if "shares" in rows else "keep one of its rows"
            bad.add(row, Duplicated(f"row {row}: wallet", wallet, remedy))
        seen.add(wallet)
        yield row, wallet, others


def wallet_rows(
    rows: Rows, find: FindSigner, bad: BadRows, terms: list[str]
) -> Iterator[tuple[int, Address | None, Sequence[str]]]:
    """Like `listed_wallets`, for a list that grants something. Hidden rows, failed formulas and
    doubtful columns go to `bad` too. After the last row, the guard's terms go to `terms`."""
    guard = RowGuard(rows)
    unread = UnreadColumns(rows.layout, APPROVALS)
    names = rows.undeclared() if rows.layout.checks_status else {}
    judged = {index: name for index, name in names.items() if not _OWN_COLUMNS.fullmatch(name)}
    for row, wallet, others in listed_wallets(rows, find, bad):
        if wallet is not None:
            guard.check(row)
            for index, name in judged.items():
                text = rows.fields[index].strip()
                repeats_shares = "shares" in rows and text == others[0].strip()
                unread.add(row, name, text, is_harmless=repeats_shares or None)
        yield row, wallet, others
    for finding in guard.findings():
        bad.add(0, finding)
    other_way = "add --layout only=COLUMN=VALUE for each value that counts (it may be empty)"
    if "shares" in rows:
        other_way += ". If another column has the shares to issue, add --layout shares=COLUMN"
    if unclear := unread.refusal(other_way, keep=_only):
        bad.add(0, unclear)
    terms += guard.terms()


def _only(name: str, text: str) -> str:
    return f"--layout {shlex.quote(f'only={name}={text}')}"


def _holder(wallet: str, row: int, rows: Rows, find: FindSigner) -> Address | None:
    """Parse a row's wallet, or return None if the row is a total and has no valid address."""
    if is_total(wallet):
        return None
    try:
        return _address(wallet, f"wallet in row {row}", find)
    except Malformed:
        labels = (_QUALIFIER.sub("", cell) for cell in rows.fields)
        if wallet.startswith("0x") or not any(map(is_total, labels)):
            raise
        return None


def _address(wallet: str, field: str, find: FindSigner) -> Address:
    if not wallet or wallet.startswith("0x"):
        return parse_address(wallet, field)
    try:
        return find(wallet).address
    except UnknownAccount:
        raise Malformed(field, wallet, "an address, or the alias of an account") from None
