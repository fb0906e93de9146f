"""The cost, worth and gain of each of an account's holdings. Amounts are in 10⁻⁶ dollars.

    gain = worth + income + returned − paid = value + taken out − paid

Income and returned money count even if they are unclaimed or still in a loan wallet. Until they
reach the account, they are part of the value. Network fees are not counted.

There are two valuations. `gain_usd6` is at book value. `current_gain_usd6`, which people see, is at
the cautious worth of `holdings/worth.py`. That module also says how transfers count.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import NamedTuple

from rackstream.features.loans.reader.loans import LentReading
from rackstream.features.portfolios.account import AccountReading
from rackstream.features.portfolios.holdings.transfers import LoanTransfers, is_dust
from rackstream.features.portfolios.holdings.worth import Basis
from rackstream.features.portfolios.ledger import EntryKind, LedgerEntry
from rackstream.features.share_loans.contract import RepaymentSource
from rackstream.features.share_loans.reader.book import LoanHistory, ShareLoanBook
from rackstream.features.share_loans.reader.positions import LoanPhase, LoanPosition
from rackstream.formatting import dollars, nearest_cent
from rackstream.types import BPS, Address, ClusterId


class PositionKind(StrEnum):
    SHARES = "shares"
    SUBSCRIPTION = "subscription"
    LOAN = "loan to the cluster"
    LENT = "lent against shares"
    BORROWED = "borrowed against shares"
    SUPPORT = "paid for the cluster's loan"


class ShownSum(NamedTuple):
    """A position's figures in whole cents, with the gain that they add up to."""

    value_usd6: int
    taken_out_usd6: int
    paid_usd6: int
    transferred_usd6: int

    @property
    def gain_usd6(self) -> int:
        return self.value_usd6 + self.taken_out_usd6 - self.paid_usd6 - self.transferred_usd6


@dataclass(frozen=True, slots=True)
class Position:
    """The cost, income and worth of one holding in a portfolio. A debt has a negative worth.

    Attributes:
        returned_usd6: Sales, refunds, proceeds and repaid principal. For a debt, the sum borrowed.
        book_usd6: The book value. A loan is worth the amount owed. In a default, only the part that
            the hardware's value covers is counted.
        bid_usd6: The holding's sale value now. Shares are valued at the open bids, or at
            zero if there is no bid. In a default, the leading bid for the hardware is used.
        is_cost_known: False if part of the holding was transferred in or out, at an unknown price.
        units: The shares held, including pledged shares and those in a loan wallet.
        unbid_units: The shares that no bid would take.
        notes: Sentences that qualify the figures.
        transferred_usd6: The amount to subtract from the gain, to leave out transferred shares.
        revaluation_usd6: The cautious worth, less the book value.
        transferred_revaluation_usd6: The same difference for `transferred_usd6`.
        waiting_usd6: The income and returned money that has not reached the account yet.
    """

    kind: PositionKind
    cluster_id: ClusterId
    paid_usd6: int
    returned_usd6: int
    income_usd6: int
    book_usd6: int
    bid_usd6: int
    is_cost_known: bool = True
    units: int = 0
    unbid_units: int = 0
    notes: Sequence[str] = ()
    transferred_usd6: int = 0
    waiting_usd6: int = 0
    is_in_default: bool = False
    basis: Basis = Basis.DUE
    revaluation_usd6: int = 0
    transferred_revaluation_usd6: int = 0

    @property
    def worth_usd6(self) -> int:
        return self.book_usd6 + self.revaluation_usd6

    @property
    def current_value_usd6(self) -> int:
        return self.worth_usd6 + self.waiting_usd6

    @property
    def current_gain_usd6(self) -> int | None:
        """The gain at the cautious worth, without transfers. None if no cost is known at all."""
        if not (self.is_cost_known or self.paid_usd6):
            return None
        return self.known_gain_usd6 + self.revaluation_usd6 - self.transferred_revaluation_usd6

    @property
    def paid_back_bps(self) -> int | None:
        """Income and returned money, as a part of what was paid. None if the cost is unknown."""
        if not (self.paid_usd6 and is_dust(self.transferred_usd6, self.paid_usd6)):
            return None
        return (self.income_usd6 + self.returned_usd6) * BPS // self.paid_usd6

    @property
    def value_usd6(self) -> int:
        return self.book_usd6 + self.waiting_usd6

    @property
    def taken_out_usd6(self) -> int:
        return self.income_usd6 + self.returned_usd6 - self.waiting_usd6

    @property
    def shown(self) -> ShownSum:
        return ShownSum(
            value_usd6=nearest_cent(self.current_value_usd6),
            taken_out_usd6=nearest_cent(self.taken_out_usd6),
            paid_usd6=nearest_cent(self.paid_usd6),
            transferred_usd6=nearest_cent(
                self.transferred_usd6 + self.transferred_revaluation_usd6
            ),
        )

    @property
    def known_gain_usd6(self) -> int:
        """The gain at book value, excluding shares that were transferred in or out."""
        got = self.book_usd6 + self.income_usd6 + self.returned_usd6
        return got - self.paid_usd6 - self.transferred_usd6

    @property
    def gain_usd6(self) -> int | None:
        """The gain at book value, or None if the position's cost is unknown."""
        return self.known_gain_usd6 if self.is_cost_known else None

    @property
    def bid_gain_usd6(self) -> int | None:
        """The gain from selling at the open bids. It is None if the cost is unknown, or if the bids
        are not enough to sell all the shares."""
        gain = None if self.unbid_units else self.gain_usd6
        return None if gain is None else gain + self.bid_usd6 - self.book_usd6


