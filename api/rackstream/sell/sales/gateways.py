"""Asks gateways for their sales. A gateway that fails becomes a warning, never an error."""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final

import httpx
from pydantic import ValidationError

from rackstream.domain.errors import GatewayUnavailable, reason_of
from rackstream.domain.payments.urls import root_url
from rackstream.domain.redaction import host_of
from rackstream.domain.revenue.sales import Sale, SaleSource
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.kit.service.web.gateway_sales import GatewaySale, GatewaySales
from rackstream.sell.payments.gateway_reader import GatewayReader

MAX_GATEWAYS: Final = 16


@dataclass
class Reports:
    """The gateways' sales by their accounts, so that a gateway with two URLs counts once."""

    sales: dict[Address, list[Sale]] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)


async def read_reports(
    urls: Iterable[str], *, chain_id: int, cluster_id: int, days: int, timeout_seconds: float
) -> Reports:
    reports = Reports()
    path = f"/v1/sales?cluster={cluster_id}&days={days}"

    async def add(url: str) -> None:
        try:
            answer = await _fetch(url, path, timeout_seconds)
        except GatewayUnavailable as error:
            reports.warnings.append(error.message)
            return
        if answer is None:
            reports.warnings.append(f"the gateway at {host_of(url)} does not publish its sales")
        elif answer.chain_id != chain_id:
            reports.warnings.append(f"the gateway at {host_of(url)} serves another chain")
        else:
            account = parse_address(answer.gateway.lower(), "gateway")
            reports.sales[account] = [_sale_of(listed) for listed in answer.sales]

    distinct = list(dict.fromkeys(map(root_url, urls)))
    await asyncio.gather(*map(add, distinct[:MAX_GATEWAYS]))
    if len(distinct) > MAX_GATEWAYS:
        reports.warnings.append(f"only {MAX_GATEWAYS} of {len(distinct)} gateways were asked")
    return reports


async def _fetch(url: str, path: str, timeout_seconds: float) -> GatewaySales | None:
    gateway = GatewayReader(url)
    try:
        body = await asyncio.wait_for(gateway.get(path), timeout_seconds)
        return None if body is None else GatewaySales.model_validate_json(body)
    except (TimeoutError, httpx.InvalidURL) as error:
        raise GatewayUnavailable(host_of(url), reason_of(error)) from error
    except ValidationError as error:
        raise GatewayUnavailable(host_of(url), "its answer is not a list of sales") from error
    finally:
        await gateway.close()


def _sale_of(listed: GatewaySale) -> Sale:
    return Sale(
        day=listed.start // DAY_SECONDS,
        source=SaleSource.GATEWAY,
        income_usd6=listed.charge_usd6,
        model="".join(filter(str.isprintable, listed.model)),
        requests=listed.requests,
        input_tokens=listed.input_tokens,
        output_tokens=listed.output_tokens,
    )
