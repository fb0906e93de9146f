"""The result of `sell_cluster`."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any, Final

from rackstream.base.schemas import BigInteger, Row
from rackstream.domain.formatting import at_least, counted, dollars, rounding_down
from rackstream.kit.cli.accounts import alias_of
from rackstream.kit.cli.json_output import plain
from rackstream.library.reports.shortcut_result import ShortcutResult
from rackstream.library.results import Printout
from rackstream.library.shortcuts.selling import SoldBy

_HOW: Final = {
    SoldBy.VOTE: "at auction, after a vote of its holders",
    SoldBy.DEFAULT: "at auction, after a lender enforced a default",
    SoldBy.ISSUER: "by its issuer",
}


class HeldAuction(Row):
    """One auction of the cluster. It accepted no price below `floor_usd6`."""

    number: int
    start: datetime
    floor_usd6: BigInteger
    is_sold: bool


class Shortfall(Row):
    """The principal and interest that a lender is still owed. `loan` is the loan's rank."""

    loan: int
    lender: str
    unpaid_usd6: BigInteger


class SoldCluster(ShortcutResult):
    """A completed sale. Lenders, operator and holders share the price. The reserve is distributed
    in addition, like income. `is_idle` means that there was no simulated day to repeat.

    `unpaid_operator_usd6` is the running cost that neither income nor the sale has covered.

    Both prepaid amounts were still unearned at the sale. `other_clusters` kept running meanwhile.
    """

    cluster_id: int
    sold_by: SoldBy
    price_usd6: BigInteger
    lenders_usd6: BigInteger
    operator_usd6: BigInteger
    holders_usd6: BigInteger
    reserve_usd6: BigInteger
    reserve_to_operator_usd6: BigInteger
    reserve_to_lenders_usd6: BigInteger
    reserve_to_holders_usd6: BigInteger
    unpaid_debt_usd6: BigInteger
    unpaid_operator_usd6: BigInteger
    start: datetime
    end: datetime
    is_idle: bool
    auctions: list[HeldAuction]
    shortfalls: list[Shortfall]
    prepaid_released_usd6: BigInteger
    prepaid_refunded_usd6: BigInteger
    other_clusters: list[int]

    @property
    def days(self) -> int:
        """The chain time that the sale took, to the nearest day."""
        return round((self.end - self.start) / timedelta(days=1))

    def _columns(self) -> dict[str, Any]:
        return super()._columns() | {"days": self.days}

    @property
    def time_note(self) -> str:
        text = f"The sale took {counted(self.days, 'day')} of chain time."
        if self.sold_by is SoldBy.ISSUER or not self.days:
            return text
        meanwhile = "the GPUs were idle" if self.is_idle else "the last simulated day was repeated"
        return f"{text} Meanwhile, {meanwhile}."

    @property
    def printout(self) -> Printout:
        how = _HOW[self.sold_by]
        lines = [
            f"Cluster {self.cluster_id} was sold for {dollars(self.price_usd6)} {how}.",
            _who_got(self.lenders_usd6, self.operator_usd6, self.holders_usd6),
        ]
        if self.reserve_usd6:
            got = _who_got(
                self.reserve_to_lenders_usd6,
                self.reserve_to_operator_usd6,
                self.reserve_to_holders_usd6,
            )
            lines.append(f"The reserve of {dollars(self.reserve_usd6)} was distributed too. {got}")
        lines += [*self._debt_notes(), *self._prepaid_notes()]
        if len(self.auctions) > 1:
            floors = ", ".join(at_least(auction.floor_usd6) for auction in self.auctions)
            failed = counted(len(self.auctions) - 1, "auction")
            lines.append(f"{failed} ended without a sale first. The floors were {floors}.")
        lines.append(self.time_note)
        if self.other_clusters and self.days:
            others = ", ".join(f"cluster {other}" for other in self.other_clusters)
            lines.append(
                f"That time also passed for {others}. To compare sales, make each inside"
                " `with platform.branch():`."
            )
        return Printout(plain(self), lines)

    def _debt_notes(self) -> Iterator[str]:
        if self.unpaid_debt_usd6:
            yield f"{at_least(self.unpaid_debt_usd6)} of debt remains unpaid."
        for shortfall in self.shortfalls:
            lender = alias_of(shortfall.lender) or shortfall.lender
            yield f"  {lender} is short {at_least(shortfall.unpaid_usd6)} on loan {shortfall.loan}."
        if self.unpaid_operator_usd6:
            yield f"The operator is short {at_least(self.unpaid_operator_usd6)} of running costs."
            if self.holders_usd6:
                yield "  Those arose after the sale, in the rest of its hour."

    def _prepaid_notes(self) -> Iterator[str]:
        if self.prepaid_released_usd6:
            yield (
                f"{dollars(self.prepaid_released_usd6)} of unearned prepayments had no refund"
                " address, and was distributed as income. The returns include it. For a refund,"
                " prepay with refund_to."
            )
        if self.prepaid_refunded_usd6:
            yield f"{dollars(self.prepaid_refunded_usd6)} of unearned prepayments was refunded."


def _who_got(lenders_usd6: int, operator_usd6: int, holders_usd6: int) -> str:
    amounts_usd6 = lenders_usd6, operator_usd6, holders_usd6
    lenders, operator, holders = map(dollars, amounts_usd6)
    text = f"Lenders got {lenders}, the operator {operator}, and holders {holders}."
    rest_usd6 = rounding_down(amounts_usd6)
    return f"{text} Rounding: {dollars(rest_usd6)}." if rest_usd6 else text
