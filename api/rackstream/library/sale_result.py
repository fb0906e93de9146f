"""The result of `sell_cluster`."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

from rackstream.features.shortcuts.selling import SoldBy
from rackstream.formatting import add_up_in_cents, counted, dollars
from rackstream.kit.cli.json_output import plain
from rackstream.library.results import Printout
from rackstream.schemas import BigInteger, Model

_HOW: Final = {
    SoldBy.VOTE: "at auction, after a vote of its holders",
    SoldBy.DEFAULT: "at auction, after a lender enforced a default",
    SoldBy.ISSUER: "by its issuer",
}


class SoldCluster(Model):
    """A completed sale. Lenders, operator and holders share the price. The reserve is distributed
    in addition, like income. `is_idle` means that there was no simulated day to repeat."""

    cluster_id: int
    sold_by: SoldBy
    price_usd6: BigInteger
    lenders_usd6: BigInteger
    operator_usd6: BigInteger
    holders_usd6: BigInteger
    reserve_usd6: BigInteger
    unpaid_debt_usd6: BigInteger
    start: datetime
    end: datetime
    is_idle: bool

    @property
    def days(self) -> int:
        """The chain time that the sale took, to the nearest day."""
        return round((self.end - self.start) / timedelta(days=1))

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
        parts = add_up_in_cents([self.lenders_usd6, self.operator_usd6, self.holders_usd6])
        lenders, operator, holders = map(dollars, parts)
        lines = [
            f"Cluster {self.cluster_id} was sold for {dollars(self.price_usd6)} {how}.",
            f"Lenders got {lenders}, the operator {operator}, and holders {holders}.",
        ]
        if self.reserve_usd6:
            lines.append(f"The reserve of {dollars(self.reserve_usd6)} was distributed too.")
        if self.unpaid_debt_usd6:
            lines.append(f"{dollars(self.unpaid_debt_usd6)} of debt remains unpaid.")
        return Printout(plain(self), [*lines, self.time_note])

    def __repr__(self) -> str:
        return str(self.printout)

    __str__ = __repr__
