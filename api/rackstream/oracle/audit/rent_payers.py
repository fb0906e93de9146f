"""Finds who paid a cluster's rent. The waterfall's events only name the Leases contract.

Rent is paid when the lease is settled, for the hours that the settlement names. An end fee pays for
no hours, so it is a one-off. Both are attributed to the original lessee, even if the lease was
later passed to another account.
"""

from collections.abc import Sequence

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Contract, DecodedEvent
from rackstream.chain.deployments import ContractRecord
from rackstream.chain.event_reader import EventReader
from rackstream.domain.revenue.revenue_audit import Payment
from rackstream.domain.signing.eip712 import word
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import Address, ClusterId


class RentPayersReader(EventReader):
    """Finds out who paid a cluster's rent. Use one instance per query."""

    def __init__(self, client: ChainClient, leases: ContractRecord, cluster_id: ClusterId) -> None:
        super().__init__(client)
        self._leases = Contract(client, leases.address, "Leases")
        self._start = leases.block
        self._indexed = (None, word(cluster_id))

    async def earnings(self, since: int, to: int) -> list[DecodedEvent]:
        """Return the lease events in these blocks that paid the cluster, oldest first."""
        start = max(since, self._start)
        events = await self._events(self._leases, ("Settled", "Ended"), start, to, *self._indexed)
        return [event for event in events if _earned_usd6(event)]

    async def payments(self, earnings: Sequence[DecodedEvent]) -> list[Payment]:
        """Convert lease events to payments by the accounts that rented the leases."""
        lessees = await self._lessees(earnings) if earnings else {}
        return [
            Payment(
                epoch_at(await self._time_of(event)),
                lessees.get(event.fields["leaseId"]),
                _earned_usd6(event),
                is_one_off=event.name == "Ended",
                lease_hours=_hours(event),
            )
            for event in earnings
        ]

    async def _lessees(self, earnings: Sequence[DecodedEvent]) -> dict[int, Address]:
        """Map lease ids to original lessees. Scans events back to the oldest lease in
        `earnings`."""
        oldest = min(event.fields["leaseId"] for event in earnings)
        lessees = {}
        async for rented in self._events_newest_first(
            self._leases, ("Rented",), self._start, earnings[-1].log.block_number, *self._indexed
        ):
            lessees[rented.fields["leaseId"]] = rented.fields["lessee"]
            if oldest in lessees:
                break
        return lessees


def _earned_usd6(event: DecodedEvent) -> int:
    return int(event.fields["earnedUsd6" if event.name == "Settled" else "feeUsd6"])


def _hours(event: DecodedEvent) -> range | None:
    fields = event.fields
    return range(fields["fromEpoch"], fields["untilEpoch"]) if event.name == "Settled" else None
