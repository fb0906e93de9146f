"""Compares the leases with what only the machine knows: its GPUs, model servers and `access`."""

from collections.abc import AsyncIterator, Collection, Iterator, Sequence
from dataclasses import replace
from typing import Final

from rackstream.access import health
from rackstream.chain.leases.book import LeaseBook, LeaseReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import RackstreamError
from rackstream.domain.formatting import abridged, counted, price, utc
from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.gpu_choice import choose_gpus
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.redaction import host_of, redacted
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import ClusterId, Epoch
from rackstream.host.machine import programs
from rackstream.host.machine.config import Config
from rackstream.host.machine.gpus import gpu_lists
from rackstream.kit.cli.accounts import find_signer
from rackstream.kit.service.preflight.findings import Finding, bad, good, noted, unchecked
from rackstream.sell.leases.messages import hour_text

LEASES: Final = "leases"
ACCESS: Final = "access"


async def check_leases(
    config: Config, platform: Platform, reader: LeaseReader | None = None
) -> list[Finding]:
    """A finding is bad only if rent is being refunded, or a lessee who pays is locked out. A caller
    that checks repeatedly passes its own `reader`, which keeps the events."""
    if config.listed is None or not platform.deployment.find("Leases"):
        return []
    try:
        epoch = epoch_at(await platform.now())
        book = await (reader or LeaseReader(platform)).book()
        leases = await _open_leases(platform, book, config.gpus.cluster_id, epoch)
        found = await _check_gpus(config, platform, leases, epoch)
        return [*found, *_check_access(config, leases, epoch)]
    except (RackstreamError, OSError) as error:
        return [unchecked(LEASES, f"are not checked: {error}")]


async def _open_leases(
    platform: Platform, book: LeaseBook, cluster_id: ClusterId, epoch: Epoch
) -> list[GpuLease]:
    leases = [lease for lease in book.leases_in(cluster_id) if epoch < lease.until_epoch]
    is_retired = leases and (await platform.cluster(cluster_id)).status is ClusterStatus.RETIRED
    return [] if is_retired else leases


async def _check_gpus(
    config: Config, platform: Platform, leases: Sequence[GpuLease], epoch: Epoch
) -> list[Finding]:
    if config.is_node or not any(lease.gpu_ids for lease in leases):
        return []
    owner = find_signer(str(config.connection.account)).address
    if not await platform.authority.is_operator(owner, config.gpus.cluster_id):
        return []
    departures = [finding async for finding in _departures(config, platform, leases, epoch)]
    found = [*departures, *_sold_twice(config, leases)]
    return found or [good(LEASES, "all assigned GPUs are in the cluster")]


async def _departures(
    config: Config, platform: Platform, leases: Sequence[GpuLease], epoch: Epoch
) -> AsyncIterator[Finding]:
    """Find the leases whose GPUs are not in the next hour's list, or in a scheduled one."""
    next_hour = Epoch(epoch + 1)
    scheduled = await platform.registry.scheduled_spec(config.gpus.cluster_id)
    change = Epoch(max(scheduled[1], next_hour)) if scheduled else next_hour
    lists = {}
    for start in sorted({next_hour, change}):
        lists[start] = await gpu_lists.find_registered(platform, config, start)
    if None in lists.values():
        yield unchecked(LEASES, "are not checked, because no reporter has sent the list of GPUs")
        return
    urls = await gpu_lists.all_reporter_urls(platform, config)
    # A URL with a path or a password may be a secret.
    reporter = next((url for url in urls if redacted(url) == url), "URL")
    calendar = GpuCalendar(leases)
    for lease in leases:
        # The lease's remaining hours, and those of them that follow the change.
        for hours in filter(None, (lease.hours_after(epoch), lease.hours_after(change - 1))):
            gpus = lists[change if hours.start >= change else next_hour]
            if gpus is not None and any(gpu_id not in gpus for gpu_id in lease.gpu_ids):
                remedy = f"`rackstream lease assign {lease.lease_id} --reporter {reporter}`"
                if not choose_gpus(calendar, lease, gpus, hours=hours):
                    remedy = f"no other GPU is free, so add one. Then run {remedy}"
                yield _departure(lease, gpus, Epoch(hours.start), epoch=epoch, remedy=remedy)
                break


