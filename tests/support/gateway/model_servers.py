"""Doubles of other people's model servers. Each answers in the form of the real one:

| server | read in |
|---|---|
| vLLM | `vllm/entrypoints`, commits 006c49d4 (chat), 0012c176 (completions), 1c6ebf2c (errors) |
| llama.cpp | answers of `llama-server` b9222, errors also of older builds (github.com/ggml-org/llama.cpp/issues/19851) |
| Ollama | `middleware/openai.go`, `openai/openai.go`, `server/routes.go`, v0.33.0-rc2 |
| TGI | `router/src/{chat,server}.rs`, `router/src/infer/mod.rs`, v3.3.7 |
| SGLang | `sglang/srt/entrypoints`, package sglang 1.0.1 |

`ModelServer` serves one of them over HTTP; `Dialect.whole` and `Dialect.events` need no server.
"""  # noqa: E501

import asyncio
import json
import os
import threading
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum
from pathlib import Path
from typing import Any

from aiohttp import web

from tests.support.required import require
from tests.support.servers.ports import standing_ports

Shape = dict[str, Any]


class Refusal(Enum):
    """Why a server answers with an error instead of text."""

    CONTEXT = "the prompt is longer than the model's context"
    TEMPLATE = "the model's chat template rejects the messages"
    TOOLS = "the model or server does not support tools"
    NO_MODEL = "the model is not loaded"
    NO_EMBEDDINGS = "the server does not support the endpoint"
    BUSY = "the server's queue is full"
    CRASH = "the server failed"


class End(Enum):
    """How a stream ends."""

    DONE = "with [DONE], as it should"
    NO_DONE = "complete, but without [DONE]"
    ERROR = "with an event that contains an error"
    CUT = "the connection is closed in the middle"
    SILENCE = "the server stops sending"


@dataclass(frozen=True)
class Play:
    """What the model answers to each prompt. Every piece is one token; the end of the sequence is
    one more. `events` is how many events of a stream are sent, if it does not end properly. The
    server needs `prompt_seconds` for the prompt and `pause_seconds` for each event.
    """

    text: tuple[str, ...] = ("one", " two", " three", " four")
    reasoning: tuple[str, ...] = ()
    tool: tuple[str, tuple[str, ...]] | None = None
    prompt_tokens: int = 7
    refusal: Refusal | None = None
    end: End = End.DONE
    events: int = 3
    prompt_seconds: float = 0.0
    pause_seconds: float = 0.0

    @property
    def output_tokens(self) -> int:
        return len(self.text) + len(self.reasoning) + len(self.tool[1] if self.tool else ()) + 1

    def deltas(self) -> Iterator[tuple[str, str]]:
        """Each token: its kind and text."""
        yield from (("reasoning", piece) for piece in self.reasoning)
        yield from (("content", piece) for piece in self.text)
        yield from (("arguments", piece) for piece in (self.tool[1] if self.tool else ()))


