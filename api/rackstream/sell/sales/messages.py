"""The words in which pages and commands describe sales."""

from typing import Final

from rackstream.domain.formatting import CENT, floor_cent
from rackstream.domain.revenue.ledger.income_sources import IncomeSources
from rackstream.domain.revenue.sales import Sales, SaleSource
from rackstream.sell.sales.reader import SalesReading

SOURCES: Final = {
    SaleSource.GATEWAY: "Gateway",
    SaleSource.INVOICE: "By invoice",
    SaleSource.OUTSIDE: "Other income",
    SaleSource.UNEXPLAINED: "Not reported by a gateway",
}

CAVEAT: Final = (
    "Models and tokens are the word of the gateway or, for invoices, of the operator."
    " Only the dollars are compared with the chain."
)


def describe_business(income: IncomeSources) -> str:
    """Name a cluster's largest source of income."""
    outside_one_offs_usd6 = income.one_off_usd6 - income.end_fees_usd6
    sources = {
        "No recent sales": 0,
        "Sells inference": income.inference_usd6,
        "Leases out GPUs": income.leases_usd6 - income.lease_gap_usd6,
        "Bills customers directly": max(
            income.direct_rate_usd6, income.outside_usd6 - outside_one_offs_usd6
        ),
    }
    return max(sources, key=sources.__getitem__)


def count_text(count: int | None) -> str:
    return "unknown" if count is None else f"{count:,}"


def rough_count(count: int) -> str:
    """Shorten a large number, rounding down: 1.2 billion."""
    for size, name in ((10**12, "trillion"), (10**9, "billion"), (10**6, "million")):
        if count >= size:
            return f"{10 * count // size / 10:g} {name}"
    return f"{count:,}"


def reconciliation(sales: Sales) -> list[tuple[str, int]]:
    """List the amounts that lead from the sales to the cluster's income, in whole cents. If less
    than a cent was sold, they are exact."""
    rounded = int if 0 < sales.income_usd6 < CENT else floor_cent
    sold_usd6 = rounded(sales.income_usd6)
    received_usd6 = rounded(sales.received_usd6)
    differences = {
        "Collected for earlier days": rounded(sales.earlier_usd6),
        "Not collected": -rounded(sales.uncollected_usd6),
        "Platform’s fee": rounded(-sales.fees_usd6),
        "Royalties": rounded(-sales.royalties_usd6),
    }
    differences["Rounding"] = received_usd6 - sold_usd6 - sum(differences.values())
    return [
        ("Sold", sold_usd6),
        *((label, usd6) for label, usd6 in differences.items() if usd6),
        ("Received for these days", received_usd6),
    ]


def per_million_tokens(found: SalesReading) -> list[tuple[str, int]]:
    amounts = [
        ("Income per million tokens", found.sales.income_per_million_tokens_usd6),
        ("Running cost per million tokens", found.cost_per_million_tokens_usd6),
    ]
    return [(label, usd6) for label, usd6 in amounts if usd6 is not None]
