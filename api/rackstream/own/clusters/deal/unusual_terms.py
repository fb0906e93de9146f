"""Finds an issuer's terms that raise the return, and are far from those of the template."""

from dataclasses import replace
from fractions import Fraction
from typing import Final, NamedTuple

from rackstream.chain.views import ClusterSpec
from rackstream.domain.formatting import dollars
from rackstream.domain.revenue.outlook.assumptions import MONTH_HOURS, YEAR_MONTHS, Deal
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.kit.units import PERCENT
from rackstream.own.clusters.gpu_models import usual_rent_usd6
from rackstream.own.clusters.terms import LIFE_YEARS, LOAN_RATE_BPS

_RENT_FACTOR: Final = Fraction(3, 2)
_LIFE_FACTOR: Final = Fraction(5, 4)
_RATE_FACTOR: Final = Fraction(1, 2)
_COST_FACTOR: Final = Fraction(5, 4)

HIGH_RENT: Final = "high rent"


class CostCaps(NamedTuple):
    """The highest running costs that need no vote of the holders."""

    tariff_usd6: int = 0
    rate_usd6: int = 0


def unusual_terms(
    spec: ClusterSpec, deal: Deal, caps: CostCaps, *, forecast_rent_usd6: int
) -> dict[str, str]:
    """Map a short name of each unusual term to its figures."""
    found = {}
    usual_usd6 = usual_rent_usd6(spec.gpu_model, spec.price_paid_usd6 // spec.gpu_count)
    if forecast_rent_usd6 >= _RENT_FACTOR * usual_usd6:
        found[HIGH_RENT] = (
            f"a rent of {dollars(forecast_rent_usd6)}, where {dollars(usual_usd6)} is usual"
        )
    years = Fraction(spec.depreciation_life_seconds, YEAR_MONTHS * MONTH_HOURS * EPOCH_SECONDS)
    if years >= _LIFE_FACTOR * LIFE_YEARS:
        found["long life"] = f"a life of {float(years):.3g} years, where {LIFE_YEARS} is usual"
    rate_bps = min((debt.service.rate_bps for debt in deal.debts), default=LOAN_RATE_BPS)
    if rate_bps < _RATE_FACTOR * LOAN_RATE_BPS:
        found["cheap loan"] = (
            f"a loan at {PERCENT.show(rate_bps)}, where {PERCENT.show(LOAN_RATE_BPS)} is usual"
        )
    terms = deal.terms
    highest = replace(
        terms,
        tariff_usd6_per_kwh=max(terms.tariff_usd6_per_kwh, caps.tariff_usd6),
        contracted_rate_usd6_per_gpu_hour=max(
            terms.contracted_rate_usd6_per_gpu_hour, caps.rate_usd6
        ),
    )
    today_usd6 = terms.max_cost(EPOCH_SECONDS) // terms.gpu_count
    highest_usd6 = highest.max_cost(EPOCH_SECONDS) // terms.gpu_count
    if highest_usd6 > _COST_FACTOR * today_usd6:
        found["costs can rise"] = (
            f"costs of {dollars(today_usd6)} per busy GPU-hour, which can rise to"
            f" {dollars(highest_usd6)} without a vote"
        )
    return found
