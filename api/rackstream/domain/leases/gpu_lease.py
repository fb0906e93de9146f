"""Models a lease and its history. A range of hours includes `from_epoch`, but not `until_epoch`."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from rackstream.domain.errors import InvalidInput
from rackstream.domain.leases.ssh_key import SshKey, parse_ssh_key
from rackstream.domain.types import BPS, Address, ClusterId, Digest, Epoch, GpuId

RENEWS: Final = b" renews="
"""A published SSH key can end with this comment and a lease's id. See `GpuLease.renews`."""


class LeasePhase(StrEnum):
    UPCOMING = "upcoming"
    RUNNING = "running"
    OVER = "over"
    """The lease's time is up, but some of its hours are not settled yet."""
    SETTLED = "settled"


@dataclass(frozen=True, slots=True)
class Placement:
    """The GPUs that serve a lease from `from_epoch` on. `host` is unverified, but safe to print."""

    from_epoch: Epoch
    gpu_ids: frozenset[GpuId]
    host: str


@dataclass(frozen=True, slots=True)
class LeaseSettlement:
    """How the rent for a range of hours was divided between cluster and lessee.

    `is_stated` means that the reporters signed a statement of the downtime. Overdue hours can be
    settled without one.
    """

    holder: Address
    from_epoch: Epoch
    until_epoch: Epoch
    missing_gpu_seconds: int
    refund_usd6: int
    earned_usd6: int
    is_stated: bool
    tx_hash: bytes


@dataclass(frozen=True, slots=True)
class EarlyEnd:
    """The division of the rent for the remaining hours of a lease that was ended early."""

    refund_usd6: int
    fee_usd6: int
    tx_hash: bytes


@dataclass(frozen=True, slots=True)
class GpuLease:
    """The state of a lease at one block.

    Attributes:
        lessee: The account that first rented the GPUs. `holder` owns the lease now.
        until_epoch: The end of the lease. Ending the lease early lowers it.
        ssh_key: The public key that the holder published. It may be invalid: see `valid_key`.
        was_key_set: Whether the holder has published or revoked a key that applies to this lease.
        renews: The lease that the holder has named as the one that this lease continues.
        placements, settlements: Oldest first.
    """

    lease_id: int
    cluster_id: ClusterId
    offer_id: Digest
    lessee: Address
    holder: Address
    gpus: int
    price_usd6_per_gpu_hour: int
    from_epoch: Epoch
    until_epoch: Epoch
    end_fee_bps: int
    paid_usd6: int
    rented_block: int
    ssh_key: bytes = b""
    placements: tuple[Placement, ...] = ()
    settlements: tuple[LeaseSettlement, ...] = ()
    early_end: EarlyEnd | None = None
    renews: int | None = None
    was_key_set: bool = False

    @property
    def hours(self) -> range:
        return range(self.from_epoch, self.until_epoch)

    def hours_before(self, epoch: int) -> range:
        return range(self.from_epoch, min(epoch, self.until_epoch))

    def hours_after(self, epoch: int) -> range:
        """Return the hours for which GPUs can still be assigned during `epoch`."""
        return range(max(epoch + 1, self.from_epoch), self.until_epoch)

    @property
    def gpu_ids(self) -> frozenset[GpuId]:
        """The GPUs of the newest assignment."""
        return self.placements[-1].gpu_ids if self.placements else frozenset()

    @property
    def valid_key(self) -> SshKey | None:
        try:
            return parse_ssh_key(self.ssh_key)
        except InvalidInput:
            return None

    @property
    def settled_until_epoch(self) -> Epoch:
        return self.settlements[-1].until_epoch if self.settlements else self.from_epoch

    @property
    def is_settled(self) -> bool:
        return self.settled_until_epoch >= self.until_epoch

    @property
    def held_usd6(self) -> int:
        """The rent of the hours that are not settled."""
        return self.rent_from_usd6(self.settled_until_epoch)

    @property
    def refunded_usd6(self) -> int:
        """The total refunded to the lease's holders, including refunds whose transfer failed."""
        at_end = self.early_end.refund_usd6 if self.early_end else 0
        return at_end + sum(part.refund_usd6 for part in self.settlements)

    @property
    def earned_usd6(self) -> int:
        """The cluster's earnings from the lease: the rent, plus any fee for ending it early."""
        at_end = self.early_end.fee_usd6 if self.early_end else 0
        return at_end + sum(part.earned_usd6 for part in self.settlements)

    def rent_from_usd6(self, epoch: int) -> int:
        """Return the rent for the lease's hours from `epoch` on."""
        hours = max(self.until_epoch - max(epoch, self.from_epoch), 0)
        return self.gpus * self.price_usd6_per_gpu_hour * hours

    def unsettled_before_usd6(self, epoch: int) -> int:
        """Return the rent of the unsettled hours before `epoch`."""
        return self.held_usd6 - self.rent_from_usd6(epoch)

    def end_refund_down_usd6(self, epoch: int) -> int:
        """Return the refund, after the fee, for giving up hours from `epoch` on."""
        return self.rent_from_usd6(epoch) * (BPS - self.end_fee_bps) // BPS

    def covers(self, epoch: Epoch) -> bool:
        return self.from_epoch <= epoch < self.until_epoch

    def phase_in(self, epoch: Epoch) -> LeasePhase:
        if self.is_settled:
            return LeasePhase.SETTLED
        if epoch < self.from_epoch:
            return LeasePhase.UPCOMING
        return LeasePhase.RUNNING if self.covers(epoch) else LeasePhase.OVER

    def placement_in(self, epoch: Epoch) -> Placement | None:
        """Return the GPUs and host that serve the lease in `epoch`, or None."""
        if not self.covers(epoch):
            return None
        return next(
            (placed for placed in reversed(self.placements) if placed.from_epoch <= epoch), None
        )
