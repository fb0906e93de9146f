"""Checks the node, the reporters, the cluster's reports and income, and the gas account."""

import asyncio
import math
from typing import Final

from rackstream.base.clock import SystemClock
from rackstream.base.files.presence import exists
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import RackstreamError
from rackstream.domain.formatting import coins, percent, utc
from rackstream.domain.redaction import host_of, redacted
from rackstream.domain.revenue.income_check import Result
from rackstream.domain.revenue.track_record import is_down
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import quorum
from rackstream.domain.types import UINT32_MAX, Epoch
from rackstream.host.machine import gas
from rackstream.host.machine.checks.keys import check_replaced_keys, has_replaced_keys
from rackstream.host.machine.checks.machine import REMEDIES, diagnosis
from rackstream.host.machine.config import Config
from rackstream.host.machine.gpus import repairs
from rackstream.host.machine.keystores import keystore_of
from rackstream.host.machine.parties import reporter_set_steps
from rackstream.invest.notices.reader import NoticeReader
from rackstream.kit.cli.accounts import address_in
from rackstream.kit.service.preflight.findings import Finding, bad, good, noted, unchecked
from rackstream.kit.service.preflight.public_url import failure_at
from rackstream.own.income.check import describe_check
from rackstream.own.income.reader import newest_block
from rackstream.own.income.status import describe_status

_GOOD_PERCENT: Final = 95
_MAX_CLOCK_LAG_SECONDS: Final = 60
_REPORT_SECONDS: Final = 900
"""A report counts as late this long after its hour ends. The alert RackstreamReportLate uses the
same limit."""


async def check_chain(config: Config, platform: Platform) -> list[Finding]:
    """Check the node, the reporters' URLs, the last report and the gas account."""
    client = platform.client
    checks = {}
    if config.platform_file or config.listed is None:
        checks["reporters"] = _reporters
    if config.listed is not None:
        checks |= {"report": _report, "uptime": _uptime}
        if has_replaced_keys(config):
            checks["keys"] = check_replaced_keys
        if exists(repairs.repair_path(config)):
            checks["changes"] = _postponed
    checks["gas"] = _gas_account
    findings = []
    try:
        head = await client.block()
        seconds = client.head_age_seconds
        age = "the newest" if math.isnan(seconds) else f"{seconds:.0f} s old"
        findings += _clock(client, head)
        for subject in list(checks):
            findings += await checks[subject](config, platform)
            del checks[subject]
    except (RackstreamError, OSError) as error:
        skipped = [unchecked(subject, "is not checked without the node") for subject in checks]
        return [bad("node", str(error), REMEDIES["chain"]), *findings, *skipped]
    return [good("node", f"block {head.number} of {client.node.host} is {age}"), *findings]


def _clock(client: ChainClient, head: Block) -> list[Finding]:
    """A block from the future reveals a slow clock. A fast one looks like a node that is stuck."""
    behind = head.time - SystemClock().now()
    if not client.is_public or behind <= _MAX_CLOCK_LAG_SECONDS:
        return []
    text = f"is {behind:,} s behind the newest block, so samples and reports can be rejected"
    return [bad("clock", text, "set this machine's clock (NTP)")]


async def _postponed(config: Config, platform: Platform) -> list[Finding]:
    """Remind the operator of the changes that have made way for a repair."""
    _, from_epoch = await platform.registry.spec_at(config.gpus.cluster_id, UINT32_MAX)
    start = epoch_start(Epoch(from_epoch))
    if await platform.now() < start:
        return [noted("changes", f"wait for a repair: run `rackstream apply` after {utc(start)}")]
    return [
        bad("changes", "have made way for a repair, and are not scheduled", "`rackstream apply`")
    ]


async def _reporters(config: Config, platform: Platform) -> list[Finding]:
    directory = config.directory(platform)
    await directory.refresh()
    published = directory.reporters
    count = len(directory.members)
    # Each URL has a mark: a text that its answer must contain.
    if config.reporters:
        # The accounts behind the file's URLs are not known, so any reporter is accepted.
        marks = dict.fromkeys((url.rstrip("/") for url in config.reporters), '"reporter"')
    else:
        marks = {url: signer for signer, url in published.items()}
    async with AsyncLimitedClient(timeout=10) as http:
        failures = await asyncio.gather(
            *(failure_at(http, url, "reporter", mark) for url, mark in marks.items())
        )
    answering = failures.count(None)
    needed = 1 if config.reporters or not count else quorum(count)
    text = f"{len(published)} of the {count} in the set have published a URL; {answering} answer"
    if answering >= needed:
        found = [good("reporters", text)]
    elif count:
        found = [bad("reporters", text, "each reporter needs a publicUrl that answers")]
    else:
        found = [bad("reporters", text, "the founder schedules a set")]
    found += [noted("reporters", redacted(failure)) for failure in failures if failure]
    if config.listed is None:
        found += [noted("reporters", step) for step in await reporter_set_steps(platform)]
    if directory.failure:
        remedy = "tell the founder. Until then, changes of reporters' URLs do not reach you"
        found.append(bad("platform", directory.failure, remedy))
    elif directory.url:
        found.append(good("platform", f"{host_of(directory.url)} answers"))
    return found


