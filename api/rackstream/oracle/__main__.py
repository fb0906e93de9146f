"""`rackstream oracle`: one reporter, configured by RACKSTREAM_ORACLE_…

1. Read the settings, open the keys, look up the contracts, bind the port.
2. Start the bundled PostgreSQL server, unless a database URL is configured.
3. Serve HTTP. The reporter connects to the database and the node in the background.
4. On SIGTERM or SIGINT, finish the open requests and stop.

Exit status: 0 stopped by a signal, 1 failed while running, 2 invalid settings.

The subcommands are:

- `check` lists the problems that prevent a start, and exits with 1 if there are any (`preflight`).
- `possession --operator ADDRESS` prints a signature by the reporter's key. The ReporterRegistry
  requires it as proof that the key belongs to this operator.
- `worker` and `relay` run `oracle/server/worker.py` and `oracle/server/relay.py`.
"""

import asyncio
import gc
import sys
from argparse import ArgumentParser

from rackstream.base.settings import OracleSettings, load
from rackstream.chain import deployments
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.signing.eip712 import reporter_registry_domain
from rackstream.domain.telemetry.reports import possession_message
from rackstream.kit.service.command import exit_status, load_settings, service_parser
from rackstream.kit.service.preflight import findings
from rackstream.kit.service.web import request_log
from rackstream.kit.service.web.server import listen, serve
from rackstream.oracle.app import create_app
from rackstream.oracle.server import preflight
from rackstream.oracle.server.assembly import (
    load_accounts,
    load_archive,
    load_deployment,
    open_reporter,
)
from rackstream.oracle.server.relay import Relay, create_relay_app
from rackstream.oracle.server.worker import IngestWorker, create_worker_app


def main() -> int:
    # Batches trigger full garbage collections, which would otherwise scan every imported module.
    gc.freeze()
    gc.set_threshold(20_000)
    parser = _parser()
    arguments = parser.parse_args()
    for command, option in (("relay", "to"), ("possession", "operator")):
        is_needed = arguments.command == command
        is_given = getattr(arguments, option) is not None
        if is_given != is_needed:
            parser.error(f"{command} needs --{option}, and no other command takes it")
    if arguments.command == "check":
        return _check()
    if arguments.command == "relay":
        request_log.configure("info")
        return exit_status(lambda: _relay(arguments.to, arguments.listen))
    settings = load_settings(parser, OracleSettings)
    request_log.configure("info")
    if arguments.command == "worker":
        return exit_status(lambda: _work(settings))
    if arguments.command == "possession":
        return exit_status(lambda: _prove_possession(settings, arguments.operator))
    return exit_status(lambda: _serve(settings))


def _parser() -> ArgumentParser:
    parser = service_parser("oracle", OracleSettings)
    parser.add_argument(
        "command",
        nargs="?",
        choices=["check", "possession", "worker", "relay"],
        help="check: list the problems that prevent a start; possession: print the key's proof that"
        " it belongs to an operator. Neither changes anything. worker: accept samples into the"
        " database of a running reporter. relay: pass a cluster's batches to the reporter at --to;"
        " it needs none of the variables.",
    )
    parser.add_argument("--operator", help="with possession: the account that registers the key")
    parser.add_argument("--to", metavar="URL", help="with relay: the reporter")
    parser.add_argument(
        "--listen",
        metavar="HOST:PORT",
        default="127.0.0.1:8090",
        help="with relay: the address for agents (default: %(default)s)",
    )
    return parser


def _check() -> int:
    request_log.configure("error")
    try:
        settings = load(OracleSettings)
        deployment = load_deployment(settings)
        load_archive(settings)
        signer, transmitter = load_accounts(settings)
        schedule = settings.rule_schedule(deployment.switch_overs)
    except ConfigurationError as error:
        return findings.report_invalid_settings(error)
    setup = preflight.Setup(
        settings=settings,
        signer=signer,
        transmitter=transmitter,
        deployment=deployment,
        schedule=schedule,
    )
    return asyncio.run(findings.report(preflight.examine(setup)))


def _prove_possession(settings: OracleSettings, operator: str) -> int:
    signer, _ = load_accounts(settings)
    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    domain = reporter_registry_domain(settings.chain_id, deployment.address_of("ReporterRegistry"))
    owner = parse_address(operator, "operator")
    message = possession_message(domain, owner, signer.address)
    signature = asyncio.run(signer.sign(message))
    print(to_hex(signature))
    return 0


def _relay(reporter: str, address: str) -> int:
    host, _, port = address.rpartition(":")
    if not host or not port.isdecimal() or int(port) > 65_535:
        raise ConfigurationError(f"--listen is {address!r}, expected HOST:PORT")
    if not reporter.startswith(("http://", "https://")):
        raise ConfigurationError("--to is not an http or https URL: give the URL of a reporter")
    with listen(host.strip("[]"), int(port)) as listening:
        relay = Relay(reporter)
        return serve(create_relay_app(relay), listening, relay.run)


def _work(settings: OracleSettings) -> int:
    if settings.database_url is None:
        raise ConfigurationError(
            "a worker shares its reporter's database: set RACKSTREAM_ORACLE_DATABASE_URL to the"
            " same value as for the reporter"
        )
    request_log.configure(settings.log_level)
    worker = IngestWorker(settings, load_deployment(settings), settings.database_url)
    with listen(settings.host, settings.port) as listening:
        return serve(create_worker_app(worker), listening, worker.run)


def _serve(settings: OracleSettings) -> int:
    with listen(settings.host, settings.port) as listening, open_reporter(settings) as reporter:
        return serve(create_app(reporter), listening, reporter.run)


if __name__ == "__main__":
    sys.exit(main())