def _departure(
    lease: GpuLease, gpus: GpuSet, start: Epoch, *, epoch: Epoch, remedy: str
) -> Finding:
    count = sum(gpu_id not in gpus for gpu_id in lease.gpu_ids)
    text = (
        f"From {hour_text(start)} on, the cluster lacks {counted(count, 'GPU')} of lease"
        f" {lease.lease_id}. Each hour costs {price(count * lease.price_usd6_per_gpu_hour)} in"
        " refunds"
    )
    if start == epoch + 1:
        return replace(bad(LEASES, text, remedy), extent=count)
    # An assignment is checked against the list of the first hour that it serves.
    is_early = lease.hours_after(epoch).start < start
    when = f" after {utc(epoch_start(Epoch(start - 1)))}" if is_early else ""
    return noted(LEASES, f"{text}. Move the lease{when}: {remedy}")


def _sold_twice(config: Config, leases: Sequence[GpuLease]) -> Iterator[Finding]:
    """The gateway stops a server that names a leased GPU, and all if the whole cluster is leased.
    It cannot know the GPUs of the other servers."""
    ids = {gpu_id for lease in leases for gpu_id in lease.gpu_ids}
    leased = sorted(gpu.uuid for gpu in config.gpus if gpu.gpu_id in ids)
    if "gateway" not in config.services or len(leased) in (0, len(config.gpus)):
        return
    for host in dict.fromkeys(host_of(sale.url) for sale in config.sales if not sale.gpus):
        yield noted(
            LEASES,
            f"The server at {host} keeps selling, and may use the leased"
            f" {', '.join(abridged(leased))}. List its GPUs as `gpus` under [[sell]] in"
            f" {config.path.name}, and run `rackstream apply`",
        )


def _check_access(config: Config, leases: Sequence[GpuLease], epoch: Epoch) -> Iterator[Finding]:
    own = programs.leasable_gpus(config)
    running = {
        lease.lease_id: gpus
        for lease in leases
        if (placed := lease.placement_in(epoch))
        and (gpus := [gpu for gpu in own if gpu_id_of(gpu) in placed.gpu_ids])
    }
    state = health.read(programs.access_folder(config))
    if state is None and ACCESS not in config.services:
        if running:
            yield noted(
                ACCESS,
                f"is not run by `serve`, but {_named(running)} cannot be used without it. Unless it"
                f" runs elsewhere, add [access] with your hook to {config.path.name}, and restart"
                " `rackstream serve`",
            )
        return
    problems: list[tuple[str, str, Collection[int]]] = []
    if state is None:
        problems.append(("does not run", "start or restart `rackstream serve`", running))
    else:
        known = set(own if state.gpus is None else state.gpus)
        if stale := [key for key, gpus in running.items() if not known.issuperset(gpus)]:
            problems.append(("has an old list of GPUs", "restart `rackstream serve`", stale))
        if failures := state.failures:
            text = f"has a hook that fails ({min(failures.values())})"
            remedy = "correct the hook. Under `serve`, its output is in var/logs/access.log"
            problems.append((text, remedy, running.keys() & failures))
    for text, remedy, lease_ids in problems:
        if lease_ids:
            yield bad(ACCESS, f"{text}, so {_named(lease_ids)} cannot be used", remedy)
        else:
            yield noted(ACCESS, f"{text}; {remedy}")
    if not problems:
        yield good(ACCESS, f"runs, for {counted(len(running), 'lease')}")


def _named(lease_ids: Collection[int]) -> str:
    names = abridged([str(lease_id) for lease_id in sorted(lease_ids)])
    return f"lease {names[0]}" if len(names) == 1 else f"leases {', '.join(names)}"
