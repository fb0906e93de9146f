"""How the pages treat a gateway's HTTP status."""

from contextlib import aclosing
from unittest.mock import AsyncMock

import httpx
import pytest

from rackstream.domain.errors import GatewayUnavailable
from rackstream.sell.payments.gateway_reader import GatewayReader


async def statement_after(status):
    reader = GatewayReader("https://gateway.example")
    async with aclosing(reader._http) as http:
        http.get = AsyncMock(return_value=httpx.Response(status, content=b"{}"))
        return await reader.statement("smol")


@pytest.mark.parametrize(("status", "statement"), [(200, b"{}"), (404, None)])
async def test_statement__gateway_answers__is_its_body_or_none(status, statement):
    assert await statement_after(status) == statement


async def test_statement__gateway_fails__names_the_status():
    with pytest.raises(GatewayUnavailable, match="HTTP status 502"):
        await statement_after(502)