async def _report(config: Config, platform: Platform) -> list[Finding]:
    epoch = Epoch(await platform.oracle.next_epoch(config.gpus.cluster_id))
    if not epoch:
        return [noted("report", "the cluster is not measured")]
    text = f"the hours before {utc(epoch_start(epoch))} are reported"
    if (await platform.client.block()).time <= epoch_end(epoch) + _REPORT_SECONDS:
        return [good("report", text)]
    module = "oracle" if "reporter" in config.services else "agent"
    return [bad("report", f"is late: only {text}", f"`rackstream {module} check`")]


async def _uptime(config: Config, platform: Platform) -> list[Finding]:
    """Check the GPUs' uptime. Only the last hour can fail, since earlier ones cannot be mended."""
    hour = await _last_hour(platform, config.gpus.cluster_id)
    if hour is None:
        return []
    meters = await platform.oracle.reading(config.gpus.cluster_id)
    periods = {
        "since going live": (meters.available_gpu_seconds, meters.contracted_gpu_seconds),
        "in the last reported hour": (hour.available_gpu_seconds, hour.contracted_gpu_seconds),
    }
    text = "; ".join(
        f"{percent(available, contracted)} of the GPU time was available {period}"
        for period, (available, contracted) in periods.items()
        if contracted
    )
    if not hour.contracted_gpu_seconds:
        return [unchecked("uptime", "the last reported hour has no measured GPUs")]
    text += f", and {percent(hour.busy_gpu_seconds, hour.contracted_gpu_seconds)} was busy"
    if is_down(hour):
        remedy = f"{diagnosis(config, 'agent')}. The next good hour clears this"
        return [bad("uptime", text, remedy)]
    is_good = all(100 * part >= _GOOD_PERCENT * whole for part, whole in periods.values())
    if is_good:
        return [good("uptime", text)]
    return [noted("uptime", text)]


async def _last_hour(platform: Platform, cluster_id: int) -> ClusterFigures | None:
    """Read the newest reported hour, final or not. None unless the cluster is being measured."""
    oracle = platform.oracle
    first, _ = await platform.registry.epoch_range(cluster_id)
    epoch = await oracle.next_epoch(cluster_id) - 1
    if epoch < first:
        return None
    word, final_at, _ = await oracle.read("postedFigures", cluster_id, epoch)
    if final_at:
        return ClusterFigures.unpack(word)
    start = platform.block_of("MetricsOracle")
    events = oracle.newest_first(["FiguresFinal"], from_block=start, first_indexed=cluster_id)
    event = await anext(events, None)
    return ClusterFigures.unpack(event.fields["figures"]) if event else None


async def check_income(config: Config, platform: Platform) -> list[Finding]:
    """Compare the cluster's income with its GPU usage. A mismatch is a note, never a failure."""
    if config.listed is None:
        return []
    try:
        notices = NoticeReader(platform)
        cluster_id = config.gpus.cluster_id
        payers = await notices.payers.read(await newest_block(platform), cluster_id)
        check = await notices.income.check(payers, cluster_id)
        status = await notices.income.status(payers, cluster_id)
    except (RackstreamError, OSError) as error:
        return [unchecked("income", f"is not checked: {error}")]
    text = f"{describe_status(status)} {describe_check(check)}"
    if status.is_warning:
        text += " Holders see this as a warning. `rackstream income import` passes income on."
    if status.is_rough:
        text += " State each payment’s first and last day to make the estimates exact."
    if check.result is Result.MATCHES and not (status.is_warning or status.is_rough):
        return [good("income", text)]
    return [noted("income", text)]


async def _gas_account(config: Config, platform: Platform) -> list[Finding]:
    client = platform.client
    if not (cap := config.weekly_cap_wei):
        return [noted("gas", f"is not refilled: add [gas] with a weeklyCap to {config.path.name}")]
    account = address_in(keystore_of(config.keys, "gas"))
    held = await client.balance_of(account)
    used = await gas.refilled_wei(config, client)
    text = f"{account} has {coins(held)} ETH; {coins(used)} of {coins(cap)} refilled this week"
    if held < cap // gas.PORTIONS:
        return [bad("gas", text, "send it ETH, or `rackstream apply`")]
    if used >= cap:
        return [bad("gas", text, "raise weeklyCap, or replace a drained key: `rackstream key`")]
    return [good("gas", text)]
