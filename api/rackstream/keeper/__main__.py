"""`rackstream keeper`: a keeper, configured by RACKSTREAM_KEEPER_…

1. Read the settings, open the key, look up the contracts, take the port.
2. Start PostgreSQL from its wheel, unless an address of one is given.
3. Work until SIGTERM or SIGINT.

Exit status: 0 stopped as told, 1 a fault, 2 the settings do not allow a start.
"""

from __future__ import annotations

import sys
from contextlib import closing
from functools import partial

import structlog

from rackstream.chain import deployments
from rackstream.chain.clock import ChainClock
from rackstream.clock import SystemClock
from rackstream.errors import ConfigurationError, InvalidInput, Unavailable
from rackstream.keeper.app import create_app
from rackstream.keeper.finders import task_finders
from rackstream.keeper.keeper import Keeper, KeeperConfig
from rackstream.service.web import request_log
from rackstream.service.web.server import listen, serve
from rackstream.service_command import load_settings, service_parser
from rackstream.settings import ClockKind, KeeperSettings
from rackstream.store.embedded import database_of

_log = structlog.get_logger("rackstream.keeper")


def main() -> int:
    parser = service_parser("keeper", KeeperSettings)
    parser.parse_args()
    settings = load_settings(parser, KeeperSettings)
    request_log.configure(settings.log_level)
    try:
        return _serve(settings)
    except (ConfigurationError, InvalidInput) as error:
        _log.error("cannot start", code=error.code, error=error.message)
        return 2
    except Unavailable as error:
        _log.error("ended", code=error.code, error=error.message)
        return 1


def _serve(settings: KeeperSettings) -> int:
    signer = settings.signer(settings.chain_id)
    request_log.configure(settings.log_level, keeper=signer.address)
    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    is_chain_clock = settings.clock is ClockKind.CHAIN
    name = f"keeper_{signer.address[2:].lower()}"
    with (
        closing(listen(settings.host, settings.port)) as listening,
        database_of(settings.database_url, settings.data_dir, name) as url,
    ):
        config = KeeperConfig(
            signer=signer,
            rpc_urls=settings.rpc_urls,
            deployment=deployment,
            database_url=url,
            clock=(
                ChainClock(settings.rpc_urls[0], settings.chain_id)
                if is_chain_clock
                else SystemClock()
            ),
            poll_seconds=settings.poll_ms / 1_000,
            turn_seconds=settings.turn_s,
            interval_seconds=settings.interval_s,
            min_usd6=settings.least_usd6,
            finders=partial(task_finders, settings),
            max_fee_per_gas=settings.max_fee_per_gas,
            day_wei=settings.day_gwei * 10**9,
        )
        keeper = Keeper(config)
        return serve(lambda failed: create_app(keeper, failed), listening)


if __name__ == "__main__":
    sys.exit(main())