class Dialect:
    """The parts that the servers have in common; a subclass has what differs."""

    name = ""
    reasoning = "reasoning_content"
    has_running_usage = False
    answers_n = True
    ends_errors_with_done = True
    refuses_in_stream: frozenset[Refusal] = frozenset()
    """What is found only after the headers of a stream are sent."""

    def whole(self, path: str, asked: Mapping[str, Any], play: Play) -> Shape:
        """The whole answer."""
        if path == "embeddings":
            count = len(asked["input"]) if isinstance(asked["input"], list) else 1
            data = [{"object": "embedding", "index": i, "embedding": [0.5]} for i in range(count)]
            read = play.prompt_tokens * count
            usage = {"prompt_tokens": read, "total_tokens": read}
            return {"object": "list", "model": "m", "data": data, "usage": usage}
        choices = [self._choice(path, index, play) for index in range(self._answers(path, asked))]
        return self._head(path) | {
            "choices": choices,
            "usage": self._whole_usage(self._prompts(path, asked), len(choices), play),
        }

    def events(self, path: str, asked: Mapping[str, Any], play: Play) -> list[Shape]:
        """The events of a stream, without `[DONE]`. The choices take turns."""
        options = asked.get("stream_options") or {}
        includes = bool(options.get("include_usage"))
        runs = self.has_running_usage and bool(options.get("continuous_usage_stats"))
        count = self._answers(path, asked)
        found: list[Shape] = []
        if path == "chat/completions":
            for index in range(count):
                found.append(self._event(path, index, play, 0, self._first_delta(), None, runs))
        for made, (kind, text) in enumerate(play.deltas(), start=1):
            for index in range(count):
                delta = self._delta(kind, text, play) if path == "chat/completions" else text
                found.append(self._event(path, index, play, made, delta, None, runs))
        for index in range(count):
            delta = self._last_delta() if path == "chat/completions" else ""
            made = play.output_tokens
            found.append(
                self._event(path, index, play, made, delta, self._finish(path, play), runs)
            )
        if includes:
            usage = self._usage(self._prompts(path, asked), count, play)
            found.append(self._head(path, is_stream=True) | {"choices": [], "usage": usage})
        return found

    def refuse(self, refusal: Refusal) -> tuple[int, Shape]:
        """The status and body of an error."""
        raise NotImplementedError

    def broken(self) -> Shape | None:
        """The event of a stream in which the server failed; None if it sends none."""
        return {"error": self.refuse(Refusal.CRASH)[1]["error"]}

    def _answers(self, path: str, asked: Mapping[str, Any]) -> int:
        return self._prompts(path, asked) * ((asked.get("n") or 1) if self.answers_n else 1)

    def _prompts(self, path: str, asked: Mapping[str, Any]) -> int:
        prompt = asked.get("prompt")
        is_batch = isinstance(prompt, list) and not isinstance(prompt[0], int)
        return len(prompt) if is_batch else 1  # type: ignore[arg-type]

    def _head(self, path: str, *, is_stream: bool = False) -> Shape:
        kind = "text_completion"
        if path == "chat/completions":
            kind = "chat.completion.chunk" if is_stream else "chat.completion"
        return {"id": "cmpl-1", "object": kind, "created": 1_700_000_000, "model": "m"}

    def _usage(self, prompts: int, answers: int, play: Play) -> Shape:
        read, made = play.prompt_tokens * prompts, play.output_tokens * answers
        return {"prompt_tokens": read, "completion_tokens": made, "total_tokens": read + made}

    def _whole_usage(self, prompts: int, answers: int, play: Play) -> Shape:
        return self._usage(prompts, answers, play)

    def _choice(self, path: str, index: int, play: Play) -> Shape:
        choice: Shape = {
            "index": index,
            "logprobs": None,
            "finish_reason": self._finish(path, play),
        }
        if path == "completions":
            return choice | {"text": "".join(play.text)}
        message: Shape = {"role": "assistant", "content": "".join(play.text)}
        if play.reasoning:
            message[self.reasoning] = "".join(play.reasoning)
        if play.tool is not None:
            name, arguments = play.tool
            function = {"name": name, "arguments": "".join(arguments)}
            message["tool_calls"] = [{"id": "call_1", "type": "function", "function": function}]
        return choice | {"message": message}

    def _finish(self, path: str, play: Play) -> str:
        return "tool_calls" if play.tool is not None and path == "chat/completions" else "stop"

    def _event(
        self,
        path: str,
        index: int,
        play: Play,
        made: int,
        delta: Shape | str,
        finish: str | None,
        runs: bool,
    ) -> Shape:
        key = "text" if isinstance(delta, str) else "delta"
        choice = {"index": index, key: delta, "logprobs": None, "finish_reason": finish}
        event = self._head(path, is_stream=True) | {"choices": [choice]}
        if runs:
            # Of this choice and its prompt alone.
            read = play.prompt_tokens
            event["usage"] = {
                "prompt_tokens": read,
                "completion_tokens": made,
                "total_tokens": read + made,
            }
        return event

    def _first_delta(self) -> Shape:
        return {"role": "assistant", "content": ""}

    def _last_delta(self) -> Shape:
        return {}

    def _delta(self, kind: str, text: str, play: Play) -> Shape:
        if kind == "reasoning":
            return {self.reasoning: text}
        if kind == "content":
            return {"content": text}
        assert play.tool is not None
        function: Shape = {"arguments": text}
        call: Shape = {"index": 0, "function": function}
        if text == play.tool[1][0]:
            call |= {"id": "call_1", "type": "function"}
            function["name"] = play.tool[0]
        return {"tool_calls": [call]}


