"""A misbehaving inference server.

The last word of the prompt selects the behaviour: see `OddUpstream.answer`.
"""

import asyncio
import json
import threading
from typing import Any

from aiohttp import web

from tests.support.servers.ports import standing_ports

TEXT = "one two three four"
LONG_TOKENS = 3_000


class OddUpstream:
    """Runs in a thread. `asked` counts the received requests, `waiting` those that got no answer,
    and `abandoned` those of them whose client left; `enough` ends a slow response."""

    def __init__(self) -> None:
        (self.port,) = standing_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"
        self.asked = 0
        self.waiting = 0
        self.abandoned = 0
        self.enough = threading.Event()
        self._loop = asyncio.new_event_loop()
        self._ready = threading.Event()
        self._thread = threading.Thread(target=self._serve, daemon=True)

    def start(self) -> OddUpstream:
        self._thread.start()
        assert self._ready.wait(60)
        return self

    def stop(self) -> None:
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(60)

    def _serve(self) -> None:
        app = web.Application()
        app.router.add_post("/v1/completions", self.answer)
        runner = web.AppRunner(app, handler_cancellation=True)
        self._loop.run_until_complete(runner.setup())
        self._loop.run_until_complete(web.TCPSite(runner, "127.0.0.1", self.port).start())
        self._ready.set()
        self._loop.run_forever()
        self._loop.run_until_complete(runner.cleanup())

    async def answer(self, request: web.Request) -> web.StreamResponse:
        """After two chunks of a stream, `breaks` disconnects and `hangs` stops sending; `drips`
        sends slowly until `enough` is set, and `floods` without limit; `lies` reports wrong usage;
        `errs` returns 500; `leaks` 401; `junk` invalid JSON; `dies` disconnects within a complete
        response; `thinks` answers after two seconds, and `waits` never does; `rambles` writes
        LONG_TOKENS tokens, unless its limit is lower.
        """
        self.asked += 1
        asked = await request.json()
        word = asked["prompt"].split()[-1]
        if word in ("errs", "leaks"):
            return web.Response(status=500 if word == "errs" else 401, text="secret place")
        if word == "junk":
            return web.Response(text="<html>", content_type="application/json")
        if word == "thinks":
            await asyncio.sleep(2)
        if word == "rambles":
            await asyncio.sleep(0.05)
            count = min(asked["max_tokens"], LONG_TOKENS)
            usage = {"prompt_tokens": 2, "completion_tokens": count}
            return web.json_response(_shape(" more" * count, usage))
        if word == "waits":
            self.waiting += 1
            try:
                await asyncio.Event().wait()
            finally:
                self.abandoned += 1
        if asked.get("stream"):
            return await self._stream(request, word)
        if word == "dies":
            response = web.StreamResponse(headers={"content-length": "1000"})
            await response.prepare(request)
            await response.write(b'{"choices"')
            _hang_up(request)
            return response
        made = 10**6 if word == "lies" else 4
        return web.json_response(_shape(TEXT, {"prompt_tokens": made, "completion_tokens": made}))

    async def _stream(self, request: web.Request, word: str) -> web.StreamResponse:
        response = web.StreamResponse(headers={"content-type": "text/event-stream"})
        await response.prepare(request)
        for piece in ("one", " two"):
            await response.write(_event(piece))
            await asyncio.sleep(0.05)
        while word == "drips" and not self.enough.is_set():
            await response.write(_event(" more"))
            await asyncio.sleep(0.1)
        while word == "floods":
            await response.write(_event(" more" * 10_000))
        if word == "drips":
            await response.write(b"data: [DONE]\n\n")
            return response
        if word == "hangs":
            await asyncio.sleep(60)
        _hang_up(request)
        return response


def _hang_up(request: web.Request) -> None:
    # Whoever asked may have done so first.
    if request.transport is not None:
        request.transport.close()


def _event(text: str) -> bytes:
    return b"data: " + json.dumps(_shape(text)).encode() + b"\n\n"


def _shape(text: str, usage: dict[str, int] | None = None) -> dict[str, Any]:
    shape: dict[str, Any] = {"choices": [{"index": 0, "text": text}]}
    return shape if usage is None else shape | {"usage": usage}
