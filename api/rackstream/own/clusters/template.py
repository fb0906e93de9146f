"""Generates a commented cluster file as a starting point."""

import json
from collections.abc import Mapping
from datetime import date, timedelta
from fractions import Fraction
from typing import Any, NamedTuple

from rackstream.domain.formatting import CENT
from rackstream.domain.revenue.outlook.assumptions import MONTH_HOURS
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import NO_REGION, YEAR_SECONDS
from rackstream.kit.units import PER_GPU_HOUR, PERCENT
from rackstream.own.clusters.cluster_file import ROOT_FIELDS, ClusterFile
from rackstream.own.clusters.gpu_models import GpuModel
from rackstream.own.clusters.terms import LIFE_YEARS, LOAN_RATE_BPS

RESERVE_PARTS = 5
"""By default, the reserve grows to one in this many parts of the hardware's price."""

_OWNED_LOAN_PERCENT = 60
"""The contracts lend up to 65 % of a value that falls every day."""

NO_ADDRESS = "0x…"
"""Marks an address that the issuer has yet to fill in."""

_SITE_PUE = Fraction(13, 10)
_SERVER_DRAW = Fraction(84, 56)
"""A server with eight H100s drew up to 8.4 kW, of which the GPUs are rated at 5.6 kW (Latif et al.,
IEEE Access 13, 2025)."""

_SERVER_RATING = Fraction(102, 56)
"""The same server is rated at 10.2 kW, and data centres charge for the rated power."""

_SPACE_USD6_PER_KW_MONTH = 184_060_000
"""The average asking rate in North America's main markets (CBRE, second half of 2024)."""

_COMMENT_COLUMN = 38


def line(key: str, value: object, comment: str = "") -> str:
    """Format a TOML assignment, with an optional comment beside it."""
    text = f"{key} = {json.dumps(value, ensure_ascii=False, default=str)}"
    return f"{text:{_COMMENT_COLUMN - 1}} # {comment}" if comment else text


