"""Computes one case of an outlook for each pair of a rent and a utilisation."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from pydantic import Field

from rackstream.base.schemas import BigInteger, Row
from rackstream.domain.errors import InvalidInput, Oversized
from rackstream.domain.formatting import UNIT, price
from rackstream.domain.revenue.outlook.case import Case
from rackstream.domain.terms import grave_risk
from rackstream.kit.cli.parts import Part
from rackstream.kit.cli.tables import numbers, table_of
from rackstream.kit.units import PERCENT
from rackstream.own.clusters.outlook import NO_ADVICE, Outlook, name_of, return_of

MAX_PAIRS: Final = 10_000

_RENT_PERCENTS: Final = (60, 80, 100, 120, 140)
_UTILISATIONS: Final = ("50%", "60%", "70%", "80%", "90%", "100%")
_MAX_PRINTED: Final = 8
"""More utilisations than this do not fit into a terminal's width."""


class SensitivityRow(Row):
    """The result of one rent and one utilisation. Months count from 1, and are null for never."""

    rent_usd6: BigInteger
    utilisation_bps: int
    return_bps: int = Field(description="The holders' annual return, in basis points.")
    back_per_dollar_usd6: BigInteger
    payback_month: int | None
    lowest_dscr_bps: int | None
    default_month: int | None
    lender_return_bps: int | None = Field(description="The lowest return of any lender.")
    lenders_lost_usd6: BigInteger = Field(description="Principal and interest left unpaid.")


@dataclass(frozen=True)
class Grid:
    """`cases` has one list for each rent, with one case for each utilisation."""

    outlook: Outlook
    cases: Sequence[Sequence[Case]]

    @classmethod
    def of(cls, outlook: Outlook, rents: Sequence[str], utilisations: Sequence[str]) -> Grid:
        """Use the outlook's middle case. An empty list stands for a usual range. Raises
        InvalidInput."""
        if outlook.missing:
            raise InvalidInput(outlook.missing)
        usual = (price(outlook.assumed.rent_usd6 * percent // 100) for percent in _RENT_PERCENTS)
        rents = rents or list(usual)
        utilisations = utilisations or _UTILISATIONS
        if (pairs := len(rents) * len(utilisations)) > MAX_PAIRS:
            raise Oversized("pairs of a rent and a utilisation", pairs, MAX_PAIRS)
        cases = [
            [outlook.assuming(rent=rent, utilisation=sold).middle_case for sold in utilisations]
            for rent in rents
        ]
        return cls(outlook, cases)

    def rows(self) -> list[SensitivityRow]:
        return [_row(case) for cases in self.cases for case in cases]

    @property
    def title(self) -> str:
        return f"Holders’ annual return. {name_of(self.outlook.middle_case)}."

    def parts(self) -> list[Part]:
        """Format the grid for a terminal. A wide one shows evenly spaced columns."""
        step = -(-len(self.cases[0]) // _MAX_PRINTED)
        table = table_of(self.title, "rent today")
        sold = (case.assumed.utilisation_bps for case in self.cases[0][::step])
        numbers(table, *(f"{PERCENT.show(bps)} sold" for bps in sold))
        for cases in self.cases:
            table.add_row(price(cases[0].assumed.rent_usd6), *map(_cell, cases[::step]))
        parts: list[Part] = [table]
        if any(case.default_month for cases in self.cases for case in cases):
            parts.append("* A loan defaults.  ** Lenders lose money too.")
        if step > 1:
            parts.append(f"The table shows one utilisation in {step}. The rows have all.")
        if self.outlook.warning:
            parts.append(grave_risk(self.outlook.warning))
        return [*parts, NO_ADVICE]


def _row(case: Case) -> SensitivityRow:
    return SensitivityRow.from_record(
        case.assumed,
        case,
        back_per_dollar_usd6=case.back_usd6(UNIT),
        lender_return_bps=min((lender.return_bps for lender in case.lenders), default=None),
        lenders_lost_usd6=case.lenders_lost_usd6,
    )


def _cell(case: Case) -> str:
    mark = "**" if case.lenders_lost_usd6 else "*" if case.default_month else ""
    return f"{mark} {return_of(case)}".lstrip()
