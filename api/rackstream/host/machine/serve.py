"""`rackstream serve`: runs and supervises the services in `rackstream.toml`.

Each service runs as its own `rackstream NAME` process, and gets the file's settings as environment
variables. The services share one PostgreSQL server. `serve` restarts dead and frozen services,
refills their gas, and rotates their logs and keys when due. It prints a line when a service's
status changes, and sends the messages of `[notify]`.
"""

import asyncio
import fcntl
import getpass
import json
import os
import shlex
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

import httpx

from rackstream.access import health
from rackstream.base.concurrency import cancel
from rackstream.base.files.ownership import Owner, make_file, make_folder
from rackstream.base.files.presence import exists
from rackstream.base.http.limited import LimitedClient
from rackstream.chain import deployments
from rackstream.chain.leases.book import LeaseReader
from rackstream.chain.platform import Platform
from rackstream.domain.errors import (
    ConfigurationError,
    InvalidInput,
    PeerUnavailable,
    RackstreamError,
)
from rackstream.domain.types import UINT32_MAX
from rackstream.host.machine import environment, gas, keystores, programs, status, successors
from rackstream.host.machine.alarms import Alarms
from rackstream.host.machine.checks.chain import check_chain
from rackstream.host.machine.checks.leases import LEASES, check_leases
from rackstream.host.machine.checks.machine import check_machine
from rackstream.host.machine.config import Config, read
from rackstream.host.machine.gpus import gpu_lists
from rackstream.host.machine.gpus.owned import set_aside_old_outbox
from rackstream.host.machine.keystores import API_KEY_FILE, keystore_of
from rackstream.host.machine.watchdog import kill_when_frozen
from rackstream.kit.cli.accounts import address_in, password_file_of
from rackstream.kit.processes import (
    ProcessFailure,
    Program,
    Supervisor,
    is_answering,
    require_free,
    run_stopped_by_signals,
    stopped_by_signals,
)
from rackstream.kit.service.preflight.findings import Finding, bad, good
from rackstream.own.clusters import gpu_manifests
from rackstream.sell.fleet.model_servers import Kind
from rackstream.sell.sales import own_gateways

Say = Callable[[str], None]

_POLL_SECONDS: Final = 1.0
_STATUS_SECONDS: Final = 10.0
_CHAIN_SECONDS: Final = 120.0
_RETRY_SECONDS: Final = 15.0
_MAX_LOG_BYTES: Final = 10 * 10**6


def serve(config: Config, say: Say) -> None:
    """Run and supervise the services until interrupted. Raises ProcessFailure if a service does not
    start or keeps dying."""
    try:
        _supervise(config, say)
    except ProcessFailure as failure:
        if config.notify:
            asyncio.run(Alarms(config, say).report_exit(failure.message))
        raise


def _supervise(config: Config, say: Say) -> None:
    # The agent has its own supervisor: a pause of the other services must not count as downtime.
    with stopped_by_signals(), Supervisor(say) as agent_supervisor:
        agent: Program | None = None
        agent_set_up = None
        while True:
            _require_applied(config)
            with _locked(config, "serve.lock", waits=False):
                set_up = _agent_set_up(config)
                if agent is not None and set_up != agent_set_up:
                    agent_supervisor.release([agent])
                    agent = None
                agent_set_up = set_up
                with Supervisor(say) as supervisor:
                    _start(config, supervisor, say, has_agent=agent is not None)
                    if "agent" in config.services and agent is None:
                        set_aside_old_outbox(config)
                        agent = programs.program_of(config, "agent", database_url=None)
                        agent_supervisor.start_together([agent])
                    watching = _monitor(config, [supervisor, agent_supervisor], say)
                    due = run_stopped_by_signals(watching)
                for name in due:
                    keystores.retire(config.keys, name)
                    say(f"The {name} uses its new key from now on.")
            with _locked(config, "pause.lock"):
                config = read(config.path)


def _agent_set_up(config: Config) -> tuple[object, ...]:
    """Snapshot the agent's settings and key. `serve` restarts the agent if the snapshot changes."""
    if "agent" not in config.services:
        return ()
    files = keystore_of(config.keys, "agent"), config.data / programs.RESTORED_FILE
    contents = {file.name: file.read_bytes() for file in files if exists(file)}
    return programs.lasting_settings(config, "agent"), contents


