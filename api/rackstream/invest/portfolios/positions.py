"""The cost, worth and gain of each of an account's holdings. Amounts are in 10⁻⁶ dollars.

    gain = worth + income + returned − paid = value + taken out − paid

Income and returned money count even if they are unclaimed or still in a loan wallet. Until they
reach the account, they are part of the value. Network fees are not counted.

A refund that has reached the account is neither invested nor withdrawn. `holdings/worth.py` says
what shares are worth, and how transfers count.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields, replace
from enum import StrEnum
from typing import Any, NamedTuple

from rackstream.domain.formatting import at_least, ceil_cent, cents, floor_cent, nearest_cent
from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.types import BPS, Address, ClusterId
from rackstream.finance.loans.reader.vehicles import PriceDivision
from rackstream.invest.portfolios.account import AccountReading, DueKind
from rackstream.invest.portfolios.holdings.worth import Basis, ValuedTransfer
from rackstream.invest.portfolios.ledger import EntryKind
from rackstream.invest.share_loans.contract import RepaymentSource
from rackstream.invest.share_loans.reader.book import LoanHistory, ShareLoanBook
from rackstream.invest.share_loans.reader.positions import LoanPhase, LoanPosition


class PositionKind(StrEnum):
    SHARES = "shares"
    SUBSCRIPTION = "subscription"
    LOAN = "loan to the cluster"
    LENT = "lent against shares"
    BORROWED = "borrowed against shares"
    SUPPORT = "paid for the cluster's loan"


class ClusterValue(NamedTuple):
    """The figures that value shares and loans. A retired cluster's `sheet` has the money
    that it has left in place of its hardware, and `streaming_usd6` is still on its way to the
    holders. `leading_bid` is None unless that bid can win."""

    id: ClusterId
    sheet: BalanceSheet
    leading_bid: PriceDivision | None = None
    is_retired: bool = False
    streaming_usd6: int = 0
    is_below_floor: bool = False

    @property
    def is_in_default(self) -> bool:
        return self.sheet.is_in_default and not self.is_retired

    @property
    def default_note(self) -> str:
        usd6 = self.sheet.impaired().hardware_usd6
        price = "the auction’s leading bid" if self.leading_bid else "the auction’s floor"
        if self.is_below_floor:
            price = "the price that past auctions suggest"
        if usd6 == self.sheet.hardware_usd6:
            price = "its book value"
        return f"In default: the hardware counts at {price}, {cents(usd6)}."


class ShownSum(NamedTuple):
    """A position's figures in whole cents, each rounded as its kind is. Loans against the account's
    shares appear only in `borrowed_usd6`, net of repayments."""

    invested_usd6: int
    sold_or_repaid_usd6: int
    income_usd6: int
    taken_out_usd6: int
    borrowed_usd6: int
    transferred_usd6: int
    book_usd6: int
    bid_usd6: int
    worth_usd6: int
    value_usd6: int
    gain_usd6: int

    @property
    def terms(self) -> dict[str, int]:
        """The amounts that lead from the value to the gain, by sign and name."""
        terms = {"+ Withdrawn": self.taken_out_usd6, "− Invested": self.invested_usd6}
        if usd6 := self.borrowed_usd6:
            terms["+ Borrowed, net" if usd6 > 0 else "− Interest paid"] = abs(usd6)
        if self.invested_usd6 and (usd6 := self.transferred_usd6):
            terms["− Transferred in" if usd6 > 0 else "+ Transferred out"] = abs(usd6)
        got_usd6 = self.value_usd6 + self.taken_out_usd6 + self.borrowed_usd6
        if usd6 := self.gain_usd6 - (got_usd6 - self.invested_usd6 - self.transferred_usd6):
            terms["+ Rounding" if usd6 > 0 else "− Rounding"] = abs(usd6)
        return terms


class KeyNote(str):
    """A note that even a short list of positions shows."""

    is_loss = False


class LossNote(KeyNote):
    """A note on principal that stayed unpaid."""

    is_loss = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Position:
    """The cost, income and worth of one holding in a portfolio. A debt has a negative worth.

    Attributes:
        returned_usd6: Sales, refunds, proceeds and repaid principal. For a debt, the sum borrowed.
        borrowed_usd6, repaid_usd6: The parts of `returned_usd6` and `paid_usd6` that are a debt's.
        refunded_usd6: The part of `returned_usd6` that an offering has paid back to the account.
        book_usd6: The book value. A loan is worth the amount owed. In a default, the hardware
            counts at the price of a forced sale, for shares and loans.
        worth_usd6: The cautious worth.
        bid_usd6: The holding's sale value now. Shares are valued at the open bids, or at
            zero if there is no bid. In a default, the leading bid for the hardware is used.
        unmarketable_usd6: The worth of what has no market, and so no bid: loans, subscriptions and
            a retired cluster's shares.
        accrued_usd6: The part of the worth that is income, earned since the shares came here.
        depreciation_usd6: How far the rest of the shares' book value is below their cost.
        written_down_usd6: How much further a default has lowered the worth.
        uncovered_usd6: How far a loan against shares is written down to its cover. It is negative
            for the borrower, who can lose only the collateral.
        lost_usd6: The principal, or the cost of the shares, that a retired cluster did not return.
            It includes `lost_advance_usd6`, which a supplier keeps for missing GPUs.
        waiting_usd6: The income and returned money that has not reached the account yet.
        transferred_usd6: The worth of what was transferred in, less that of what went out.
        given_usd6: The value transferred into a holding that the account has paid for.
        excluded_usd6: The income and returned money of holdings whose cost is unknown.
        is_cost_known: False if the account holds more or less than it paid for.
        is_traded: Whether shares were bought on the market, perhaps above book value.
        units: The shares held, including pledged shares and those in a loan wallet.
        unbid_units: The shares that no bid would take.
        notes: Sentences that qualify the figures.
    """

    kind: PositionKind
    cluster_id: ClusterId
    paid_usd6: int
    returned_usd6: int = 0
    borrowed_usd6: int = 0
    repaid_usd6: int = 0
    refunded_usd6: int = 0
    income_usd6: int = 0
    book_usd6: int = 0
    worth_usd6: int = 0
    bid_usd6: int = 0
    unmarketable_usd6: int = 0
    accrued_usd6: int = 0
    depreciation_usd6: int = 0
    written_down_usd6: int = 0
    uncovered_usd6: int = 0
    lost_usd6: int = 0
    lost_advance_usd6: int = 0
    waiting_usd6: int = 0
    transferred_usd6: int = 0
    given_usd6: int = 0
    excluded_usd6: int = 0
    is_cost_known: bool = True
    is_traded: bool = False
    units: int = 0
    unbid_units: int = 0
    notes: Sequence[str] = ()
    is_in_default: bool = False
    is_retired: bool = False
    basis: Basis = Basis.DUE

    @property
    def key_notes(self) -> list[KeyNote]:
        return [note for note in self.notes if isinstance(note, KeyNote)]

    def with_note(self, note: str) -> Position:
        return replace(self, notes=[*self.notes, note])

    def with_transfers(self, transfers: Sequence[ValuedTransfer]) -> Position:
        """Keep transfers out of the gain. If the cost stays unknown, the holding has no gain."""
        if self.paid_usd6 and transfers:
            usd6 = sum(transfer.usd6 for transfer in transfers)
            valued = replace(self, transferred_usd6=usd6, given_usd6=max(usd6, 0))
            return valued.with_note("Transfers count at their day’s value.")
        if self.is_cost_known:
            return self
        return replace(
            self,
            transferred_usd6=self.worth_usd6 + self._net_cash_usd6,
            excluded_usd6=self.received_usd6,
        ).with_note("No gain is counted, because the cost is unknown.")

    @property
    def _net_cash_usd6(self) -> int:
        return self.income_usd6 + self.returned_usd6 - self.paid_usd6

    @property
    def invested_usd6(self) -> int:
        return self.paid_usd6 - self.repaid_usd6 - self.refunded_usd6

    @property
    def sold_or_repaid_usd6(self) -> int:
        return self.returned_usd6 - self.borrowed_usd6 - self.refunded_usd6

    @property
    def received_usd6(self) -> int:
        return self.income_usd6 + self.sold_or_repaid_usd6

    @property
    def is_refunded(self) -> bool:
        """Whether this was only a subscription, and all its money is back."""
        return self.kind is PositionKind.SUBSCRIPTION and self.refunded_usd6 == self.paid_usd6 > 0

    @property
    def stake_usd6(self) -> int:
        """The base of percentages: the money invested, plus what was transferred in."""
        return self.invested_usd6 + self.given_usd6

    @property
    def current_value_usd6(self) -> int:
        return self.worth_usd6 + self.waiting_usd6

    @property
    def current_gain_usd6(self) -> int | None:
        """The gain at the cautious worth. None if no cost is known at all."""
        if not (self.is_cost_known or self.invested_usd6):
            return None
        return self.worth_usd6 + self._net_cash_usd6 - self.transferred_usd6

    @property
    def paid_back_bps(self) -> int | None:
        """Income and returned money, as a part of the stake. None if nothing was invested."""
        back_usd6 = self.received_usd6 - self.excluded_usd6
        return back_usd6 * BPS // self.stake_usd6 if self.invested_usd6 else None

    @property
    def value_usd6(self) -> int:
        return self.book_usd6 + self.waiting_usd6

    @property
    def taken_out_usd6(self) -> int:
        return self.income_usd6 + self.returned_usd6 - self.waiting_usd6

    @property
    def shown(self) -> ShownSum:
        # A debt has a negative worth, and is payable.
        valued = floor_cent if self.kind is PositionKind.BORROWED else nearest_cent
        return ShownSum(
            invested_usd6=ceil_cent(self.invested_usd6),
            sold_or_repaid_usd6=floor_cent(self.sold_or_repaid_usd6),
            income_usd6=floor_cent(self.income_usd6),
            taken_out_usd6=floor_cent(self.received_usd6 - self.waiting_usd6),
            borrowed_usd6=floor_cent(self.borrowed_usd6 - self.repaid_usd6),
            transferred_usd6=nearest_cent(self.transferred_usd6),
            book_usd6=valued(self.book_usd6),
            bid_usd6=floor_cent(self.bid_usd6),
            worth_usd6=valued(self.worth_usd6),
            value_usd6=valued(self.worth_usd6) + floor_cent(self.waiting_usd6),
            gain_usd6=nearest_cent(self.worth_usd6 + self._net_cash_usd6 - self.transferred_usd6),
        )

    @property
    def has_market(self) -> bool:
        return bool(self.bid_usd6) or not self.unmarketable_usd6

    @property
    def has_basis(self) -> bool:
        """Whether `basis` applies: to a running cluster's shares, and to an open subscription."""
        if self.kind is PositionKind.SUBSCRIPTION:
            return bool(self.worth_usd6)
        return bool(self.units) and not self.is_retired


