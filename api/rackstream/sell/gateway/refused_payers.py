"""The payers that the operator refuses to serve, from a file that is read again when it changes."""

import asyncio
import re
from pathlib import Path
from typing import Final

import structlog

from rackstream.base.files.config import read_text, version_of
from rackstream.domain.errors import ConfigurationError, InvalidInput
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from rackstream.sell.gateway.errors import PayerRefused

_log = structlog.get_logger(__name__)

MAX_BYTES: Final = 16 * 2**20

_POLL_SECONDS: Final = 0.5
_WORD: Final = re.compile(r"""[^\s,;"']+""")


def read_payers(path: Path) -> frozenset[Address]:
    """Read a file of addresses. `#` starts a comment. Raises ConfigurationError."""
    try:
        text = read_text(path, MAX_BYTES)
        if not text.strip():
            raise InvalidInput(
                f"{path} is empty, as after a failed download. To refuse nobody, write a comment"
                " into it, such as `# none`"
            )
        return frozenset(
            parse_address(word, f"line {number} of {path}")
            for number, line in enumerate(text.split("\n"), 1)
            for word in _WORD.findall(line.partition("#")[0])
        )
    except InvalidInput as error:
        raise ConfigurationError(
            f"the file of refused payers cannot be used: {error.message}", value=str(path)
        ) from None


class RefusedPayers:
    """Without a `path`, nobody is refused. The constructor raises the error of `read_payers`.

    Attributes:
        problem: Why the file's newest version is ignored, if it is.
    """

    def __init__(self, path: Path | None = None) -> None:
        self._path = path
        self._version = version_of(path) if path else None
        self.payers = read_payers(path) if path else frozenset()
        self.problem: str | None = None

    def require_served(self, payer: Address) -> None:
        if payer in self.payers:
            raise PayerRefused(payer)

    async def run(self) -> None:
        """Watch the file until cancelled. A version counts once two polls have seen it, because a
        file that is half written would let payers in."""
        previous = self._version
        assert self._path is not None
        while True:
            await asyncio.sleep(_POLL_SECONDS)
            version = version_of(self._path)
            if version == previous != self._version:
                await self._reload(self._path)
                self._version = version
            previous = version

    async def _reload(self, path: Path) -> None:
        try:
            self.payers = await asyncio.to_thread(read_payers, path)
        except ConfigurationError as error:
            _log.error("the last good list of refused payers stays", error=error.message)
            self.problem = error.message
        else:
            self.problem = None
            _log.info("refused payers reloaded", count=len(self.payers))
