"""A stand-in for vLLM with a bounded prefix cache: `python stand_in.py PORT`.

A word is a token. As in vLLM, the cache holds blocks of 16 tokens, each keyed by the salt and all
tokens up to its end, and evicts the least recently used. A request takes time for its uncached
input and for its output, unless it sets `ignore_eos`. `POST /reset` returns the counts and empties
the cache.
"""

import asyncio
import json
import sys
from collections import Counter, OrderedDict
from typing import Any
from zlib import crc32

from aiohttp import web

CACHE_TOKENS = 65_536
WORD = " word"

_BLOCK_TOKENS = 16
_REQUEST_SECONDS = 0.2
_INPUT_TOKEN_SECONDS = 0.000_1
_OUTPUT_TOKEN_SECONDS = 0.01


class StandIn:
    def __init__(self) -> None:
        self._blocks: OrderedDict[int, None] = OrderedDict()
        self._counts: Counter[str] = Counter()

    async def models(self, _: web.Request) -> web.Response:
        return web.json_response({"data": [{"id": "rackstream-ngram", "max_model_len": 32_768}]})

    async def tokenize(self, request: web.Request) -> web.Response:
        ids = [crc32(word.encode()) >> 15 for word in _words(await request.json())]
        return web.json_response({"count": len(ids), "tokens": ids, "max_model_len": 32_768})

    async def reset(self, _: web.Request) -> web.Response:
        response = web.json_response(self._counts)
        self._counts.clear()
        self._blocks.clear()
        return response

    async def chat(self, request: web.Request) -> web.StreamResponse:
        question = await request.json()
        words = _words(question)
        tokens = question["max_tokens"]
        cached = self._use_cache(words, question.get("cache_salt"))
        reading = _REQUEST_SECONDS + (len(words) - cached) * _INPUT_TOKEN_SECONDS
        writing = tokens * _OUTPUT_TOKEN_SECONDS
        if "cache_salt" in question:
            busy_ms = round((reading + writing) * 1_000)
            self._counts.update(requests=1, input=len(words), cached=cached, busy_ms=busy_ms)
        usage = {"prompt_tokens": len(words), "completion_tokens": tokens}
        if not question.get("stream"):
            if not question.get("ignore_eos"):
                await asyncio.sleep(reading + writing)
            return web.json_response(_output("message", tokens) | {"usage": usage})
        response = web.StreamResponse(headers={"content-type": "text/event-stream"})
        await response.prepare(request)
        await asyncio.sleep(reading)
        await response.write(f"data: {json.dumps(_output('delta', 1))}\n\n".encode())
        await asyncio.sleep(writing)
        rest = _output("delta", tokens - 1) | {"usage": usage}
        await response.write(f"data: {json.dumps(rest)}\n\ndata: [DONE]\n\n".encode())
        return response

    def _use_cache(self, words: list[str], salt: str | None) -> int:
        """Store a prompt's blocks, and return how many of its tokens were there."""
        keys = []
        key = hash(salt)
        for end in range(_BLOCK_TOKENS, len(words) + 1, _BLOCK_TOKENS):
            key = hash((key, *words[end - _BLOCK_TOKENS : end]))
            keys.append(key)
        found = sum(key in self._blocks for key in keys)
        # In reverse, so that a prompt's end is evicted before its beginning.
        for key in reversed(keys):
            self._blocks[key] = None
            self._blocks.move_to_end(key)
        while len(self._blocks) * _BLOCK_TOKENS > CACHE_TOKENS:
            self._blocks.popitem(last=False)
        return found * _BLOCK_TOKENS


def _words(question: dict[str, Any]) -> list[str]:
    return " ".join(message["content"] for message in question["messages"]).split()


def _output(name: str, tokens: int) -> dict[str, Any]:
    return {"choices": [{"index": 0, name: {"content": WORD * tokens}}]}


if __name__ == "__main__":
    server = StandIn()
    app = web.Application()
    app.router.add_get("/health", server.models)
    app.router.add_get("/v1/models", server.models)
    app.router.add_post("/tokenize", server.tokenize)
    app.router.add_post("/reset", server.reset)
    app.router.add_post("/v1/chat/completions", server.chat)
    web.run_app(app, host="127.0.0.1", port=int(sys.argv[1]), handler_cancellation=True)