@contextmanager
def paused(config: Config) -> Iterator[None]:
    """Pause all services except the agent while the `with` block runs. Afterwards, `serve` reloads
    `rackstream.toml`."""
    with _locked(config, "pause.lock"), _locked(config, "serve.lock"):
        yield


@contextmanager
def _locked(config: Config, name: str, *, waits: bool = True) -> Iterator[None]:
    make_folder(config.data, 0o700)
    flags = fcntl.LOCK_EX if waits else fcntl.LOCK_EX | fcntl.LOCK_NB
    with make_file(config.data / name).open("a") as file:
        try:
            fcntl.flock(file, flags)
        except BlockingIOError:
            raise ConfigurationError(
                f"another command is using {config.data}: wait for it to finish"
            ) from None
        yield


def _is_pause_requested(config: Config) -> bool:
    try:
        with _locked(config, "pause.lock", waits=False):
            return False
    except ConfigurationError:
        return True


def systemd_unit(config: Config, user: Owner | None = None) -> str:
    """Return a systemd unit that runs `serve` as `user`, or else as this user. On stop, systemd
    signals only `serve`, so that `serve` can stop the services in the right order, and the jobs of
    lessees keep running. If the kernel kills a service for lack of memory, the others keep running,
    and `serve` restarts that one.

    Environment variables can hold secrets, so they go into a private file and not into the unit.
    """
    words = [sys.executable, "-m", "rackstream", "serve", "--file", str(config.path)]
    command = " ".join(json.dumps(word, ensure_ascii=False) for word in words)
    file = config.path.with_name(environment.FILE)
    if not exists(file):
        keystores.write_private(file, environment.describe_environment())
    return f"""\
[Unit]
Description=Rackstream
Wants=network-online.target
After=network-online.target

[Service]
User={user.name if user else getpass.getuser()}
EnvironmentFile={str(file).replace("%", "%%")}
ExecStart={command.replace("%", "%%").replace("$", "$$")}
Restart=on-failure
RestartSec=30
KillMode=process
OOMPolicy=continue

[Install]
WantedBy=multi-user.target"""


def _require_applied(config: Config) -> None:
    needed = [deployments.path_of(config.records, config.chain_id)]
    needed += [keystore_of(config.keys, name) for name in config.signers]
    if "gateway" in config.services:
        needed.append(config.fleet)
    for path in needed:
        if not exists(path):
            if path.parent == config.keys and exists(password_file_of(path)):
                # `apply` would make another key, although a backup may have this one.
                raise ConfigurationError(f"the key {path.stem} is lost")
            raise ConfigurationError(f"there is no {path} yet: run `rackstream apply` first")


def _start(config: Config, supervisor: Supervisor, say: Say, *, has_agent: bool) -> None:
    """Start all services but the agent."""
    urls = programs.urls_of(config)
    postgres_users = programs.embedded(config)
    # A running agent already holds its port.
    starting = urls.keys() - {"agent"} if has_agent else urls.keys()
    for name in starting:
        _require_free_port(config, name)
    if "access" in config.services and health.read(programs.access_folder(config)):
        raise ConfigurationError(
            f"another `rackstream access` uses {programs.access_folder(config)}: stop it, or remove"
            f" [access] from {config.path.name}"
        )
    postgres = programs.postgres_of(config)
    if postgres_users:
        try:
            supervisor.start(postgres)
        except ProcessFailure:
            # A faulty server can outlive a killed `serve`. The next start then gets a new one.
            postgres.stop()
            raise
    for name in config.services_with("keystore"):
        account = address_in(keystore_of(config.keys, name))
        # Vouchers and samples are bound to their key.
        if name in postgres_users:
            keeps_rows = name != "gateway"
            old_database = postgres.hand_over(name, account, keeps_rows=keeps_rows)
            if old_database:
                say(
                    "The gateway has a new key."
                    f" The old one's receipts stay in the database {old_database}."
                )
        _claim_folder(config.data / name, account)
    services = []
    for name in config.services:
        if name != "agent":
            database_url = postgres.url(name) if name in postgres_users else None
            services.append(programs.program_of(config, name, database_url))
    supervisor.start_together(services)
    for name in config.services:
        say(f"{name:11}{urls.get(name, 'admits lessees' if name == 'access' else 'is measuring')}")
    say(f"Logs are in {config.data / 'logs'}. Ctrl-C stops all services.")


def _require_free_port(config: Config, name: str) -> None:
    host = programs.setting_of(config, name, "host")
    port = programs.setting_of(config, name, "port")
    is_ipv6 = ":" in host
    if not is_ipv6:
        remedy = f"stop it, or change port in [{name}] of {config.path.name}"
        require_free(f"the {name}", int(port), remedy, host)


