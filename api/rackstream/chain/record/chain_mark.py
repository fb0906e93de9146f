"""Ties a local deployment record to its chain, in a file beside the record.

All local chains have the same id, addresses and transaction hashes, and often the same URL. Only
their blocks differ, so the mark is a block's hash. It has a file of its own, because older releases
refuse new keys in the other files.
"""

import re
from pathlib import Path
from typing import Final

from rackstream.base.files.atomic import write_atomically
from rackstream.chain.client import ChainClient
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import LOCAL_CHAIN_ID

FILE_NAME: Final = f"{LOCAL_CHAIN_ID}.mark"


async def save(records: Path, client: ChainClient) -> None:
    """Mark the record with the newest block. Anvil keeps that block in its next checkpoint."""
    if client.chain_id == LOCAL_CHAIN_ID:
        records.mkdir(parents=True, exist_ok=True)  # noqa: ASYNC240
        write_atomically(records / FILE_NAME, to_hex((await client.block()).hash).encode())


def load(records: Path) -> str | None:
    """Read the block's hash. Returns None if the file is missing or damaged."""
    try:
        text = (records / FILE_NAME).read_text(errors="replace").strip()
    except OSError:
        return None
    return text if re.fullmatch("0x[0-9a-f]{64}", text) else None
