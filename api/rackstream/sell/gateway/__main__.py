"""`rackstream gateway` runs a gateway. Its settings are the variables RACKSTREAM_GATEWAY_…

1. Read the settings and the fleet file, open the key, look up the contracts, and bind the port.
2. Start the bundled PostgreSQL server, unless a database URL is configured.
3. Serve HTTP. The rest starts in the background, once the database and the RPC node respond.
4. On SIGTERM or SIGINT, finish the answers in progress and stop.

Exit status: 0 stopped by a signal, 1 failure, 2 invalid settings.

`rackstream gateway check` lists the problems that would prevent a start (see `preflight.checks`).
Exit status: 0 no problems, otherwise 1.
"""

import asyncio
import gc
import sys
from typing import Final

from rackstream.base.settings import GatewaySettings, load
from rackstream.base.store.embedded import database_of
from rackstream.chain import deployments
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.payments.prices import gateway_domain
from rackstream.kit.service.command import clock_of, exit_status, load_settings, service_parser
from rackstream.kit.service.preflight import findings
from rackstream.kit.service.web import request_log
from rackstream.kit.service.web.server import listen, serve
from rackstream.sell.gateway.app import create_app
from rackstream.sell.gateway.gateway import Gateway
from rackstream.sell.gateway.inference.fleet import load_fleet
from rackstream.sell.gateway.inference.fleet_watcher import log_mistake
from rackstream.sell.gateway.preflight import checks

_CONTRACTS: Final = (
    "Authority",
    "ClusterRegistry",
    "InferencePayments",
    "MetricsOracle",
    "ModelRegistry",
    "Waterfall",
    "X402Settler",
)
"""The contracts that a gateway uses."""

_OBJECTS_PER_COLLECTION: Final = 20_000


def main() -> int:
    parser = service_parser("gateway", GatewaySettings)
    parser.add_argument(
        "command",
        nargs="?",
        choices=["check"],
        help="list problems that would prevent a start, without changing anything",
    )
    if parser.parse_args().command == "check":
        return _check()
    settings = load_settings(parser, GatewaySettings)
    request_log.configure("info")
    return exit_status(lambda: _serve(settings))


def _check() -> int:
    request_log.configure("error")
    try:
        settings = load(GatewaySettings)
        signer = settings.signer(settings.chain_id)
        deployment = deployments.load(settings.deployments_dir, settings.chain_id)
        for name in _CONTRACTS:
            deployment.address_of(name)
        deployment.stablecoin_address()
    except ConfigurationError as error:
        return findings.report_invalid_settings(error)
    setup = checks.Setup(settings, signer.address, deployment)
    return asyncio.run(findings.report(checks.examine(setup)))


def _serve(settings: GatewaySettings) -> int:
    signer = settings.signer(settings.chain_id)
    request_log.configure(settings.log_level, gateway=signer.address)
    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    payments = deployment.address_of("InferencePayments")
    fleet = load_fleet(settings.fleet, gateway_domain(settings.chain_id, payments), log_mistake)
    name = f"gateway_{signer.address[2:].lower()}"
    with (
        listen(settings.host, settings.port) as socket,
        database_of(settings.database_url, settings.data_dir, name) as url,
    ):
        gateway = Gateway(
            settings=settings,
            signer=signer,
            deployment=deployment,
            fleet=fleet,
            database_url=url,
            clock=clock_of(settings),
        )
        _collect_garbage_less()
        app = create_app(
            gateway,
            settings.unpaid_per_second,
            settings.cors_origins,
            body_budget_mib=settings.body_budget_mib,
        )
        return serve(app, socket, gateway.run, patience_seconds=settings.patience_s)


def _collect_garbage_less() -> None:
    """Run the garbage collector less often. By default, it keeps rescanning long-lived objects."""
    gc.freeze()
    gc.set_threshold(_OBJECTS_PER_COLLECTION)


if __name__ == "__main__":
    sys.exit(main())
