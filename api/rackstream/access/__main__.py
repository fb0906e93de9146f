"""`rackstream access`: gives lessees access to a machine. Settings: RACKSTREAM_ACCESS_…

It runs until SIGTERM or SIGINT. Lessees keep their access when it stops.

The exit status is 0 after a requested stop, 1 after a failure, and 2 for unusable settings.
"""

import asyncio
import shutil
import signal
import sys
from contextlib import suppress

import structlog

from rackstream.access import health
from rackstream.access.access_watch import AccessWatch
from rackstream.access.hook_runner import HookRunner
from rackstream.base.logs import log_as_json
from rackstream.base.settings import AccessSettings
from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.leases.contract import Leases
from rackstream.domain.errors import ConfigurationError, Unavailable
from rackstream.domain.types import ClusterId
from rackstream.kit.service.command import clock_of, exit_status, load_settings, service_parser

_log = structlog.get_logger("rackstream.access")


def main() -> int:
    parser = service_parser("access", AccessSettings)
    parser.parse_args()
    settings = load_settings(parser, AccessSettings)
    log_as_json()
    try:
        return exit_status(lambda: _serve(settings))
    except OSError as error:
        _log.error("ended", error=str(error))
        return 1


def _serve(settings: AccessSettings) -> int:
    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    if deployment.find(Leases.ABI) is None:
        raise deployments.not_deployed(settings.chain_id, Leases.ABI)
    if shutil.which(settings.hook[0]) is None:
        raise ConfigurationError(
            f"the access hook {settings.hook[0]} is not an executable program: check its path and"
            f" permissions"
        )
    with health.claimed(settings.data_dir):
        asyncio.run(_run_until_signal(settings, deployment))
    return 0


async def _run_until_signal(settings: AccessSettings, deployment: Deployment) -> None:
    stop = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stop.set)
    clock = clock_of(settings)
    hook = HookRunner(settings.hook, settings.data_dir / "open.json", settings.hook_timeout_s)
    client = ChainClient.for_deployment(deployment, *settings.rpc_urls, is_following=True)
    watch = AccessWatch(
        client,
        deployment,
        hook,
        cluster_id=ClusterId(settings.cluster_id),
        uuids=settings.gpus,
        confirmations=settings.depth,
    )
    _log.info("started", cluster=settings.cluster_id, gpus=len(settings.gpus))
    published = None
    try:
        while not stop.is_set():
            try:
                await watch.poll(clock.now())
                current = health.Health(gpus=settings.gpus, failures=hook.failures)
                if current != published:
                    health.write(settings.data_dir, current)
                    published = current
            except (Unavailable, OSError) as error:
                # Keep running: a lessee who has filled the disk must still be locked out later.
                _log.error("step failed", reason=str(error))
            with suppress(TimeoutError):
                await asyncio.wait_for(stop.wait(), settings.poll_ms / 1_000)
    finally:
        await client.close()


if __name__ == "__main__":
    sys.exit(main())
