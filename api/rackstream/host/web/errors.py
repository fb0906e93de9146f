"""Renders errors as pages."""

from http import HTTPStatus

import structlog
from fastapi import Request, Response
from starlette.exceptions import HTTPException

from rackstream.domain.errors import (
    ChainError,
    Malformed,
    MistypedAddress,
    NotFound,
    RackstreamError,
    Unavailable,
    UnknownCluster,
    WrongChain,
)
from rackstream.kit.service.web.problems import status_of
from rackstream.kit.web.site import site_of

_log = structlog.get_logger("rackstream.web")


class NoHoldings(NotFound):
    """The address is valid, but has never held shares of these clusters."""

    code = "no-holdings"


async def failed_page(request: Request, error: Exception) -> Response:
    assert isinstance(error, RackstreamError)
    site = site_of(request)
    status = status_of(error)
    if isinstance(error, UnknownCluster):
        return site.page("unknown_cluster.html", status=status, cluster_id=error.value)
    if isinstance(error, NoHoldings):
        return site.page("no_holdings.html", status=status, address=error.value)
    if isinstance(error, MistypedAddress):
        return site.page(
            "mistyped_address.html", status=status, address=error.value, advice=error.ADVICE
        )
    if isinstance(error, Malformed):
        return site.page("address.html", status=status, address=error.value, expected=error.limit)
    if isinstance(error, WrongChain):
        status = HTTPStatus.SERVICE_UNAVAILABLE
    elif not isinstance(error, Unavailable | ChainError):
        return await crashed_page(request, error)
    _log.warning("page failed", path=request.url.path, code=error.code, reason=error.message)
    response = site.page("unavailable.html", status=status)
    response.headers["Retry-After"] = "5"
    return response


async def refused_page(request: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    site = site_of(request)
    response = site.page("no_page.html", status=error.status_code, path=request.url.path)
    response.headers.update(error.headers or {})
    return response


async def crashed_page(request: Request, error: Exception) -> Response:
    _log.error("internal error", path=request.url.path, exc_info=error)
    site = site_of(request)
    request_id = request.scope.get("request_id")
    return site.page("internal_error.html", status=500, request_id=request_id)