def total_of(positions: Sequence[Position]) -> Position:
    """Add up positions. The result's kind and cluster have no meaning."""
    names = "paid_usd6", "returned_usd6", "income_usd6", "book_usd6", "bid_usd6", "unbid_units"
    transferred = "transferred_usd6", "transferred_revaluation_usd6"
    sums = {
        name: sum(getattr(position, name) for position in positions)
        for name in (*names, "waiting_usd6", "revaluation_usd6", *transferred)
    }
    is_known = all(position.is_cost_known for position in positions)
    has_default = any(position.is_in_default for position in positions)
    return Position(
        PositionKind.SHARES, ClusterId(0), is_cost_known=is_known, is_in_default=has_default, **sums
    )


def held_units(account: AccountReading) -> Counter[ClusterId]:
    """Count an account's shares by cluster, including those in its loan wallets."""
    units = Counter({row.cluster.reading.id: row.account.balance for row in account.page.rows})
    for loan in account.own_loans:
        units[ClusterId(loan.history.id.cluster_id)] += loan.shares
    return units


class Default(NamedTuple):
    """A cluster in default. `debts_usd6` has each loan's debt, most senior first. `book_usd6` is
    the money for the lenders if the GPUs are sold at book value. `bid_usd6` is the money for the
    lenders if the leading bid wins."""

    debts_usd6: Mapping[Address, int]
    book_usd6: int
    bid_usd6: int

    def covered_down(self, lent: LentReading, usd6: int) -> int:
        """Return what the lender would get if `usd6` repaid the loans in order of seniority."""
        for address, debt in self.debts_usd6.items():
            if address == lent.loan and debt:
                return lent.owed_usd6 * min(max(usd6, 0), debt) // debt
            usd6 -= debt
        return 0


def loans_in(
    account: AccountReading, cluster_id: ClusterId
) -> tuple[list[LentReading], list[LedgerEntry]]:
    """Return an account's parts of a cluster's loans, and its deposits into them."""
    deposits = [
        entry
        for entry in account.entries
        if entry.cluster_id == cluster_id and entry.kind == EntryKind.LOAN
    ]
    return [loan for loan in account.loans if loan.cluster_id == cluster_id], deposits


def value_loans(
    account: AccountReading,
    cluster_id: ClusterId,
    default: Default | None,
    *,
    transfers: Mapping[LentReading, LoanTransfers],
    is_retired: bool,
) -> Position:
    """Value an account's loans to one cluster. After it retires, only its reserve repays them."""

    def worth_down(loan: LentReading) -> int:
        if default:
            return default.covered_down(loan, default.book_usd6)
        return 0 if is_retired else loan.owed_usd6

    loans, deposits = loans_in(account, cluster_id)
    paid = -sum(entry.usd6 for entry in deposits)
    owed = sum(loan.owed_usd6 for loan in loans)
    received = sum(loan.claimed_usd6 + loan.claimable_usd6 for loan in loans)
    transferred = sum(
        moved.excluded_down(loan, worth_down(loan)) for loan, moved in transfers.items()
    )
    notes = ["The gain excludes the part that was transferred."] if transfers else []
    interest = 0
    if is_dust(transferred, paid):
        # Payments cover interest first.
        accrued = owed + received - paid - transferred
        interest = max(min(received, accrued), 0)
    book = sum(map(worth_down, loans))
    if is_retired:
        if owed > book:
            notes.append(f"{dollars(owed - book)} stayed unpaid.")
        default = None
    bid = book
    if default and owed:
        bid = sum(default.covered_down(loan, default.bid_usd6) for loan in loans)
        notes.append(
            f"In default: of the {dollars(owed)} owed, the hardware’s book value covers"
            f" {dollars(book)}, and the bids for it {dollars(bid)}."
        )
    return Position(
        kind=PositionKind.LOAN,
        cluster_id=cluster_id,
        paid_usd6=paid,
        returned_usd6=received - interest,
        income_usd6=interest,
        book_usd6=book,
        bid_usd6=bid,
        notes=notes,
        waiting_usd6=sum(loan.claimable_usd6 for loan in loans),
        is_in_default=bool(default and owed),
        basis=Basis.BOOK if default and book < owed else Basis.DUE,
        is_cost_known=not transfers,
        transferred_usd6=transferred,
    )