def total_of(positions: Sequence[Position]) -> Position:
    """Add up positions. The result's kind and cluster have no meaning."""
    names = [field.name for field in fields(Position) if field.name.endswith(("_usd6", "_units"))]
    sums: dict[str, Any] = {
        name: sum(getattr(position, name) for position in positions) for name in names
    }
    return Position(
        kind=PositionKind.SHARES,
        cluster_id=ClusterId(0),
        is_cost_known=all(position.is_cost_known for position in positions),
        is_in_default=any(position.is_in_default for position in positions),
        **sums,
    )


def rounding_of(positions: Sequence[Position]) -> ShownSum:
    """Return the line "Rounding" of a table of positions: what their rows lack of the total."""
    columns = zip(total_of(positions).shown, *(row.shown for row in positions), strict=True)
    return ShownSum(*(total_usd6 - sum(rows_usd6) for total_usd6, *rows_usd6 in columns))


def held_units(account: AccountReading) -> Counter[ClusterId]:
    """Count an account's shares by cluster, including those in its loan wallets."""
    units = Counter({row.cluster.reading.id: row.account.balance for row in account.page.rows})
    for loan in account.own_loans:
        units[ClusterId(loan.history.id.cluster_id)] += loan.shares
    return units


def value_support(account: AccountReading) -> Iterator[Position]:
    """Yield what the account paid of each cluster's debt, for example to end a default."""
    paid = Counter[ClusterId]()
    for entry in account.entries:
        if entry.kind is EntryKind.SUPPORT:
            paid[entry.cluster_id] -= entry.usd6
    for cluster_id, usd6 in paid.items():
        yield Position(kind=PositionKind.SUPPORT, cluster_id=cluster_id, paid_usd6=usd6)


