"""The test account exists on the local chain only, and only for the server's own pages."""

from contextlib import asynccontextmanager
from dataclasses import replace

import httpx
import pytest
from ape import networks

from rackstream.chain.client import ChainClient
from rackstream.host.web.app import create_app
from rackstream.host.web.trial_account import TEST_DOLLARS_USD6, router
from tests.support.clock import ManualClock
from tests.support.website.pages import web_settings

OWN_ORIGIN = "http://127.0.0.1:8500"
ACCOUNT_PATHS = [route.path for route in router.routes]


@asynccontextmanager
async def visit(deployment, base_url=OWN_ORIGIN):
    client = ChainClient(str(networks.active_provider.http_uri), chain_id=deployment.chain_id)
    app = create_app(client, deployment, ManualClock(0), web_settings())
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app=app), base_url=base_url) as http:
        yield http
    await client.close()


async def test_trial_account__own_page__gets_dollars_is_admitted_and_sends(record, holder):
    system = record.system()
    async with visit(record.deployment) as http:

        async def post(path, **body):
            answer = await http.post(
                f"/test-account/{path}", json=body, headers={"origin": OWN_ORIGIN}
            )
            assert answer.status_code == 200, answer.text
            return answer.json()

        address = (await post("address"))["address"]
        for gift in ("dollars", "admission", "admission"):
            await post(gift, address=address)
        data = system.stablecoin.transfer.encode_input(holder, 1).to_0x_hex()
        await post("send", to=system.stablecoin.address, data=data)

        assert "Give me test dollars" in (await http.get("/receipt")).text
    assert system.identity.canReceive(address)
    assert system.stablecoin.balanceOf(address) == TEST_DOLLARS_USD6 - 1


@pytest.mark.parametrize("chain_id", [8_453, 84_532])
async def test_trial_account__another_chain__has_no_routes(record, holder, chain_id):
    async with visit(replace(record.deployment, chain_id=chain_id)) as http:
        for path in ACCOUNT_PATHS:
            answer = await http.post(
                path, json={"address": holder.address}, headers={"origin": OWN_ORIGIN}
            )
            assert answer.status_code == 404
        assert "Give me test dollars" not in (await http.get("/receipt")).text


@pytest.mark.parametrize(
    ("host", "origin"),
    [
        (OWN_ORIGIN, "https://other.example"),
        (OWN_ORIGIN, "http://127.0.0.1:3000"),
        (OWN_ORIGIN, "null"),
        (OWN_ORIGIN, None),
        # Another site's name that resolves to this machine.
        ("http://other.example:8500", "http://other.example:8500"),
        ("http://localhost.other.example", "http://localhost.other.example"),
    ],
)
async def test_trial_account__another_site__is_refused(record, holder, host, origin):
    headers = {} if origin is None else {"origin": origin}
    async with visit(record.deployment, host) as http:
        for path in ACCOUNT_PATHS:
            answer = await http.post(path, json={"address": holder.address}, headers=headers)
            assert answer.status_code == 403
            assert "access-control-allow-origin" not in answer.headers
        assert (await http.get(ACCOUNT_PATHS[0])).status_code == 405
    assert record.system().stablecoin.balanceOf(holder) == 0