def value_support(account: AccountReading) -> Iterator[Position]:
    """Yield what the account paid of each cluster's debt, for example to end a default."""
    paid = Counter[ClusterId]()
    for entry in account.entries:
        if entry.kind is EntryKind.SUPPORT:
            paid[entry.cluster_id] -= entry.usd6
    for cluster_id, usd6 in paid.items():
        yield Position(
            kind=PositionKind.SUPPORT,
            cluster_id=cluster_id,
            paid_usd6=usd6,
            returned_usd6=0,
            income_usd6=0,
            book_usd6=0,
            bid_usd6=0,
        )


def _debt_worth(loan: LoanPosition) -> int:
    """Value a share loan at its outstanding debt. If the cluster is retired, the loan is worth at
    most the money that can still be collected from the loan wallet."""
    is_retired = loan.phase is LoanPhase.RETIRED
    return min(loan.debt_usd6, loan.uncollected_usd6) if is_retired else loan.debt_usd6


def value_borrowing(account: AccountReading) -> Iterator[Position]:
    """Yield a position for each loan against the account's shares. Interest counts as a loss."""
    for loan in account.own_loans:
        borrowed, principal, interest = _flows(loan.history, None)
        cluster_id = loan.history.id.cluster_id
        debt = _debt_worth(loan)
        amounts = principal + interest, borrowed, 0, -debt, -debt
        yield Position(PositionKind.BORROWED, cluster_id, *amounts)


def value_lending(account: AccountReading, book: ShareLoanBook) -> Iterator[Position]:
    """Value all loans that an account has ever made against shares, by cluster."""
    lender = account.owner
    claimable = {due.loan: due.usd6 for due in account.dues}
    loans = [book.loans[key] for key in book.parties.of(lender) if key.borrower != lender]
    for cluster_id in sorted({loan.id.cluster_id for loan in loans}):
        own = [loan for loan in loans if loan.id.cluster_id == cluster_id]
        lent, principal, interest = map(
            sum, zip(*(_flows(loan, lender) for loan in own), strict=True)
        )
        worth = waiting = 0
        for loan in (loan for loan in account.lent if loan.history.id.cluster_id == cluster_id):
            # Money that can be claimed counts as repaid. It pays the interest first.
            due = claimable.get(loan.history.id, 0)
            due_interest = min(due, loan.debt_usd6 - loan.stored.principal_usd6)
            interest += due_interest
            principal += due - due_interest
            worth += _debt_worth(loan) - due
            waiting += due
        is_known = not any(entry.event.name == "Assigned" for loan in own for entry in loan.entries)
        position = Position(
            kind=PositionKind.LENT,
            cluster_id=ClusterId(cluster_id),
            paid_usd6=lent,
            returned_usd6=principal,
            income_usd6=interest,
            book_usd6=worth,
            bid_usd6=worth,
            waiting_usd6=waiting,
        )
        if not is_known:
            notes = ["Gain from interest only: a loan was assigned."]
            usd6 = worth + principal - lent
            position = replace(position, is_cost_known=False, notes=notes, transferred_usd6=usd6)
        yield position


def _flows(loan: LoanHistory, lender: Address | None) -> tuple[int, int, int]:
    """Return a share loan's totals: (lent, principal repaid, interest paid). If `lender` is given,
    count only that lender's part."""
    lent = principal = interest = 0
    for event in (entry.event for entry in loan.entries):
        if lender not in (None, event.fields.get("lender")):
            continue
        if event.name == "Borrowed":
            lent += event.fields["amountUsd6"]
        elif event.name == "Repaid" and event.fields["source"] != RepaymentSource.FORGIVENESS:
            principal += event.fields["principalUsd6"]
            interest += event.fields["interestUsd6"]
    return lent, principal, interest