def _debt_worth(loan: LoanPosition) -> int:
    """Value a share loan at its outstanding debt. If the cluster is retired, the loan is worth at
    most the money that can still be collected from the loan wallet."""
    is_retired = loan.phase is LoanPhase.RETIRED
    return min(loan.debt_usd6, loan.uncollected_usd6) if is_retired else loan.debt_usd6


def _write_down(loan: LoanPosition) -> int:
    """Return how far a share loan's cover is below its book value."""
    return max(_debt_worth(loan) - (loan.debt_usd6 - loan.shortfall_usd6), 0)


def _cover_notes(loans: Sequence[LoanPosition]) -> list[str]:
    """Compare the debt of these loans with their cover."""
    debt_usd6 = sum(loan.debt_usd6 for loan in loans)
    if not debt_usd6:
        return []
    covers = [loan.cover_usd6 for loan in loans if loan.cover_usd6 is not None]
    worth = f"worth {cents(sum(covers))}" if len(covers) == len(loans) else "of unknown value"
    return [KeyNote(f"{at_least(debt_usd6)} is owed, against collateral {worth}.")]


def value_borrowing(account: AccountReading) -> Iterator[Position]:
    """Yield a position for each loan against the account's shares. Interest counts as a loss."""
    for loan in account.own_loans:
        borrowed, principal, interest = _flows(loan.history, None)
        debt = _debt_worth(loan)
        uncovered = _write_down(loan)
        yield Position(
            kind=PositionKind.BORROWED,
            cluster_id=loan.history.id.cluster_id,
            paid_usd6=principal + interest,
            repaid_usd6=principal + interest,
            returned_usd6=borrowed,
            borrowed_usd6=borrowed,
            book_usd6=-debt,
            worth_usd6=uncovered - debt,
            bid_usd6=-debt,
            uncovered_usd6=-uncovered,
            notes=_cover_notes([loan]),
        )


