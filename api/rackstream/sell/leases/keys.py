"""Plans the SSH keys of a stay. The contract has one key for each lease."""

from collections.abc import Iterator, Sequence

from rackstream.chain.leases.book import LeaseBook, read_book
from rackstream.chain.leases.contract import Leases
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.domain.leases.calendar import GpuCalendar, stay_from
from rackstream.domain.leases.gpu_lease import RENEWS, GpuLease
from rackstream.domain.leases.ssh_key import SshKey
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import Address, Epoch
from rackstream.sell.leases.messages import hour_text


async def plan_key(platform: Platform, sender: Address, lease_id: int, key: SshKey | None) -> Plan:
    """Plan to publish the SSH key of a lease and of the rest of its stay. None revokes it.

    One step changes all later leases that share a key, as `LeaseBook` reads keys.
    """
    book = await read_book(platform)
    epoch = epoch_at(await platform.now())
    lease = book.lease(lease_id)
    calendar = GpuCalendar(book.leases_in(lease.cluster_id))
    stay = stay_from(lease, calendar.renewals)
    # Without any remaining lease, the contract gives the reason.
    remaining = [part for part in stay if part.until_epoch > epoch] or [lease]
    changed = [part for part in remaining if not _publishes(part, key)]
    steps = []
    reached: set[int] = set()
    for part in changed or remaining[:1]:
        if part.lease_id not in reached:
            lease_ids = [part.lease_id, *(later.lease_id for later in calendar.sharing_key(part))]
            steps.append(_key_step(platform, lease_ids, key))
            reached.update(lease_ids)
    terms = list(_warn_of_earlier_keys(calendar, lease, key, epoch))
    terms += [
        grave_risk(f"lease {part.lease_id} has a different key, and loses it too.")
        for part in changed
        if part.valid_key not in (None, key, lease.valid_key)
    ]
    return Plan.of(*steps, terms=terms)


async def plan_first_key(platform: Platform, sender: Address, lease_id: int, key: SshKey) -> Plan:
    """Plan to publish the key of a lease that was just rented. Other leases keep theirs."""
    return Plan.of(_key_step(platform, [lease_id], key))


async def plan_kept_key(platform: Platform, sender: Address, lease_id: int, renews: int) -> Plan:
    """Plan to publish the key that the lease `renews` has now for the lease that extends it.

    If the holder has other leases that end in the same hour, the key's comment names the extended
    one, so that the right files are kept.
    """
    book = await read_book(platform)
    old = book.lease(renews)
    # Nobody but its holder may be given another lease's key.
    key = old.valid_key if old.holder == sender else None
    comment = RENEWS + str(renews).encode() if key and ending_together(book, old) else b""
    return Plan.of(_key_step(platform, [lease_id], key, comment))


def ending_together(book: LeaseBook, lease: GpuLease) -> list[GpuLease]:
    """List the holder's other leases in the cluster that end in the same hour."""
    return [
        other
        for other in book.leases_in(lease.cluster_id)
        if other is not lease and other.hours
        if (other.holder, other.until_epoch) == (lease.holder, lease.until_epoch)
    ]


def _publishes(lease: GpuLease, key: SshKey | None) -> bool:
    return lease.valid_key == key if key else not lease.ssh_key


def _key_step(
    platform: Platform, lease_ids: Sequence[int], key: SshKey | None, comment: bytes = b""
) -> Step:
    """Set the key of the first lease. The others are named, because they follow it."""
    action = "Revoke the SSH key" if key is None else f"Publish the SSH key {key.fingerprint}"
    line = b"" if key is None else key.line.encode() + comment
    leases = f"lease{'s' if lease_ids[1:] else ''} {', '.join(map(str, lease_ids))}"
    return platform.get(Leases).step("setKey", lease_ids[0], line, text=f"{action} of {leases}.")


def _warn_of_earlier_keys(
    calendar: GpuCalendar, lease: GpuLease, key: SshKey | None, epoch: Epoch
) -> Iterator[Risk]:
    """Warn if the replaced key still works in an earlier lease of the stay."""
    old_key = lease.valid_key
    earlier = [part for part in calendar.before(lease) if part.until_epoch > epoch]
    kept = [part for part in earlier if old_key not in (None, key) and part.valid_key == old_key]
    if kept:
        yield grave_risk(
            f"the old key still works until {hour_text(kept[-1].until_epoch)}. To change it for the"
            f" whole stay, set the key of lease {kept[0].lease_id}."
        )