class Vllm(Dialect):
    name = "vLLM"
    reasoning = "reasoning"
    has_running_usage = True

    def refuse(self, refusal: Refusal) -> tuple[int, Shape]:
        status, kind, message = {
            Refusal.CONTEXT: (
                400,
                "BadRequestError",
                "This model's maximum context length is 4096 tokens. However, your request has"
                " 5000 input tokens. Please reduce the length of the input messages.",
            ),
            Refusal.TEMPLATE: (400, "BadRequestError", "Conversation roles must alternate"),
            Refusal.TOOLS: (
                400,
                "BadRequestError",
                '"auto" tool choice requires --enable-auto-tool-choice and --tool-call-parser to'
                " be set",
            ),
            Refusal.NO_MODEL: (404, "NotFoundError", "The model `m` does not exist."),
            Refusal.NO_EMBEDDINGS: (501, "NotImplementedError", "not implemented"),
            Refusal.BUSY: (503, "ServiceUnavailableError", "the queue is full"),
            Refusal.CRASH: (500, "InternalServerError", "EngineCore encountered an issue"),
        }[refusal]
        error = {"message": message, "type": kind, "param": None, "code": status}
        return status, {"error": error}


class LlamaCpp(Dialect):
    name = "llama.cpp"
    ends_errors_with_done = False

    def events(self, path: str, asked: Mapping[str, Any], play: Play) -> list[Shape]:
        """The usage follows each answer's end: in an event of its own (chat), or within the last
        one (completions).
        """
        options = asked.get("stream_options") or {}
        found: list[Shape] = []
        for event in super().events(path, {**asked, "stream_options": None}, play):
            found.append(event)
            if event["choices"][0]["finish_reason"] is None:
                continue
            usage = self._usage(1, 1, play)
            if path == "completions":
                event["usage"] = usage
            elif options.get("include_usage"):
                found.append(self._head(path, is_stream=True) | {"choices": [], "usage": usage})
            found[-1]["timings"] = self._timings(play)
        return found

    def whole(self, path: str, asked: Mapping[str, Any], play: Play) -> Shape:
        answer = super().whole(path, asked, play)
        return answer if path == "embeddings" else answer | {"timings": self._timings(play)}

    def refuse(self, refusal: Refusal) -> tuple[int, Shape]:
        status, kind, message = {
            Refusal.CONTEXT: (
                400,
                "exceed_context_size_error",
                "request (5000 tokens) exceeds the available context size (4096 tokens), try"
                " increasing it",
            ),
            Refusal.TEMPLATE: (
                500,
                "server_error",
                "\n------------\nWhile executing CallExpression at line 19, column 27 in source:\n"
                '...% 2 == 0) -%}\u21b5        {{ raise_exception("Conversation roles must'
                " alternate user...\n    ^\nError: Jinja Exception: Conversation roles must"
                " alternate user/assistant/user/assistant/...",
            ),
            Refusal.TOOLS: (500, "server_error", "tools param requires --jinja flag"),
            Refusal.NO_MODEL: (404, "not_found_error", "model 'm' not found"),
            Refusal.NO_EMBEDDINGS: (
                501,
                "not_supported_error",
                "This server does not support embeddings. Start it with `--embeddings`",
            ),
            Refusal.BUSY: (503, "unavailable_error", "Loading model"),
            Refusal.CRASH: (500, "server_error", "Compute error."),
        }[refusal]
        return status, {"error": {"code": status, "message": message, "type": kind}}

    def _whole_usage(self, prompts: int, answers: int, play: Play) -> Shape:
        # Of the first answer alone.
        return self._usage(1, 1, play)

    def _first_delta(self) -> Shape:
        return {"role": "assistant", "content": None}

    def _timings(self, play: Play) -> Shape:
        return {"cache_n": 0, "prompt_n": play.prompt_tokens, "predicted_n": play.output_tokens}


