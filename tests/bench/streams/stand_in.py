"""A stand-in for vLLM that streams at a GPU's pace: `python stand_in.py PORT`.

It runs no model, and never queues. An answer's first token comes at once. After that, all answers
get one token in each step, as in a batch. A busy CPU does not slow a GPU, so missed steps are made
up for. Each token is an event in vLLM's form.
"""

import asyncio
import json
import sys
from typing import Any

import uvloop
from aiohttp import web

WORD = " word"
TOKENS_PER_SECOND = 50

_HEAD = {
    "id": "chatcmpl-0123456789abcdef",
    "object": "chat.completion.chunk",
    "created": 1_800_000_000,
    "model": "rackstream-ngram",
}
_USAGE = b',"usage":{"prompt_tokens":%d,"total_tokens":%d,"completion_tokens":%d}}'


class StandIn:
    def __init__(self) -> None:
        self._running = 0
        self._steps: dict[int, asyncio.Event] = {}

    async def models(self, _: web.Request) -> web.Response:
        return web.json_response({"data": [{"id": _HEAD["model"], "max_model_len": 8_192}]})

    async def metrics(self, _: web.Request) -> web.Response:
        lines = f"vllm:num_requests_running {self._running}", "vllm:num_requests_waiting 0"
        return web.Response(text="\n".join(lines))

    async def chat(self, request: web.Request) -> web.StreamResponse:
        question = await request.json()
        if not question.get("stream"):
            # The gateway's probes.
            choice = {"index": 0, "message": {"content": WORD}, "finish_reason": "length"}
            usage = {"prompt_tokens": 1, "completion_tokens": 1}
            return web.json_response({"choices": [choice], "usage": usage})
        response = web.StreamResponse(headers={"content-type": "text/event-stream"})
        await response.prepare(request)
        self._running += 1
        try:
            await self._stream(question, response)
        finally:
            self._running -= 1
        return response

    async def _stream(self, question: dict[str, Any], response: web.StreamResponse) -> None:
        prompt = len(question["messages"][0]["content"].split())
        tokens = question["max_tokens"]
        has_running_usage = question["stream_options"].get("continuous_usage_stats")

        def event(start: bytes, written: int, *, has_usage: bool) -> bytes:
            end = _USAGE % (prompt, prompt + written, written) if has_usage else b"}"
            return b"data: %b%b\n\n" % (start, end)

        opening = _start({"role": "assistant", "content": ""})
        await response.write(event(opening, 0, has_usage=has_running_usage))
        # LiteLLM ends an answer that repeats one token.
        words = [_start({"content": WORD + ending}) for ending in ("", "s")]
        first_step = int(asyncio.get_running_loop().time() * TOKENS_PER_SECOND)
        for written in range(1, tokens):
            await response.write(event(words[written % 2], written, has_usage=has_running_usage))
            await self._wait_for(first_step + written)
        last = event(_start({"content": WORD}, "length"), tokens, has_usage=has_running_usage)
        total = event(_start(None), tokens, has_usage=True)
        await response.write_eof(last + total + b"data: [DONE]\n\n")

    async def _wait_for(self, step: int) -> None:
        clock = asyncio.get_running_loop()
        due_at = step / TOKENS_PER_SECOND
        if due_at <= clock.time():
            return
        if step not in self._steps:
            self._steps[step] = asyncio.Event()
            clock.call_at(due_at, lambda: self._steps.pop(step).set())
        await self._steps[step].wait()


def _start(delta: dict[str, str] | None, finish_reason: str | None = None) -> bytes:
    """An event's JSON without its closing brace. Without a delta, it has no choice."""
    choice = {"index": 0, "delta": delta, "logprobs": None, "finish_reason": finish_reason}
    event = _HEAD | {"choices": [choice] if delta else []}
    return json.dumps(event, separators=(",", ":")).encode().removesuffix(b"}")


if __name__ == "__main__":
    server = StandIn()
    app = web.Application()
    app.router.add_get("/health", server.models)
    app.router.add_get("/v1/models", server.models)
    app.router.add_get("/metrics", server.metrics)
    app.router.add_post("/v1/chat/completions", server.chat)
    port = int(sys.argv[1])
    web.run_app(app, host="127.0.0.1", port=port, backlog=1_024, loop=uvloop.new_event_loop())
