"""`rackstream status`: shows a machine's state, with a remedy for each problem.

A service's state comes from its `/readyz` and `/metrics`, which the alert rules also read.
"""

from __future__ import annotations

import asyncio
import math
import shutil
import sys
import time
from functools import partial
from typing import Final

import httpx
from prometheus_client.parser import text_string_to_metric_families

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.income_check import Result
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.reports import quorum
from rackstream.errors import RackstreamError
from rackstream.features.income.check import describe_check
from rackstream.features.income.reader import newest_block
from rackstream.features.notices.reader import NoticeReader
from rackstream.formatting import SECONDS_A_DAY, coins, percent, price, utc
from rackstream.hosting import gas, programs
from rackstream.hosting.config import SERVICES, Config
from rackstream.hosting.keystores import keystore_of
from rackstream.hosting.parties import reporter_set_steps
from rackstream.kit.cli.accounts import address_in
from rackstream.service.health import disk_failure
from rackstream.service.preflight.findings import Finding, bad, good, noted
from rackstream.tls import tls_context
from rackstream.types import Epoch

BACKUP_FILE: Final = "last-backup"
"""A file in the data folder that holds the Unix time and the path of the last backup."""

_BACKUP_DAYS: Final = 2
_REPORT_SECONDS: Final = 900
"""A report counts as late this long after its hour ends. The alert RackstreamReportLate uses the
same limit."""

_REMEDIES: Final = {
    "chain": "add a second provider to rpcUrl, after a comma, and restart `rackstream serve`",
    "balance": "`rackstream apply` sends it coins from your account",
    "disk": "free some space: `du -sh var/*` shows what takes it",
    "servers": "start the model server, then `rackstream gateway check`",
    "fleet": "`rackstream apply`",
    "registered": "`rackstream apply`",
    "role": "`rackstream apply`",
    "faucet": "`rackstream apply`",
}
"""The advice for each failed readiness check. The default is to run the service's `check`."""


def platform_of(config: Config) -> Platform:
    """Connect to the platform, and read only from up-to-date nodes. The caller closes the
    client."""
    record = deployments.load(config.records, config.chain_id)
    say = partial(print, file=sys.stderr)
    client = ChainClient.for_deployment(record, *config.connection.urls, say=say, is_following=True)
    return Platform(client, record)


async def examine(config: Config) -> list[Finding]:
    platform = platform_of(config)
    try:
        machine, chain, income = await asyncio.gather(
            check_machine(config), check_chain(config, platform), _income(config, platform)
        )
        return [*machine, *chain, *income]
    finally:
        await platform.client.close()


async def check_machine(config: Config, *, is_thorough: bool = True) -> list[Finding]:
    """Check the services, the disk and the backup. If `is_thorough` is false, skip the web server's
    readiness check, because that check sends requests to the chain node."""
    async with httpx.AsyncClient(verify=tls_context(), timeout=10) as http:
        services = await asyncio.gather(
            *(
                _service(config, http, name, is_thorough or name != "web")
                for name in config.services
            )
        )
    folder = config.data if config.data.exists() else config.path.parent
    disk = good("disk", f"{shutil.disk_usage(folder).free / 10**9:,.1f} GB free")
    if failure := disk_failure(folder):
        disk = bad("disk", failure, _REMEDIES["disk"])
    return [*(finding for findings in services for finding in findings), disk, _backup(config)]


async def _service(config: Config, http: httpx.AsyncClient, name: str, asks: bool) -> list[Finding]:
    if (url := programs.urls_of(config).get(name)) is None:
        return [noted(name, f"is not watched: give it a port in [{name}]")]
    try:
        failures = (await http.get(f"{url}/{'readyz' if asks else 'livez'}")).json().get("failures")
        metrics = (await http.get(f"{url}/metrics")).text if name in gas.WEEKLY_GAS else ""
        samples = [
            sample
            for family in text_string_to_metric_families(metrics)
            for sample in family.samples
        ]
    except (httpx.HTTPError, ValueError):
        return [bad(name, f"does not answer at {url}", "`rackstream serve` starts it")]
    if not isinstance(failures, dict):
        failures = {"chain" if name == "web" else name: text for text in failures or ()}
    check = f"`rackstream {SERVICES[name].module} check`, and read var/logs/{name}.log"
    findings = [bad(name, text, _REMEDIES.get(key, check)) for key, text in failures.items()]
    days = next(
        (sample.value for sample in samples if sample.name.endswith("_balance_days")), math.inf
    )
    ready = f"ready, with gas for {days:,.1f} days" if math.isfinite(days) else "ready"
    findings = findings or [
        bad(name, ready, _REMEDIES["balance"]) if days < 1 else good(name, ready)
    ]
    for sample in samples:
        if sample.name == "rackstream_gateway_uncollected_usd6":
            lost = int(sum(other.value for other in samples if "_unpayable_" in other.name))
            text = f"{price(max(int(sample.value) - lost, 0))} are not collected yet"
            lost_text = f"; {price(lost)} are owed by keys that cannot pay" if lost else ""
            findings.append(good("sales", text + lost_text))
        elif sample.name == "rackstream_gateway_server_up":
            server, down = f"the server at {sample.labels['host']}", _REMEDIES["servers"]
            findings.append(
                good("models", f"{server} answers")
                if sample.value
                else bad("models", f"{server} is down", down)
            )
    return findings


