"""A lower bound for any proxy that meters: `python bare_proxy.py PORT SERVER_URL`.

It parses each event and passes it on at once, with the gateway's HTTP client and JSON parser.
"""

import sys

import aiohttp
import uvloop
from aiohttp import web
from pydantic_core import from_json


async def serve(server_url: str) -> web.Application:
    session = aiohttp.ClientSession(server_url, connector=aiohttp.TCPConnector(limit=0))

    async def health(_: web.Request) -> web.Response:
        return web.Response()

    async def relay(request: web.Request) -> web.StreamResponse:
        response = web.StreamResponse(headers={"content-type": "text/event-stream"})
        async with session.post(request.path, json=await request.json()) as answer:
            await response.prepare(request)
            partial_line = b""
            async for part in answer.content.iter_any():
                *lines, partial_line = (partial_line + part).split(b"\n")
                for line in lines:
                    if line.startswith(b"data: {"):
                        from_json(line.removeprefix(b"data: "))
                await response.write(part)
        return response

    app = web.Application()
    app.router.add_get("/health", health)
    app.router.add_post("/v1/chat/completions", relay)
    return app


if __name__ == "__main__":
    port, url = sys.argv[1:]
    web.run_app(serve(url), host="127.0.0.1", port=int(port), loop=uvloop.new_event_loop())