def value_lending(account: AccountReading, book: ShareLoanBook) -> Iterator[Position]:
    """Value all loans that an account has ever made against shares, by cluster."""
    claimable = {due.loan: due.usd6 for due in account.dues if due.kind is DueKind.COLLATERAL}
    loans = [
        book.loans[key]
        for key in book.parties.of(account.owner)
        if book.loans[key].lenders & account.own_wallets(key.cluster_id)
    ]
    for cluster_id in sorted({loan.id.cluster_id for loan in loans}):
        wallets = account.own_wallets(cluster_id)
        own = [loan for loan in loans if loan.id.cluster_id == cluster_id]
        lent, principal, interest = map(
            sum, zip(*(_flows(loan, wallets) for loan in own), strict=True)
        )
        worth = waiting = lost = uncovered = 0
        running = [loan for loan in account.lent if loan.history.id.cluster_id == cluster_id]
        for loan in running:
            # Money that can be claimed counts as repaid. It pays the interest first.
            due = claimable.get(loan.history.id, 0)
            due_interest = min(due, loan.debt_usd6 - loan.stored.principal_usd6)
            interest += due_interest
            principal += due - due_interest
            worth += _debt_worth(loan) - due
            waiting += due
            uncovered += _write_down(loan)
            lost += min(loan.debt_usd6 - _debt_worth(loan), loan.stored.principal_usd6)
        is_known = not any(entry.event.name == "Assigned" for loan in own for entry in loan.entries)
        position = Position(
            kind=PositionKind.LENT,
            cluster_id=ClusterId(cluster_id),
            paid_usd6=lent,
            returned_usd6=principal,
            income_usd6=interest,
            book_usd6=worth,
            worth_usd6=worth - uncovered,
            unmarketable_usd6=worth - uncovered,
            uncovered_usd6=uncovered,
            lost_usd6=lost,
            waiting_usd6=waiting,
            notes=_cover_notes(running),
        )
        if not is_known:
            usd6 = worth + principal - lent
            note = KeyNote("Gain from interest only: a loan was assigned.")
            position = replace(position, is_cost_known=False, transferred_usd6=usd6).with_note(note)
        yield position


def _flows(loan: LoanHistory, lenders: set[Address] | None) -> tuple[int, int, int]:
    """Return a share loan's totals: (lent, principal repaid, interest paid). If `lenders` are
    given, count only their part."""
    lent = principal = interest = 0
    for event in (entry.event for entry in loan.entries):
        if lenders is not None and event.fields.get("lender") not in lenders:
            continue
        if event.name == "Borrowed":
            lent += event.fields["amountUsd6"]
        elif event.name == "Repaid" and event.fields["source"] != RepaymentSource.FORGIVENESS:
            principal += event.fields["principalUsd6"]
            interest += event.fields["interestUsd6"]
    return lent, principal, interest
