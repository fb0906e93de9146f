"""Settings of `rackstream access`."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Annotated, Final

from pydantic import BeforeValidator, Field
from pydantic_settings import NoDecode, SettingsConfigDict

from rackstream.settings.common import ClockKind, FinalitySettings, NodeUrls, RecordFolder, shared
from rackstream.types import UINT32_MAX, UINT64_MAX

_ACCESS: Final = "RACKSTREAM_ACCESS_"


def _uuids(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _command(text: str) -> list[str]:
    return shlex.split(text)


class AccessSettings(FinalitySettings):
    """Runs a hook that opens this machine to lessees' SSH keys, and closes it at resale or end.

    It only reads the chain and needs no key.
    """

    model_config = SettingsConfigDict(env_prefix=_ACCESS)

    chain_id: int = Field(ge=1, le=UINT64_MAX, validation_alias=shared("CHAIN_ID", _ACCESS))
    """The chain's id."""

    rpc_urls: NodeUrls = Field(
        min_length=1, max_length=8, validation_alias=shared("RPC_URL", _ACCESS)
    )
    """URLs of the chain's nodes, separated by commas. The first that works is used."""

    cluster_id: int = Field(ge=1, le=UINT32_MAX)
    """The cluster to which this machine belongs."""

    gpus: Annotated[tuple[str, ...], NoDecode, BeforeValidator(_uuids)] = Field(min_length=1)
    """The UUIDs of this machine's GPUs, separated by commas or white space."""

    hook: Annotated[tuple[str, ...], NoDecode, BeforeValidator(_command)] = Field(min_length=1)
    """A program with its arguments. It also gets `open` or `close`, and JSON as input."""

    hook_timeout_s: int = Field(60, ge=1, le=3_600)
    """Seconds after which the hook is killed, to be tried again."""

    deployments_dir: RecordFolder = Field(
        Path("deployments"), validation_alias=shared("DEPLOYMENTS_DIR", _ACCESS)
    )
    """Folder with the deployment record `<chain id>.json`."""

    data_dir: Path = Path("var/access")
    """Folder in which it remembers what is open."""

    clock: ClockKind = Field(ClockKind.SYSTEM, validation_alias=shared("CLOCK", _ACCESS))
    """system, or chain for the time of the newest block."""

    poll_ms: int = Field(5_000, ge=10, le=60_000)
    """Milliseconds between two looks at the leases."""
