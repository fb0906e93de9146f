"""Checks a machine's services, public URLs, GPUs, disk and backup.

A service's state comes from its `/readyz` and `/metrics`, which the alert rules also read.
"""

import asyncio
import math
import os
import re
import shutil
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

import httpx
from prometheus_client.parser import text_string_to_metric_families
from prometheus_client.samples import Sample

from rackstream.base.files.presence import exists
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.chain.platform import Platform
from rackstream.domain.errors import RackstreamError
from rackstream.domain.formatting import counted, price, utc
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import DAY_SECONDS, Epoch
from rackstream.host.machine import gas, programs
from rackstream.host.machine.config import SERVICES, Config
from rackstream.host.machine.keystores import keystore_of
from rackstream.host.machine.parties import exit_step
from rackstream.kit.cli.accounts import address_in, find_signer
from rackstream.kit.service.health import disk_failure
from rackstream.kit.service.preflight.findings import Finding, Verdict, bad, good, noted, unchecked
from rackstream.kit.service.preflight.public_url import failure_at
from rackstream.oracle.reporters.reader import read_operator

BACKUP_FILE: Final = "last-backup"
"""A file in the data folder that holds the Unix time and the path of the last backup."""

_BACKUP_DAYS: Final = 2
_PRICE_DAYS: Final = 14
_STATE_POWER: Final = (
    "if you cannot measure it, set maxPower to the power of a busy GPU, and estimatesPower = true"
    " in [agent]. Then run `rackstream apply`, and restart `serve`"
)
_NAMED_GPUS: Final = 3
_MAX_BUSY_RATIO: Final = 0.9

_UNREGISTERED_UP_TO_0_12: Final = re.compile("GPU (.+) is not registered for this agent")
"""Agents of these package releases have no field for it."""

REMEDIES: Final = {
    "chain": "add a second provider to rpcUrl, after a comma, and restart `rackstream serve`",
    "balance": "`rackstream apply` sends it ETH from your account",
    "disk": "free some space: `du -sh var/*` shows what takes it",
    "servers": "start the model server, then `rackstream gateway check`",
    "fleet": "`rackstream apply`",
    "registered": "`rackstream apply`",
    "role": "`rackstream apply`",
    "faucet": "`rackstream apply`",
}
"""The advice for each failed readiness check. The default is to run the service's `check`."""


_NOT_LIVE: Final = "ask the cluster's trustee or issuer: `rackstream apply` shows their next step"


async def check_machine(
    config: Config, platform: Platform, *, is_thorough: bool = True
) -> list[Finding]:
    """Check the services, the disk and the backup. If `is_thorough` is false, skip the web server's
    readiness check, because that check sends requests to the chain node."""
    async with AsyncLimitedClient(timeout=10) as http:
        checks = [
            _service(config, platform, http, name, is_thorough=is_thorough)
            for name in config.services_with("port")
        ]
        groups = await asyncio.gather(*checks)
    findings = [finding for group in groups for finding in group]
    return [*findings, _disk(config), _backup(config)]


def diagnosis(config: Config, name: str) -> str:
    """Name the step that shows why a service fails. `agent check` cannot see posted readings."""
    if name == "agent" and programs.setting_of(config, name, "source") == "push":
        return "check what posts the readings to the agent"
    return f"`rackstream {SERVICES[name].module} check`"


def _disk(config: Config) -> Finding:
    folder = config.data if exists(config.data) else config.path.parent
    free_bytes = shutil.disk_usage(folder).free
    if failure := disk_failure(folder):
        return bad("disk", failure, REMEDIES["disk"])
    return good("disk", f"{free_bytes / 10**9:,.1f} GB free")


async def _service(
    config: Config, platform: Platform, http: httpx.AsyncClient, name: str, *, is_thorough: bool
) -> list[Finding]:
    if (url := programs.urls_of(config).get(name)) is None:
        return [unchecked(name, f"is not watched: give it a port in [{name}]")]
    probe = "livez" if name == "web" and not is_thorough else "readyz"
    try:
        answer = (await http.get(f"{url}/{probe}")).json()
        reports_state = isinstance(answer, dict) and ("isReady" in answer or "isAlive" in answer)
        if not reports_state:
            remedy = f"read var/logs/{name}.log, and see which program has the port"
            return [bad(name, f"does not report its state at {url}", remedy)]
        samples = await _metrics(http, url) if name in gas.WEEKLY_GAS else []
    except httpx.HTTPError, ValueError:
        remedy = f"read var/logs/{name}.log. If `rackstream serve` is not running, start it"
        return [bad(name, f"does not answer at {url}", remedy)]
    failures = answer.get("failures")
    models = list(_models(samples))
    findings = []
    if any(model.verdict is Verdict.BAD for model in models) and "servers" in (failures or ()):
        # One fault is one problem, and so one message.
        findings.append(noted(name, failures.pop("servers")))
    is_unregistered = name == "reporter" and "registered" in (failures or ())
    if is_unregistered and is_thorough and (step := await _leaving(config, platform)):
        findings.append(bad(name, failures.pop("registered"), step))
    findings = [*_failures(config, name, failures), *findings] or [_ready(name, samples)]
    if name == "agent":
        findings += await _gpus(config, platform, answer)
        findings += _rejections(answer)
    if name in config.public_urls:
        findings.append(await _public_url(config, http, name))
    findings += [*models, *_speed(samples), *_prices(samples), *_sales(samples)]
    return [*findings, *_refused_payers(samples)]


