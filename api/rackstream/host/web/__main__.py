"""`rackstream web`: web pages, configured by RACKSTREAM_WEB_…

The exit status is 0 after a requested stop, 1 after a fault, and 2 for unusable settings.
"""

import asyncio
import sys
from collections.abc import Callable
from functools import partial

from rackstream.base.settings import WebSettings
from rackstream.chain import deployments
from rackstream.chain.batches import BatchingClient
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.host.web.app import create_app
from rackstream.kit.index.chain_index import ChainIndex
from rackstream.kit.service.command import clock_of, exit_status, load_settings, service_parser
from rackstream.kit.service.paymaster import Paymaster
from rackstream.kit.service.web import request_log
from rackstream.kit.service.web.server import listen, serve


def main() -> int:
    parser = service_parser("web", WebSettings)
    parser.parse_args()
    settings = load_settings(parser, WebSettings)
    request_log.configure(settings.log_level)
    return exit_status(lambda: _serve(settings))


def _serve(settings: WebSettings) -> int:
    record = partial(deployments.load, settings.deployments_dir, settings.chain_id)
    deployment = record()
    stopping = asyncio.Event()
    with listen(settings.host, settings.port) as listening:
        client = BatchingClient.for_deployment(deployment, *settings.rpc_urls, is_following=True)
        index = _index(settings, client, record)
        app = create_app(
            client,
            deployment,
            clock_of(settings),
            settings,
            stopping=stopping,
            index=index,
            paymaster=_paymaster(settings, Platform(client, deployment)),
            record=record,
        )
        work = None if index is None else index.raise_fatal_error
        return serve(app, listening, work, on_stop=stopping.set)


def _paymaster(settings: WebSettings, platform: Platform) -> Paymaster | None:
    if settings.paymaster_url is None or settings.database_url is None:
        return None
    return Paymaster(
        platform,
        clock_of(settings),
        settings.paymaster_url,
        settings.paymaster_context,
        database_url=settings.database_url,
        wallet_wei=settings.paymaster_wallet_gwei * 10**9,
        day_wei=settings.paymaster_day_gwei * 10**9,
    )


def _index(
    settings: WebSettings, client: ChainClient, record: Callable[[], Deployment]
) -> ChainIndex | None:
    """Create the database index of past events, or return None if no database is configured."""
    if settings.database_url is None:
        return None
    return ChainIndex(
        settings.database_url,
        client,
        record,
        depth=settings.depth,
        poll_seconds=client.pace(max(settings.cache_ms / 1_000, 0.1), 60),
    )


if __name__ == "__main__":
    sys.exit(main())
