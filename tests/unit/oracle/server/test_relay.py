"""The relay between agents and a reporter."""

import asyncio

import httpx

from rackstream.base.concurrency import cancel
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.oracle.server.relay import Relay, create_relay_app


async def test_relay__attested_cluster__passes_challenges_and_proofs_on():
    def echo(request):
        line = f"{request.method} {request.url} {request.content.decode()}"
        return httpx.Response(202, text=line.strip())

    relay = Relay("http://reporter", AsyncLimitedClient(transport=httpx.MockTransport(echo)))
    transport = httpx.ASGITransport(create_relay_app(relay))
    async with AsyncLimitedClient(transport=transport, base_url="http://relay") as agent:
        challenge = await agent.get("/v1/challenges/7?clusterId=1")
        proof = await agent.post("/v1/proofs", content=b"{}")

    assert challenge.status_code == proof.status_code == 202
    assert challenge.text == "GET http://reporter/v1/challenges/7?clusterId=1"
    assert proof.text == "POST http://reporter/v1/proofs {}"


async def test_submit__reporters_url_is_malformed__tells_the_agent_to_retry():
    transport = httpx.MockTransport(lambda _: httpx.Response(202))
    relay = Relay("http://reporter:port", AsyncLimitedClient(transport=transport))
    running = asyncio.create_task(relay.run())
    submitting = asyncio.create_task(relay.submit(b"{}"))

    done, _ = await asyncio.wait([running, submitting], return_when=asyncio.FIRST_COMPLETED)
    await cancel(running, submitting)

    assert done == {submitting}
    assert submitting.result().status == 503
    assert b"InvalidURL" in submitting.result().body
