"""Warns an operator whose token prices do not cover the cluster's running cost."""

from fractions import Fraction
from math import ceil, floor

from rackstream.chain.platform import Platform
from rackstream.domain.formatting import price
from rackstream.domain.payments.prices import Quote
from rackstream.domain.revenue.token_sales import (
    MAX_INPUT_PER_SECOND,
    MAX_OUTPUT_PER_SECOND,
    TokenFlow,
    TokenSales,
)
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.own.clusters.outlook import cost_terms


async def cost_warnings(
    platform: Platform, quote: Quote, inputs: int | None, outputs: int | None
) -> list[Risk]:
    """Compare a quote's base prices with the cost of a busy GPU. `inputs` and `outputs` are its
    tokens a second. Without them, this warns only of prices that no throughput could save."""
    premise = "at this throughput"
    if not (inputs or outputs):
        premise = "even at the throughput of a tiny model"
        inputs = MAX_INPUT_PER_SECOND
        outputs = MAX_OUTPUT_PER_SECOND
    sales = TokenSales(
        input=TokenFlow(quote.floor.input, Fraction(inputs or 0)),
        output=TokenFlow(quote.floor.output, Fraction(outputs or 0)),
    )
    spec, _ = await platform.registry.spec_at(quote.cluster_id, epoch_at(await platform.now()))
    cost_usd6 = cost_terms(spec).max_cost(EPOCH_SECONDS) / spec.gpu_count
    if sales.rent_down_usd6 >= cost_usd6:
        return []
    income = price(floor(sales.per_million_usd6(sales.rent_down_usd6)))
    cost = price(ceil(sales.per_million_usd6(cost_usd6)))
    return [grave_risk(f"a million tokens bring {income}, but cost {cost} to run, {premise}.")]
