"""Reads the fleet file again when it changes, so that prices and servers need no restart."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

import structlog

from rackstream.base.files.config import version_of
from rackstream.domain.errors import ConfigurationError, InvalidInput
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.sell.gateway.inference.fleet import Fleet, load_fleet

_log = structlog.get_logger(__name__)

_POLL_SECONDS: Final = 1.0


class FleetWatcher:
    """Passes each new version of the fleet file to the callback `adopt`. If `adopt` raises
    ConfigurationError, the gateway keeps its current fleet."""

    def __init__(
        self, path: Path, domain: Eip712Domain, adopt: Callable[[Fleet], Awaitable[None]]
    ) -> None:
        self._path = path
        self._domain = domain
        self._adopt = adopt
        self._version = version_of(path)

    async def run(self) -> None:
        """Watch the fleet file until cancelled. After Unavailable, call this again to retry."""
        while True:
            await asyncio.sleep(_POLL_SECONDS)
            version = version_of(self._path)
            if version == self._version:
                continue
            try:
                await self._adopt(await asyncio.to_thread(self._load))
                _log.info("fleet file reloaded")
            except ConfigurationError as error:
                _log.error("the changed fleet file is ignored", error=error.message)
            self._version = version

    def _load(self) -> Fleet:
        return load_fleet(self._path, self._domain, log_mistake, may_be_empty=True)


def log_mistake(mistake: InvalidInput) -> None:
    """Log an unknown or duplicate key of the fleet file."""
    _log.warning("mistake in the fleet file", error=mistake.message)