def _claim_folder(folder: Path, account: str) -> None:
    """Mark a service's data folder as the account's. First set another account's folder aside."""
    marker = folder / "account"
    if exists(marker):
        earlier = marker.read_text(encoding="utf-8")
        if earlier == account:
            return
        folder.rename(folder.with_name(f"{folder.name}-{earlier}"))
    make_folder(folder)
    keystores.write_private(marker, account)


async def _monitor(config: Config, supervisors: list[Supervisor], say: Say) -> list[str]:
    """Monitor the services until a key is due for rotation or a command requests a pause. Return
    the names of the services whose keys must be rotated now."""
    platform = status.platform_of(config)
    if gateway_url := programs.urls_of(config).get("gateway"):
        # Only `cluster sales` reads it, so a read-only home must not stop the services.
        with suppress(OSError):
            own_gateways.remember(platform, gateway_url)
    has_changed = asyncio.Event()
    remedies: dict[str, set[str]] = {}
    submitted: set[bytes] = set()
    leases = LeaseReader(platform)
    alarms = Alarms(config, say) if config.notify else None

    def tell(source: str, findings: list[Finding]) -> None:
        """Group the findings by subject, and print a group only if its problems have changed."""
        if alarms:
            alarms.report(source, findings)
        for subject in dict.fromkeys(finding.subject for finding in findings):
            group = [finding for finding in findings if finding.subject == subject]
            current = {finding.remedy for finding in group if finding.remedy}
            if current != remedies.get(subject, set()):
                remedies[subject] = current
                say("\n".join(map(str, group)))
                has_changed.set()

    async def watch_chain() -> list[str]:
        while True:
            refill = await _refill_gas(config, platform, say)
            upkeep = good("upkeep", "works")
            try:
                if due := await successors.find_due(config, platform):
                    return due
                if config.listed is not None:
                    await _submit_manifest(config, platform, submitted, say)
            except (RackstreamError, OSError) as error:
                text = f"cannot switch to new keys, or submit the list of GPUs: {error}"
                upkeep = bad("upkeep", text, "`rackstream status` shows why")
            tell("chain", [*await check_chain(config, platform), refill, upkeep])
            tell(LEASES, await check_leases(config, platform, leases))
            has_changed.clear()
            has_successor = any(config.keys.glob(f"*{keystores.NEXT}.json"))
            is_blocked = any(remedies.get(name) for name in ("refill", "reporters", "reporter"))
            seconds = _RETRY_SECONDS if has_successor or is_blocked else _CHAIN_SECONDS
            with suppress(TimeoutError):
                await asyncio.wait_for(has_changed.wait(), seconds)

    watching = [
        watch_chain(),
        _watch_machine(config, platform, tell),
        _watch(config, supervisors, say),
    ]
    urls = programs.urls_of(config)
    watching += [
        kill_when_frozen(program, urls[program.name], say)
        for supervisor in supervisors
        for program in supervisor.programs
        if program.name in urls
    ]
    if alarms:
        watching += [alarms.watch(platform), alarms.deliver()]
    tasks = [asyncio.ensure_future(loop) for loop in watching]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return done.pop().result() or []
    finally:
        await cancel(*tasks)
        await platform.client.close()


async def _watch_machine(
    config: Config, platform: Platform, tell: Callable[[str, list[Finding]], None]
) -> None:
    while True:
        await asyncio.sleep(_STATUS_SECONDS)
        # A file that is being replaced must not end the services.
        with suppress(OSError):
            _rotate_logs(config)
        tell("machine", await _machine_findings(config, platform))


async def _machine_findings(config: Config, platform: Platform) -> list[Finding]:
    try:
        findings = await check_machine(config, platform, is_thorough=False)
    except (RackstreamError, OSError) as error:
        return [bad("files", f"cannot be read: {error}", "`rackstream status` shows why")]
    return [*findings, good("files", "are read")]


async def _refill_gas(config: Config, platform: Platform, say: Say) -> Finding:
    try:
        await gas.refill_by_itself(config, platform.client, say)
    except (RackstreamError, OSError) as error:
        return bad("refill", f"failed: {error}", "`rackstream status` shows why")
    return good("refill", "works")