def _backup(config: Config) -> Finding:
    if not (note := config.data / BACKUP_FILE).exists():
        return bad("backup", "there is none", "`rackstream backup`")
    at, path = note.read_text(encoding="utf-8").split(" ", 1)
    text = f"{path}, of {utc(int(at))}"
    if any(
        keystore.stat().st_mtime > note.stat().st_mtime for keystore in config.keys.glob("*.json")
    ):
        return bad("backup", f"{text}, lacks a newer key", "`rackstream backup`")
    if time.time() - int(at) > _BACKUP_DAYS * SECONDS_A_DAY:
        return bad("backup", f"{text}, is older than {_BACKUP_DAYS} days", "`rackstream backup`")
    return good("backup", text)


async def check_chain(config: Config, platform: Platform) -> list[Finding]:
    """Check the node, the reporters' URLs, the last report and the gas account."""
    client = platform.client
    try:
        head = await client.block()
        age = f"block {head.number} of {client.node.host} is {client.head_age_seconds:.0f} s old"
        findings = [good("node", age)]
        if config.platform_file or config.listed is None:
            findings += await _reporters(config, platform)
        if config.listed is not None:
            findings += await _reports(config, platform, head.time)
        return [*findings, await _gas_account(config, client)]
    except (RackstreamError, OSError) as error:
        return [bad("node", str(error), _REMEDIES["chain"])]


async def _reporters(config: Config, platform: Platform) -> list[Finding]:
    directory = config.directory(platform)
    await directory.refresh()
    known, count = len(directory.reporters), len(directory.members)
    text = f"{known} of the {count} in the set have published a URL"
    remedy = "each reporter needs a publicUrl" if count else "the founder schedules a set"
    is_enough = config.reporters or (count and known >= quorum(count))
    found = [good("reporters", text) if is_enough else bad("reporters", text, remedy)]
    steps = await reporter_set_steps(platform) if config.listed is None else []
    return [*found, *(noted("reporters", step) for step in steps)]


async def _reports(config: Config, platform: Platform, now: int) -> list[Finding]:
    epoch = Epoch(await platform.oracle.next_epoch(config.gpus.cluster_id))
    text = f"the hours before {utc(epoch_start(epoch))} are reported"
    report = good("report", text) if epoch else noted("report", "the cluster is not measured")
    if epoch and now > epoch_end(epoch) + _REPORT_SECONDS:
        module = "oracle" if "reporter" in config.services else "agent"
        report = bad("report", f"is late: only {text}", f"`rackstream {module} check`")
    meters = await platform.oracle.reading(config.gpus.cluster_id)
    available = percent(meters.available_gpu_seconds, meters.contracted_gpu_seconds)
    uptime = good("uptime", f"{available} of the GPU time was available since going live")
    return [report, uptime] if meters.contracted_gpu_seconds else [report]


async def _income(config: Config, platform: Platform) -> list[Finding]:
    """Compare the cluster's income with its GPU usage. A mismatch is a note, never a failure."""
    if config.listed is None:
        return []
    try:
        notices, cluster_id = NoticeReader(platform), config.gpus.cluster_id
        payers = await notices.payers.read(await newest_block(platform), cluster_id)
        check = await notices.income.check(payers, cluster_id)
    except (RackstreamError, OSError) as error:
        return [noted("income", f"is not checked: {error}")]
    text = describe_check(check)
    if check.is_warning:
        text += " Holders see this as a warning. `rackstream income import` passes income on."
    return [(good if check.result is Result.MATCHES else noted)("income", text)]


async def _gas_account(config: Config, client: ChainClient) -> Finding:
    if not (cap := config.weekly_cap_wei):
        return noted("gas", f"is not refilled: add [gas] with a weeklyCap to {config.path.name}")
    account = address_in(keystore_of(config.keys, "gas"))
    held, used = await client.balance_of(account), await gas.refilled_wei(config, client)
    text = f"{account} has {coins(held)} coins; {coins(used)} of {coins(cap)} refilled this week"
    if held < cap // gas.PORTIONS:
        return bad("gas", text, "send it coins, or `rackstream apply`")
    if used >= cap:
        return bad("gas", text, "raise weeklyCap, or replace a drained key: `rackstream key`")
    return good("gas", text)