async def _leaving(config: Config, platform: Platform) -> str | None:
    with suppress(RackstreamError, OSError):
        owner = find_signer(str(config.connection.account)).address
        return await exit_step(config, platform, await read_operator(platform, owner))
    return None


async def _metrics(http: httpx.AsyncClient, url: str) -> list[Sample]:
    text = (await http.get(f"{url}/metrics")).raise_for_status().text
    return [sample for family in text_string_to_metric_families(text) for sample in family.samples]


def _failures(config: Config, name: str, failures: Any) -> list[Finding]:
    if not isinstance(failures, dict):
        # The agent and the web server send a list with at most one failure, which has no name.
        check_name = "chain" if name == "web" else name
        failures = {check_name: failures[-1]} if failures else {}
    remedies = REMEDIES if config.own_cluster else REMEDIES | {"fleet": _NOT_LIVE}
    check = f"{diagnosis(config, name)}, and read var/logs/{name}.log"
    return [bad(name, text, remedies.get(key, check)) for key, text in failures.items()]


def _ready(name: str, samples: Sequence[Sample]) -> Finding:
    balances = (sample.value for sample in samples if sample.name.endswith("_balance_days"))
    days = next(balances, math.inf)
    ready = f"ready, with gas for {days:,.1f} days" if math.isfinite(days) else "ready"
    if days < 1:
        return bad(name, ready, REMEDIES["balance"])
    return good(name, ready)


def _unregistered(answer: Mapping[str, Any]) -> Mapping[str, str]:
    """Return the agent's message about each unregistered GPU, by the GPU's name."""
    if "unregistered" in answer:
        return dict(answer["unregistered"])
    found = filter(None, map(_UNREGISTERED_UP_TO_0_12.fullmatch, answer["missing"]))
    return {match[1]: match[0] for match in found}


async def _gpus(config: Config, platform: Platform, answer: Mapping[str, Any]) -> list[Finding]:
    """Compare the GPUs that the agent reads with those that the manifest lists for it."""
    if answer["failures"]:
        return [unchecked("gpus", "are not checked, because the agent is not ready")]
    unregistered = _unregistered(answer)
    problems = [text for text in answer["missing"] if text not in unregistered.values()]
    problems += [f"GPU {name} reports a fault" for name in answer.get("faulty", ())]
    problems += answer["unproven"]
    now_ms = int(time.time() * 1_000)
    own = config.listed.agent_gpus(answer["agent"]) if config.listed else ()
    in_service = {gpu.uuid for gpu in own if gpu.in_service(now_ms, now_ms + 1)}
    # A machine can have GPUs that are not part of the cluster.
    foreign = [text for name, text in unregistered.items() if name not in in_service]
    findings = [noted("gpus", text) for text in foreign[:_NAMED_GPUS]]
    findings += [bad("energy", text, _STATE_POWER) for text in answer.get("unmetered", ())]
    if waiting := len(unregistered) - len(foreign):
        findings.append(await _waiting_gpus(config, platform, waiting))
    # An agent does not report GPUs that were gone before it started, so compare the counts.
    absent = max(len(in_service) + len(foreign) - answer["gpus"], 0)
    if extent := absent + len(problems):
        named = [f"{absent} are not found"] if absent else []
        named += problems[:_NAMED_GPUS]
        if more := problems[_NAMED_GPUS:]:
            named.append(f"and {len(more)} more")
        new = next((name for name in unregistered if name not in in_service), "NEW")
        remedy = (
            f"such GPUs count as down, so find the cause: {diagnosis(config, 'agent')}. If you have"
            f" replaced a GPU, run `rackstream apply --replace-gpu OLD {new}`, and restart `serve`"
        )
        return [replace(bad("gpus", "; ".join(named), remedy), extent=extent), *findings]
    if measured := answer["gpus"] - len(unregistered):
        return [good("gpus", f"{measured} are measured"), *findings]
    if waiting:
        return findings
    if own:
        return [noted("gpus", "none is in service"), *findings]
    return [bad("gpus", "none is measured", "`rackstream apply` shows the next step"), *findings]


def _rejections(answer: Mapping[str, Any]) -> Iterator[Finding]:
    remedy = "`rackstream agent check` finds the cause, such as a wrong clock"
    for host, reason in answer.get("rejected", {}).items():
        yield bad("samples", f"are rejected by {host}: {reason}", remedy)