class Ollama(Dialect):
    name = "Ollama"
    reasoning = "reasoning"
    answers_n = False
    ends_errors_with_done = False

    def events(self, path: str, asked: Mapping[str, Any], play: Play) -> list[Shape]:
        found = super().events(path, asked, play)
        if path == "completions" and (asked.get("stream_options") or {}).get("include_usage"):
            zeros = {"prompt_tokens": 0, "completion_tokens": 0, "total_tokens": 0}
            found[:-1] = [event | {"usage": zeros} for event in found[:-1]]
        return found

    def refuse(self, refusal: Refusal) -> tuple[int, Shape]:
        status, message = {
            Refusal.CONTEXT: (400, "the input length exceeds the context length"),
            Refusal.TEMPLATE: (
                500,
                '{"error":{"code":500,"message":"Error: Jinja Exception: After the optional system'
                ' message, conversation roles must alternate","type":"server_error"}}',
            ),
            Refusal.TOOLS: (400, "registry.ollama.ai/library/m does not support tools"),
            Refusal.NO_MODEL: (404, "model 'm' not found"),
            Refusal.NO_EMBEDDINGS: (400, "this model does not support embeddings"),
            Refusal.BUSY: (
                503,
                "server busy, please try again.  maximum pending requests exceeded",
            ),
            Refusal.CRASH: (500, "model runner has unexpectedly stopped"),
        }[refusal]
        kind = {400: "invalid_request_error", 404: "not_found_error"}.get(status, "api_error")
        return status, {"error": {"message": message, "type": kind, "param": None, "code": None}}

    def broken(self) -> Shape | None:
        """An empty event, after which the stream ends."""
        return self._event("chat/completions", 0, Play(), 0, {"content": ""}, None, False)


class Tgi(Dialect):
    name = "TGI"
    answers_n = False
    refuses_in_stream = frozenset({Refusal.CONTEXT, Refusal.BUSY, Refusal.CRASH})

    def events(self, path: str, asked: Mapping[str, Any], play: Play) -> list[Shape]:
        if path == "chat/completions":
            return super().events(path, asked, play)
        found = super().events(path, {**asked, "stream_options": None}, play)
        for event in found:
            choice = event["choices"][0]
            if choice["finish_reason"] is None:
                choice["finish_reason"] = ""
            else:
                event["usage"] = self._usage(1, 1, play)
        return found

    def refuse(self, refusal: Refusal) -> tuple[int, Shape]:
        status, kind, message = {
            Refusal.CONTEXT: (
                422,
                "validation",
                "Input validation error: `inputs` tokens + `max_new_tokens` must be <= 4096",
            ),
            Refusal.TEMPLATE: (422, "template_error", "Template error: invalid operation"),
            Refusal.TOOLS: (422, "tool_error", "Tool error: Tool with name x not found"),
            Refusal.NO_MODEL: (404, "not_found", "Model not found"),
            Refusal.NO_EMBEDDINGS: (404, "not_found", "Not Found"),
            Refusal.BUSY: (429, "overloaded", "Model is overloaded"),
            Refusal.CRASH: (424, "generation", "Request failed during generation: CUDA error"),
        }[refusal]
        return status, {"error": message, "error_type": kind}

    def broken(self) -> Shape | None:
        message = self.refuse(Refusal.CRASH)[1]["error"]
        return {"error": {"message": message, "http_status_code": 422}}


class Sglang(Dialect):
    name = "SGLang"
    has_running_usage = True

    def refuse(self, refusal: Refusal) -> tuple[int, Shape]:
        status, kind, message = {
            Refusal.CONTEXT: (
                400,
                "BadRequest",
                "The input (5000 tokens) is longer than the model's context length (4096 tokens).",
            ),
            Refusal.TEMPLATE: (400, "BadRequest", "Conversation roles must alternate"),
            Refusal.TOOLS: (400, "BadRequestError", "Tools cannot be empty if tool choice is set"),
            Refusal.NO_MODEL: (404, "404", "Model 'm' not found"),
            Refusal.NO_EMBEDDINGS: (501, "NotImplementedError", "does not support the request"),
            Refusal.BUSY: (503, "503", "The request queue is full."),
            Refusal.CRASH: (500, "InternalServerError", "Internal server error: out of memory"),
        }[refusal]
        # Not within `error`.
        return status, {
            "object": "error",
            "message": message,
            "type": kind,
            "param": None,
            "code": status,
        }

    def broken(self) -> Shape | None:
        return {"error": self.refuse(Refusal.CRASH)[1]}


