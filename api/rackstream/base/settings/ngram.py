"""Defines the settings of `rackstream ngram`."""

from pathlib import Path

from pydantic import Field

from rackstream.base.settings.common import ServiceEnvironment, variables
from rackstream.domain.types import UINT64_MAX


class NgramSettings(ServiceEnvironment):
    """Serves a small language model without a GPU, with an OpenAI-compatible API."""

    model_config = variables("RACKSTREAM_NGRAM_")

    host: str = "127.0.0.1"
    """The address to listen on."""

    port: int = Field(8_090, ge=0, le=65_535)
    """The port to listen on. With 0, the server picks a free port and logs it."""

    corpus: Path | None = None
    """Training text: a file, or a folder with documents. Default: a text in the package."""

    tokens_per_second: int = Field(0, ge=0, le=1_000_000)
    """The speed of each answer, in tokens per second. 0 means as fast as possible."""

    context_tokens: int = Field(16_384, ge=64, le=1_000_000)
    """The maximum number of tokens in a prompt and its answer together."""

    seed: int = Field(1, ge=0, le=UINT64_MAX)
    """Seed for requests without one: the same requests in the same order get the same answers."""

    log_level: str = Field("info", pattern="^(debug|info|warning|error)$")
    """The log level: `debug`, `info`, `warning` or `error`."""
