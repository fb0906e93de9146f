"""Settings of `rackstream access`."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Annotated

from pydantic import BeforeValidator, Field
from pydantic_settings import NoDecode

from rackstream.settings.common import FinalitySettings, variables
from rackstream.types import UINT32_MAX


def _uuids(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _command(text: str) -> list[str]:
    return shlex.split(text)


class AccessSettings(FinalitySettings):
    """Runs a hook that opens this machine to lessees' SSH keys, and closes it at resale or end.

    It only reads the chain and needs no key.
    """

    model_config = variables("RACKSTREAM_ACCESS_")

    cluster_id: int = Field(ge=1, le=UINT32_MAX)
    """The cluster to which this machine belongs."""

    gpus: Annotated[tuple[str, ...], NoDecode, BeforeValidator(_uuids)] = Field(min_length=1)
    """The UUIDs of this machine's GPUs, separated by commas or white space."""

    hook: Annotated[tuple[str, ...], NoDecode, BeforeValidator(_command)] = Field(min_length=1)
    """A program with its arguments. It also gets `open` or `close`, and JSON as input."""

    hook_timeout_s: int = Field(60, ge=1, le=3_600)
    """Seconds after which the hook is killed, to be tried again."""

    data_dir: Path = Path("var/access")
    """Folder in which it remembers what is open."""

    poll_ms: int = Field(5_000, ge=10, le=60_000)
    """Milliseconds between two polls of the leases."""
