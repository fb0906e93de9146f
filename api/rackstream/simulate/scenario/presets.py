"""Defines the built-in scenarios that `rackstream scenario NAME` runs."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from rackstream.domain.formatting import UNIT
from rackstream.simulate.scenario.plan import LifePlan, LoanPlan, Outage, Refinancing, RentFrom

_STARTER: Final = LifePlan(
    name="64 GPUs, half paid by shares and half by a loan",
    months=36,
    gpus=64,
    gpu_price_usd6=40_000 * UNIT,
    watts=700,
    idle_watts=90,
    pue_bps=13_000,
    tariff_usd6=92_900,
    other_cost_usd6=250_000,
    reserve_bps=1_000,
    reserve_target_usd6=512_000 * UNIT,
    shares=12_800,
    share_price_usd6=100 * UNIT,
    on_order_bps=5_000,
    loans=(LoanPlan(1_280_000 * UNIT, 1_200, 36),),
    rents=(RentFrom(1, 2_200_000),),
)

PRESETS: Final[Mapping[str, LifePlan]] = {
    "starter": _STARTER,
    "colossus": replace(
        _STARTER,
        name="A million GPUs: $7.5 billion of shares, $12.5 billion of loans",
        months=60,
        gpus=1_000_000,
        gpu_price_usd6=20_000 * UNIT,
        reserve_target_usd6=2_000_000_000 * UNIT,
        shares=75_000_000,
        loans=(
            LoanPlan(9_000_000_000 * UNIT, 800, 60),
            LoanPlan(3_500_000_000 * UNIT, 1_100, 60),
        ),
        rents=(RentFrom(1, 1_100_000), RentFrom(25, 1_000_000), RentFrom(43, 900_000)),
    ),
    "rents-fall": replace(
        _STARTER,
        name="Rents fall after a year; all income repays the loan until they recover",
        rents=(RentFrom(1, 2_200_000), RentFrom(13, 1_400_000), RentFrom(18, 1_800_000)),
        coverage_bps=12_500,
    ),
    "default": replace(
        _STARTER,
        name="The customer leaves after 14 months; the floor falls until a bid reaches it",
        months=24,
        rents=(RentFrom(1, 2_200_000), RentFrom(15, 0)),
        rivals_usd6=(9_000 * UNIT, 13_500 * UNIT),
        resale_usd6=16_000 * UNIT,
    ),
    "sale-refused": replace(
        _STARTER,
        name="Sponsor and trustee want to sell; the holders say no and keep their income",
        months=12,
        refused_sale_month=6,
    ),
    "operator-fails": replace(
        _STARTER,
        name="The GPUs stop in month 7; the holders replace the operator",
        months=18,
        outage=Outage(month=7, vote_month=8),
    ),
    "refinance": replace(
        _STARTER,
        name="After a year, a loan at 7 % repays the one at 12 %",
        refinancing=Refinancing(month=12, rate_bps=700, payments=24),
    ),
    "order-fails": replace(
        _STARTER,
        name="The GPUs are never delivered; the supplier returns 60 % of its deposit",
        returned_bps=6_000,
    ),
    "rent-by-quarter": replace(
        _STARTER,
        name="Customers pay each quarter's rent in advance",
        months=12,
        months_in_advance=3,
    ),
    "rent-by-year": replace(
        _STARTER,
        name="Customers pay each year's rent in advance",
        months=24,
        months_in_advance=12,
    ),
    "prepaid-year": replace(
        _STARTER,
        name="Customers prepay each year's rent into a contract, which releases it evenly",
        months=24,
        prepaid_months=12,
    ),
}