async def _submit_manifest(
    config: Config, platform: Platform, submitted: set[bytes], say: Say
) -> None:
    """Submit the newest registered GPU manifest to the reporters, if this machine has it."""
    spec, _ = await platform.registry.spec_at(config.gpus.cluster_id, UINT32_MAX)
    if spec.gpu_set_root in submitted:
        return
    gpus = gpu_lists.find_here(config, spec.gpu_set_root)
    urls = await gpu_lists.reporter_urls(platform, config)
    # `_watch` gives this machine's own reporter the file, but not a list with only its repairs.
    if gpus != gpu_manifests.read(config.manifest, config.gpus.cluster_id):
        urls = await gpu_lists.all_reporter_urls(platform, config)
    if urls and gpus:
        await asyncio.to_thread(gpu_manifests.submit_to_any, urls, gpus)
        for url in urls:
            with suppress(PeerUnavailable):
                await asyncio.to_thread(_submit_replaced, config, url)
        submitted.add(gpus.root)
        say("The reporters have the list of GPUs.")


def _submit_locally(config: Config, url: str) -> None:
    """Submit the GPU manifest to this machine's reporter, and then those that it replaced."""
    gpu_manifests.submit(url, gpu_manifests.read(config.manifest, config.gpus.cluster_id), 0)
    _submit_replaced(config, url)


def _submit_replaced(config: Config, url: str) -> None:
    current = gpu_manifests.read(config.manifest, config.gpus.cluster_id)
    for gpus in gpu_lists.copies(config):
        # The reporter refuses a manifest whose change was cancelled.
        with suppress(InvalidInput):
            if gpus != current:
                gpu_manifests.submit(url, gpus, 0)


def _rotate_logs(config: Config) -> None:
    """Copy each oversized log to `<name>.1`, and truncate the original, which stays open."""
    for log in [*config.data.glob("logs/*.log"), *config.data.glob("postgres/log")]:
        if log.stat().st_size > _MAX_LOG_BYTES:
            # On a full disk, the old lines are dropped.
            with suppress(OSError):
                shutil.copyfile(log, config.data / "logs" / f"{log.name}.1")
            os.truncate(log, 0)


async def _watch(config: Config, supervisors: list[Supervisor], say: Say) -> None:
    """Restart dead processes until a command requests a pause. Meanwhile, submit the GPU manifest
    to the local reporter, and tell the user once the gateway is ready."""
    urls = programs.urls_of(config)
    submits_manifest = "reporter" in urls and config.listed is not None
    submitted_version: int | None = None
    is_starting = "gateway" in urls
    refusal = ""
    while True:
        for supervisor in supervisors:
            supervisor.check()
        if _is_pause_requested(config):
            say("All services but the agent stop until another command has finished.")
            return
        version = submitted_version
        if submits_manifest:
            # An editor may remove the file for a moment while it saves.
            with suppress(FileNotFoundError):
                version = config.manifest.stat().st_mtime_ns
        if version != submitted_version:
            try:
                await asyncio.to_thread(_submit_locally, config, urls["reporter"])
                submitted_version = version
                say("The reporter has the list of GPUs.")
            except PeerUnavailable:
                pass
            except InvalidInput as error:
                if error.message != refusal:
                    refusal = error.message
                    say(refusal)
        if is_starting and await asyncio.to_thread(is_answering, f"{urls['gateway']}/readyz"):
            is_starting = False
            say(f"The gateway is selling at {urls['gateway']}/v1.")
            if request := _first_request(config, urls["gateway"]):
                say(f"Buy an answer:\n\n{request}\n")
        await asyncio.sleep(_POLL_SECONDS)


def _first_request(config: Config, gateway: str) -> str | None:
    """Build an example curl command for the gateway; None without an API key or a chat model."""
    key_file = config.keys / API_KEY_FILE
    try:
        with LimitedClient() as http:
            models = http.get(f"{gateway}/v1/models").raise_for_status().json()["data"]
    except httpx.HTTPError:
        return None
    model = next((model["id"] for model in models if model.get("kind") in (None, Kind.CHAT)), None)
    if model is None or not exists(key_file):
        return None
    message = {"role": "user", "content": "What is a GPU?"}
    body = json.dumps({"model": model, "max_tokens": 40, "messages": [message]})
    return (
        f"curl -sS {gateway}/v1/chat/completions -H 'Content-Type: application/json' \\\n"
        f'  -H "Authorization: Bearer $(cat {shlex.quote(str(key_file))})" \\\n'
        f"  -d {shlex.quote(body)}"
    )
