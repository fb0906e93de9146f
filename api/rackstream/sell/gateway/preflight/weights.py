"""Checks that model servers report the same weights as the model's owner has published."""

from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final

import httpx

from rackstream.domain.errors import UpstreamUnavailable
from rackstream.domain.payments.model_statement import ModelStatement
from rackstream.kit.service.preflight.findings import Finding, good, noted, unchecked
from rackstream.sell.fleet.model_servers import asker
from rackstream.sell.gateway.inference.fleet import Fleet, ServedModel
from rackstream.sell.gateway.inference.model_info import read_weights

_SUBJECT: Final = "weights"


async def weights(fleet: Fleet, http: httpx.AsyncClient) -> AsyncIterator[Finding]:
    """Check that each server has loaded the weights that the model's owner has stated."""
    for name, signed in fleet.statements.items():
        for served in fleet.models.get(name, ()):
            yield await _compared(http, served, signed.statement)


async def _compared(
    http: httpx.AsyncClient, served: ServedModel, statement: ModelStatement
) -> Finding:
    where = f"{served.upstream.host}, {served.upstream_model}"
    ask = asker(http, served.upstream.url, served.upstream.headers)
    with suppress(UpstreamUnavailable):
        if reported := await read_weights(ask, served.upstream_model):
            return _finding(
                where,
                kind=reported.words,
                reported=reported.digest,
                stated=reported.stated_in(statement),
            )
    return unchecked(
        _SUBJECT,
        f"{where}: not reported. The server does not say which weights it has loaded, so the"
        " owner's statement cannot be compared",
    )


def _finding(where: str, kind: str, reported: str, stated: list[str]) -> Finding:
    if reported in stated:
        return good(_SUBJECT, f"{where}: agree with the owner's statement ({kind} {reported})")
    if not stated:
        return noted(
            _SUBJECT, f"{where}: the owner's statement names no {kind}; the server has {reported}"
        )
    return noted(
        _SUBJECT,
        f"{where}: differ from the owner's statement. The server has the {kind} {reported}, the"
        f" statement names {', '.join(stated)}: load the stated weights, or sell the model under"
        " another name",
    )
