"""The REST routes for a cluster's outlook and income sources, and the pages' outlook section."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated, Final

from fastapi import Query, Request

from rackstream.domain.errors import InvalidInput
from rackstream.invest.outlooks import messages
from rackstream.invest.outlooks.reader import OutlookReader, Prospects
from rackstream.invest.outlooks.schemas import (
    OutlookAnswer,
    PayersAnswer,
    outlook_answer,
    payers_answer,
)
from rackstream.kit.web.api import ClusterIdPath
from rackstream.kit.web.fields import parse_dollars
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import site_of
from rackstream.own.clusters.outlook import (
    RENT_CHANGES_BPS,
    STAKE_USD6,
    Outlook,
)
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader
from rackstream.own.clusters.token_terms import TOKEN_KEYS
from rackstream.own.income.status import describe_hours, describe_status

_FIELDS: Final = ("price", "rent", "rents", "utilisation", "resale", "rent_change", *TOKEN_KEYS)
_PRICE: Final = (
    "The price of {} tokens, in dollars per million. Use token prices instead of `rent`."
)
_THROUGHPUT: Final = "The number of {} tokens that one busy GPU processes per second."
_MAX_TYPED: Final = 160
_MAX_INVESTED_USD6: Final = 10**18

routes: Final = Routes(
    Path(__file__).parent,
    "clusters",
    {
        "case_rows": messages.case_rows,
        "describe_hours": describe_hours,
        "describe_status": describe_status,
        "describe_trend": messages.describe_trend,
        "payer_rows": messages.payer_rows,
        "period_of": messages.period_of,
        "return_percents": messages.return_percents,
    },
)


@dataclass(frozen=True)
class OutlookSection:
    """An outlook with a visitor's assumptions. If those are invalid, `error` says why."""

    found: Prospects
    outlook: Outlook
    typed: Mapping[str, str]
    invested_usd6: int = STAKE_USD6
    error: str | None = None


async def outlook_section(
    request: Request, reading: BlockReader, cluster_id: int
) -> OutlookSection | None:
    """Build a page's outlook from the query string. None until the cluster's payments are read."""
    found = await site_of(request).get(OutlookReader).find(reading, reading.known(cluster_id))
    if found is None:
        return None
    typed = {name: request.query_params.get(name, "")[:_MAX_TYPED] for name in ("invest", *_FIELDS)}
    try:
        outlook = found.outlook.assuming(**{name: typed[name] for name in _FIELDS})
        stake = typed["invest"].strip() or "0"
        invested = parse_dollars(stake, "invest", allows_zero=True) or STAKE_USD6
    except InvalidInput as error:
        return OutlookSection(found, found.outlook, typed, error=error.message)
    if not outlook.assumed.later_rents_usd6:
        changes = tuple(dict.fromkeys((*RENT_CHANGES_BPS, *outlook.changes_bps)))
        outlook = replace(outlook, changes_bps=changes)
    return OutlookSection(found, outlook, typed, min(invested, _MAX_INVESTED_USD6))


async def _read(request: Request, cluster_id: int) -> Prospects:
    site = site_of(request)
    return await site.get(OutlookReader).read(await site.get(ChainReader).latest(), cluster_id)


@routes.api("/v1/clusters/{id}/outlook", "Get the expected return", 400, 404)
async def get_outlook(
    request: Request,
    cluster_id: ClusterIdPath,
    price: Annotated[str, Query(description="The share price to assume, in dollars.")] = "",
    rent: Annotated[
        str, Query(description="The rent to assume, in dollars per busy GPU-hour.")
    ] = "",
    rents: Annotated[
        str,
        Query(
            description="One rent for each year, separated by spaces. Use it instead of `rent` and"
            " `rentChange`."
        ),
    ] = "",
    utilisation: Annotated[
        str, Query(description="The percentage of GPU-hours assumed to be sold.")
    ] = "",
    resale: Annotated[
        str,
        Query(
            description="The resale price of one GPU at the end of the hardware's life, in dollars."
        ),
    ] = "",
    change: Annotated[
        str, Query(alias="rentChange", description="The change of the rent, in percent a year.")
    ] = "",
    input_price: Annotated[str, Query(alias="inputPrice", description=_PRICE.format("input"))] = "",
    input_throughput: Annotated[
        str, Query(alias="inputThroughput", description=_THROUGHPUT.format("input"))
    ] = "",
    output_price: Annotated[
        str, Query(alias="outputPrice", description=_PRICE.format("output"))
    ] = "",
    output_throughput: Annotated[
        str, Query(alias="outputThroughput", description=_THROUGHPUT.format("output"))
    ] = "",
    cached_price: Annotated[
        str, Query(alias="cachedPrice", description=_PRICE.format("cached input"))
    ] = "",
    cached_throughput: Annotated[
        str, Query(alias="cachedThroughput", description=_THROUGHPUT.format("cached input"))
    ] = "",
) -> OutlookAnswer:
    """Returns the expected return in three cases: rents stay flat, or fall by 10 % or 20 % a year.
    With `rentChange` or `rents`, it returns only that case."""
    found = await _read(request, cluster_id)
    outlook = found.outlook.assuming(
        price=price,
        rent=rent,
        rents=rents,
        utilisation=utilisation,
        resale=resale,
        rent_change=change,
        input_price=input_price,
        input_throughput=input_throughput,
        output_price=output_price,
        output_throughput=output_throughput,
        cached_price=cached_price,
        cached_throughput=cached_throughput,
    )
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    trend_bps = await site.get(OutlookReader).rent_trend_bps(reading, cluster_id)
    return outlook_answer(outlook, found, trend_bps)


@routes.api("/v1/clusters/{id}/payers", "Get a cluster's income sources", 404)
async def get_payers(request: Request, cluster_id: ClusterIdPath) -> PayersAnswer:
    """Returns the last 30 days' income by source, compared with the GPUs' work. Also lists who
    holds the cluster's roles."""
    return payers_answer(await _read(request, cluster_id))
