"""`rackstream web`: web pages, configured by RACKSTREAM_WEB_…

The exit status is 0 after a requested stop, 1 after a fault, and 2 for unusable settings.
"""

from __future__ import annotations

import asyncio
import re
import sys
from contextlib import closing

from fastapi import FastAPI

from rackstream.chain import deployments
from rackstream.chain.batches import BatchingClient
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.index.chain_index import ChainIndex
from rackstream.service.paymaster import Paymaster
from rackstream.service.web import request_log
from rackstream.service.web.server import OnFailure, listen, serve
from rackstream.service_command import clock_of, exit_status, load_settings, service_parser
from rackstream.settings import WebSettings
from rackstream.types import LOCAL_CHAIN_ID
from rackstream.web.app import create_app


def main() -> int:
    parser = service_parser("web", WebSettings)
    parser.parse_args()
    settings = load_settings(parser, WebSettings)
    request_log.configure(settings.log_level)
    return exit_status(lambda: _serve(settings))


def _serve(settings: WebSettings) -> int:
    def create(on_failure: OnFailure) -> FastAPI:
        client = BatchingClient.for_deployment(deployment, *settings.rpc_urls, is_following=True)
        return create_app(
            client,
            deployment,
            clock_of(settings),
            depth=settings.depth,
            cache_seconds=settings.cache_ms / 1_000,
            max_streams=settings.max_streams,
            rate_files=settings.rates,
            stopping=stopping,
            cors_origins=settings.cors_origins,
            documents_dir=settings.documents_dir,
            reporter_urls=settings.reporters,
            gateway_url=settings.gateway_url,
            kyc_url=settings.kyc_url,
            wallet_rpc_url=settings.wallet_rpc_url or _local_node(settings),
            admissions_url=settings.admissions_url,
            paymaster=_paymaster(settings, Platform(client, deployment)),
            platform_url=settings.platform_url,
            record=lambda: deployments.load(settings.deployments_dir, settings.chain_id),
            index=_index(settings, client, on_failure),
        )

    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    stopping = asyncio.Event()
    with closing(listen(settings.host, settings.port)) as listening:
        return serve(create, listening, on_stop=stopping.set)


def _local_node(settings: WebSettings) -> str | None:
    """Return the node's URL for browser wallets if it is local. A remote URL can hold secrets."""
    url = settings.rpc_urls[0]
    is_local = re.fullmatch(r"http://(127\.0\.0\.1|localhost)(:\d+)?/?", url)
    return url if is_local and settings.chain_id == LOCAL_CHAIN_ID else None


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


def _index(settings: WebSettings, client: ChainClient, on_failure: OnFailure) -> ChainIndex | None:
    """Create the database index of past events, or return None if no database is configured."""
    if settings.database_url is None:
        return None
    return ChainIndex(
        settings.database_url,
        client,
        lambda: deployments.load(settings.deployments_dir, settings.chain_id),
        depth=settings.depth,
        poll_seconds=client.pace(max(settings.cache_ms / 1_000, 0.1), 60),
        on_failure=on_failure,
    )


if __name__ == "__main__":
    sys.exit(main())
