"""The application of `rackstream web` with an index that was filled beforehand.

python -m tests.bench.web.server PORT NODE DATABASE DEPLOYMENTS [CACHE_SECONDS]
"""

import gc
import sys
from pathlib import Path

from fastapi import FastAPI

from rackstream.base.settings import WebSettings
from rackstream.chain import deployments
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.host.web.app import create_app
from rackstream.kit.index.chain_index import ChainIndex
from rackstream.kit.service.web.server import listen, serve
from tests.bench.web.busy_market import CopyingClient
from tests.support.clock import ManualClock


class FilledIndex(ChainIndex):
    """Does not follow the chain, which lacks the made-up blocks."""

    async def _run(self) -> None:
        self._is_open = True


def create(node: str, database: str, folder: str, cache_seconds: str = "0") -> FastAPI:
    deployment = deployments.load(Path(folder), LOCAL_CHAIN_ID)
    client = CopyingClient(node, chain_id=LOCAL_CHAIN_ID)
    index = FilledIndex(database, client, lambda: deployment, depth=0, poll_seconds=0)
    settings = WebSettings(
        chain_id=LOCAL_CHAIN_ID, rpc_urls=node, cache_ms=int(float(cache_seconds) * 1_000)
    )
    # With a clock in the past, a page's time is that of its block.
    return create_app(client, deployment, ManualClock(0), settings, index=index)


if __name__ == "__main__":
    # As the command `rackstream` does.
    gc.set_threshold(20_000)
    serve(create(*sys.argv[2:]), listen("127.0.0.1", int(sys.argv[1])))