DIALECTS = (Vllm(), LlamaCpp(), Ollama(), Tgi(), Sglang())


@dataclass
class ModelServer:
    """Serves a dialect in a thread. `play` may be changed between requests; `asked` has the bodies
    of the requests received.
    """

    dialect: Dialect
    play: Play = field(default_factory=Play)
    asked: list[Shape] = field(default_factory=list)

    def __post_init__(self) -> None:
        (self.port,) = standing_ports(1)
        self.url = f"http://127.0.0.1:{self.port}"
        self._loop = asyncio.new_event_loop()
        self._ready = threading.Event()
        self._stopping = asyncio.Event()
        self._thread = threading.Thread(target=self._serve, daemon=True)

    def __enter__(self) -> ModelServer:
        self._thread.start()
        assert self._ready.wait(60)
        return self

    def __exit__(self, *_: object) -> None:
        self._loop.call_soon_threadsafe(self._stopping.set)
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(60)

    def plays(self, **changes: Any) -> None:
        """Change what the next answers are; everything else is as by default."""
        self.play = replace(Play(), **changes)

    def _serve(self) -> None:
        app = web.Application(client_max_size=2**26)
        app.router.add_post("/v1/{path:.+}", self._answer)
        runner = web.AppRunner(app, shutdown_timeout=0.1)
        self._loop.run_until_complete(runner.setup())
        self._loop.run_until_complete(web.TCPSite(runner, "127.0.0.1", self.port).start())
        self._ready.set()
        self._loop.run_forever()
        self._loop.run_until_complete(runner.cleanup())

    async def _answer(self, request: web.Request) -> web.StreamResponse:
        asked, path, play = await request.json(), request.match_info["path"], self.play
        self.asked.append(asked)
        if play.refusal is not None:
            status, shape = self.dialect.refuse(play.refusal)
            if not (asked.get("stream") and play.refusal in self.dialect.refuses_in_stream):
                return web.json_response(shape, status=status)
        if not asked.get("stream"):
            await asyncio.sleep(play.prompt_seconds)
            return web.json_response(self.dialect.whole(path, asked, play))
        response = web.StreamResponse(headers={"content-type": "text/event-stream"})
        await response.prepare(request)
        await asyncio.sleep(play.prompt_seconds)
        for data in stream_data(self.dialect, path, asked, play):
            await response.write(b"data: " + data + b"\n\n")
            await asyncio.sleep(play.pause_seconds)
        if play.end is End.SILENCE:
            await self._stopping.wait()
        if play.end in (End.CUT, End.SILENCE) and request.transport is not None:
            request.transport.close()
        return response


def stream_data(dialect: Dialect, path: str, asked: Mapping[str, Any], play: Play) -> list[bytes]:
    """The data of each event that the server sends."""
    if play.refusal is not None:
        error = {"message": dialect.refuse(play.refusal)[1]["error"], "http_status_code": 422}
        return [json.dumps({"error": error}).encode(), b"[DONE]"]
    shapes = dialect.events(path, asked, play)
    if play.end not in (End.DONE, End.NO_DONE):
        shapes = shapes[: play.events]
    is_done = play.end is End.DONE
    if play.end is End.ERROR:
        shapes += [shape for shape in [dialect.broken()] if shape is not None]
        is_done = dialect.ends_errors_with_done
    return [json.dumps(shape).encode() for shape in shapes] + [b"[DONE]"] * is_done


def installed_servers() -> Path:
    """The folder with real llama.cpp and Ollama. Without them, a test skips, but not in CI."""
    default = Path(__file__).parents[3] / ".toolchain/model-servers"
    folder = Path(os.environ.get("RACKSTREAM_TEST_MODEL_SERVERS", default))
    missing = "llama.cpp and Ollama are not installed: run .ci/install-model-servers"
    require((folder / "rerank.gguf").exists(), missing)
    return folder