class UsedGpus(NamedTuple):
    """What GPUs that already run are worth today, in whole dollars, and how old they are."""

    dollars: int
    age_seconds: int

    @property
    def life_months(self) -> int:
        """The whole months that are left of the usual life. The contracts need at least a year."""
        return max((LIFE_YEARS * YEAR_SECONDS - self.age_seconds) * 12 // YEAR_SECONDS, 12)


def cluster_lines(
    model: GpuModel,
    count: int,
    *,
    name: str,
    manifest: str | None,
    symbol: str = "RACK1",
    section: str = "",
    used: UsedGpus | None = None,
) -> list[str]:
    """Generate the TOML lines for a cluster's share, specification and forecast. If `section` is
    set, they go into a table of that name. Without a `manifest`, they include `gpuCount`."""
    prefix = f"{section}." if section else ""
    dollars = used.dollars if used else model.dollars * count
    rent_usd6 = model.rent_cents * 10_000
    heading = [f"[{section}]"] if section else []
    manifest_line = [line("gpuManifest", manifest, "the list of GPUs")] if manifest else []
    count_line = [] if manifest else [line("gpuCount", count)]
    return [
        *heading,
        line("name", name, "the share's name; it can never change"),
        line("symbol", symbol, "at most 11 characters; it can never change"),
        line("authorisedShares", max(dollars // 100, 1), "the most that can ever be issued"),
        *manifest_line,
        line("documents", [], 'such as ["title.pdf"]; their digests go on chain'),
        "",
        f"# Rough figures for {count} × {model.name}. Replace them with your own.",
        f"[{prefix}spec]",
        line("gpuModel", model.name),
        *count_line,
        line("region", NO_REGION, "where the GPUs are, such as eu-north-1"),
        line("maxPower", f"{model.max_watts} W", "per GPU; power above this is not paid for"),
        line("idlePower", f"{model.idle_watts} W"),
        *_cost_lines(model),
        *_value_lines(dollars, used),
        line("reserveShare", "10%", "of income after costs, kept to replace hardware"),
        line(
            "reserveTarget", f"${dollars // RESERVE_PARTS:,}", "until the reserve holds this much"
        ),
        "",
        "# For the outlook of what a share earns. An offering publishes it with its terms.",
        f"[{prefix}forecast]",
        line("price", PER_GPU_HOUR.show(rent_usd6), "rent per GPU-hour sold"),
        line("utilisation", "70%", "of the hours are sold"),
        line("fees", "0%", "of the rent is kept by marketplaces"),
    ]


def _value_lines(dollars: int, used: UsedGpus | None) -> list[str]:
    if used is None:
        return [
            line("pricePaid", f"${dollars:,}", "for all the hardware"),
            line("life", f"{LIFE_YEARS} years", "the depreciation period"),
        ]
    return [
        line("pricePaid", f"${dollars:,}", "what all the hardware is worth today"),
        line("life", f"{used.life_months} months", f"what is left of {LIFE_YEARS} years"),
    ]


def _cost_lines(model: GpuModel) -> list[str]:
    """Generate the running costs, with comments that say how they were derived."""
    energy = ["# The whole server draws 1.5 times its GPUs' power (8.4 kW for 5.6 kW of H100s)."]
    if model.is_desktop:
        pue = _SERVER_DRAW
        rate_usd6 = model.rent_cents * CENT // 10
        others = [
            "# A guess: a tenth of the rent. A data centre's space would cost more than that."
        ]
    else:
        pue = _SERVER_DRAW * _SITE_PUE
        rate_usd6 = _space_usd6(model)
        energy.append("# Cooling adds 30 %, so the site draws 1.5 × 1.3 times the measured energy.")
        others = [
            "# Space in a data centre: maxPower × 1.82 (such a server is rated at 10.2 kW)",
            "# × $184.06 per kW and month (CBRE, 2024) ÷ 730 h. Add staff, network and insurance.",
        ]
    return [
        *energy,
        line("pue", float(pue), "power of the site / power of its GPUs"),
        line("tariff", "$0.10/kWh", "the operator gets this for measured energy"),
        *others,
        line("contractedRate", PER_GPU_HOUR.show(rate_usd6), "and this for all other costs"),
    ]


def _space_usd6(model: GpuModel) -> int:
    """Return the price of a GPU's space in a data centre for an hour, to the nearest cent."""
    rated_kw = model.max_watts * _SERVER_RATING / 1_000
    return round(rated_kw * _SPACE_USD6_PER_KW_MONTH / MONTH_HOURS / CENT) * CENT


def offering_lines(model: GpuModel, count: int, today: date, *, has_loan: bool = True) -> list[str]:
    """Generate the `[offering]` and `[[loans]]` sections of a cluster file, with defaults."""
    shares = max(model.dollars * count // 100, 1)
    loan = shares // 3 if has_loan else 0
    return [
        "",
        "[offering]",
        line("price", "$100", "per share"),
        line("softCap", shares - loan, "with fewer shares sold, everybody is refunded"),
        line("hardCap", shares),
        line("closesAt", str(today + timedelta(days=60)), "end of subscriptions, in UTC"),
        line("deliverBy", str(today + timedelta(days=240)), "GPUs accepted by then are paid for"),
        line("onOrder", "50%", "of the price is paid when the shares are sold"),
        line("acceptanceTest", "7 days"),
        line("prospectus", "prospectus.pdf", "its digest goes on chain"),
        line("payee", NO_ADDRESS, "sells the hardware"),
        line("operator", NO_ADDRESS),
        line("transferAgent", NO_ADDRESS),
        *(_loan_lines(loan * 100, periods=36) if has_loan else []),
    ]


def owned_lines(used: UsedGpus, age: str, *, has_loan: bool = True) -> list[str]:
    """Generate the `[owned]` and `[[loans]]` sections. `age` is as the owner typed it."""
    # A loan ends well before the life of the GPUs that secure it.
    loan = _loan_lines(used.dollars * _OWNED_LOAN_PERCENT // 100, periods=used.life_months * 5 // 6)
    return [
        "",
        "# You take all shares for about a dollar. Then you borrow, sell shares, or do both.",
        "[owned]",
        line("age", age, "of the GPUs, today"),
        line("closesAfter", "1 day", "the time for the registrar to open the offering"),
        line("acceptanceTest", "1 hour", "loans and sales wait until the GPUs have passed"),
        "# " + line("trustee", NO_ADDRESS, "acts for the holders; default: the registrar"),
        "# " + line("transferAgent", NO_ADDRESS, "keeps the share register; default: you"),
        "# " + line("prospectus", "prospectus.pdf", "its digest goes on chain"),
        *(loan if has_loan else []),
    ]


def _loan_lines(dollars: int, *, periods: int) -> list[str]:
    return [
        "",
        "# Loans are repaid before the holders earn. Delete this section to allow none.",
        "[[loans]]",
        line("rank", 1, "1 is repaid first"),
        line("maxPrincipal", f"${dollars:,}"),
        line("maxRate", PERCENT.show(LOAN_RATE_BPS), "per year"),
        line(
            "shortestTerm",
            f"{periods} periods",
            "of 30 days; no payment is higher than over this term",
        ),
        line("refinanceable", True, "a later loan can replace it"),
    ]


def self_contained(document: Mapping[str, Any], cluster: ClusterFile) -> dict[str, Any]:
    """Return the content of a cluster file with digests in place of the files that it names."""
    content = {key: document[key] for key in document if key not in ("gpuManifest", "documents")}
    digests = {name: to_hex(bytes(cluster.spec[name])) for name in ROOT_FIELDS}
    content["spec"] = {**document["spec"], **digests, "gpuCount": cluster.spec["gpuCount"]}
    if cluster.owned and "prospectus" in document["owned"]:
        digest = to_hex(cluster.owned.draft.sale.prospectus)
        content["owned"] = {**document["owned"], "prospectus": digest}
    return content


def table_lines(table: Mapping[str, Any], name: str, *, is_listed: bool = False) -> list[str]:
    """Write a table of a cluster file as TOML, under the section `name`."""
    lines = [f"[[{name}]]" if is_listed else f"[{name}]"]
    sections = []
    for key, value in table.items():
        if isinstance(value, Mapping):
            sections += table_lines(value, f"{name}.{key}")
        elif isinstance(value, list) and value and isinstance(value[0], Mapping):
            for entry in value:
                sections += table_lines(entry, f"{name}.{key}", is_listed=True)
        elif value is not None:
            lines.append(line(key, value))
    return [*lines, "", *sections]