async def _waiting_gpus(config: Config, platform: Platform, count: int) -> Finding:
    """Report listed GPUs that are not registered. That is normal while a change is scheduled."""
    text = f"{counted(count, 'GPU')} not registered for this agent yet"
    try:
        now = epoch_at(await platform.now())
        current, _ = await platform.registry.spec_at(config.gpus.cluster_id, now)
        scheduled = await platform.registry.scheduled_spec(config.gpus.cluster_id)
    except (RackstreamError, OSError) as error:
        return unchecked("gpus", f"{text}, and scheduled changes cannot be read: {error}")
    spec, epoch = scheduled or (current, now)
    if spec.gpu_set_root != current.gpu_set_root:
        return noted("gpus", f"{text}: the GPU list changes on {utc(epoch_start(Epoch(epoch)))}")
    remedy = "on the operator's machine, run `rackstream apply` with --add-gpus or --replace-node"
    return replace(bad("gpus", f"{text}, and no change is scheduled", remedy), extent=count)


async def _public_url(config: Config, http: httpx.AsyncClient, name: str) -> Finding:
    url = config.public_urls[name]
    mark = "rackstream.css" if name == "web" else address_in(keystore_of(config.keys, name))
    if failure := await failure_at(http, url, name, mark):
        remedy = (
            "start Caddy with the output of `rackstream serve --caddyfile`; check DNS and ports"
        )
        return bad("public", failure, remedy)
    return good("public", f"{url} answers")


def _sales(samples: Sequence[Sample]) -> Iterator[Finding]:
    for sample in samples:
        if sample.name == "rackstream_gateway_uncollected_usd6":
            lost = int(sum(other.value for other in samples if "_unpayable_" in other.name))
            text = f"{price(max(int(sample.value) - lost, 0))} are not collected yet"
            if lost:
                yield noted("sales", f"{text}; {price(lost)} are owed by keys that cannot pay")
            else:
                yield good("sales", text)


def _refused_payers(samples: Sequence[Sample]) -> Iterator[Finding]:
    for sample in samples:
        if sample.name == "rackstream_gateway_refused_payers":
            text = f"the gateway refuses {counted(int(sample.value), 'payer')}"
            if problem := sample.labels["problem"]:
                remedy = "correct the file: until then, the gateway cannot be restarted"
                yield bad("payers", f"{text} from its last good list, because {problem}", remedy)
            else:
                yield good("payers", text)


def _models(samples: Sequence[Sample]) -> Iterator[Finding]:
    for sample in samples:
        if sample.name == "rackstream_gateway_model_unhealthy":
            text = "{model} at {host} is not sold: it {problem}".format_map(sample.labels)
            remedy = "read the model server's log, or correct [[sell]] and run `rackstream apply`"
            yield bad("models", text, remedy)
        elif sample.name == "rackstream_gateway_server_up":
            server = f"the server at {sample.labels['host']}"
            if sample.value:
                yield good("models", f"{server} answers")
            else:
                yield bad("models", f"{server} is down", REMEDIES["servers"])


def _speed(samples: Sequence[Sample]) -> Iterator[Finding]:
    for sample in samples:
        if sample.name == "rackstream_gateway_busy_ratio" and sample.value >= _MAX_BUSY_RATIO:
            yield noted(
                "speed",
                f"the gateway limits sales: it used {sample.value:.0%} of its core in the last"
                ' minute. To use more cores, see "Several processes" in the gateway\'s guide',
            )


def _prices(samples: Sequence[Sample]) -> Iterator[Finding]:
    for sample in samples:
        if sample.name == "rackstream_gateway_quote_days" and sample.value < _PRICE_DAYS:
            state = f"expires within {_PRICE_DAYS} days" if sample.value > 0 else "has expired"
            text = f"the price of {sample.labels['model']} {state}"
            yield bad("prices", text, "`rackstream apply`")


def _backup(config: Config) -> Finding:
    note = config.data / BACKUP_FILE
    if not exists(note):
        return bad("backup", "there is none", "`rackstream backup`")
    at, _, path = note.read_text(encoding="utf-8", errors="replace").partition(" ")
    if not at.isdecimal():
        return bad("backup", f"{note} is damaged", "`rackstream backup`")
    text = f"{path}, of {utc(int(at))}"
    keystores = config.keys.glob("*.json")
    if any(keystore.stat().st_mtime > note.stat().st_mtime for keystore in keystores):
        return bad("backup", f"{text}, lacks a newer key", "`rackstream backup`")
    if time.time() - int(at) > _BACKUP_DAYS * DAY_SECONDS:
        return bad("backup", f"{text}, is older than {_BACKUP_DAYS} days", "`rackstream backup`")
    if not os.path.exists(path):  # noqa: PTH110
        return unchecked("backup", f"{text}, is no longer there: was it moved?")
    return good("backup", text)
