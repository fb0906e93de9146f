"""The lines that lead from a cluster's sales to its income."""

import pytest

from rackstream.domain.revenue.sales import Sale, Sales, SaleSource
from rackstream.sell.sales.messages import reconciliation


@pytest.mark.parametrize(
    ("sold_usd6", "fee_usd6", "lines"),
    [
        (12_349_000, 241_000, {"Sold": 12_340_000, "Platform’s fee": -250_000, "Rounding": 10_000}),
        (4_000, 80, {"Sold": 4_000, "Platform’s fee": -80}),
    ],
)
def test_reconciliation__parts_of_a_cent__are_rounded_by_kind_and_add_up(
    sold_usd6, fee_usd6, lines
):
    sale = Sale(
        day=0,
        model="m",
        source=SaleSource.GATEWAY,
        requests=1,
        input_tokens=1,
        output_tokens=1,
        income_usd6=sold_usd6,
    )
    sales = Sales(
        days=range(1),
        rows=[sale],
        earlier_usd6=0,
        uncollected_usd6=0,
        fees_usd6=fee_usd6,
        royalties_usd6=0,
        received_usd6=sold_usd6 - fee_usd6,
    )

    *steps, (_, received_usd6) = reconciliation(sales)

    assert dict(steps) == lines
    assert received_usd6 == sum(lines.values())
