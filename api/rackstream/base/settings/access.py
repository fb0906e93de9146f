"""Defines the settings of `rackstream access`."""

import shlex
from pathlib import Path
from typing import Annotated

from pydantic import BeforeValidator, Field
from pydantic_settings import NoDecode

from rackstream.base.settings.common import FinalitySettings, variables
from rackstream.domain.types import UINT32_MAX


def _uuids(text: str) -> list[str]:
    return text.replace(",", " ").split()


def _command(text: str) -> list[str]:
    return shlex.split(text)


class AccessSettings(FinalitySettings):
    """Runs a hook that grants lessees SSH access to this machine, and revokes it when their lease
    ends or is resold.

    It only reads the chain and needs no key.
    """

    model_config = variables("RACKSTREAM_ACCESS_")

    cluster_id: int = Field(ge=1, le=UINT32_MAX)
    """The cluster to which this machine belongs."""

    gpus: Annotated[tuple[str, ...], NoDecode, BeforeValidator(_uuids)] = Field(min_length=1)
    """The UUIDs of this machine's GPUs, separated by commas or white space."""

    hook: Annotated[tuple[str, ...], NoDecode, BeforeValidator(_command)] = Field(min_length=1)
    """The hook's command line. The service appends `open` or `close`, and sends JSON on stdin."""

    hook_timeout_s: int = Field(60, ge=1, le=3_600)
    """The number of seconds after which the hook is killed. A killed hook is run again later."""

    data_dir: Path = Path("var/access")
    """The folder in which the service records who has access."""

    poll_ms: int = Field(5_000, ge=10, le=60_000)
    """The interval between two polls of the leases, in milliseconds."""
