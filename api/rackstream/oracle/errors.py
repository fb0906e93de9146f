"""Defines the errors that only a reporter raises."""

from __future__ import annotations

from rackstream.errors import Conflict, InvalidInput, NotFound, Unavailable


class Backdated(InvalidInput):
    code = "backdated"

    def __init__(self, field: str, at_ms: int, earliest_ms: int) -> None:
        super().__init__(
            f"{field} is {at_ms}, but the time before {earliest_ms} is already closed",
            value=at_ms,
            limit=earliest_ms,
        )


class NothingToState(NotFound):
    """This reporter has no final measurement for the first hour of a requested lease statement."""

    code = "nothing-to-state"

    def __init__(self, lease_id: int, epoch: int) -> None:
        super().__init__(
            f"lease {lease_id} is settled until epoch {epoch}, and this reporter has no final"
            " measurement of the next hour in the requested range",
            value=lease_id,
            limit=epoch,
        )


class SequenceReused(Conflict):
    code = "sequence-reused"

    def __init__(self, sequence: int, known_batch: str) -> None:
        super().__init__(
            f"sequence {sequence} is already used by batch {known_batch}",
            value=sequence,
            limit=known_batch,
        )


class GpuSetUnknown(Unavailable):
    code = "gpu-set-unknown"

    def __init__(self, cluster_id: int, root: str) -> None:
        super().__init__(
            f"the GPU manifest of cluster {cluster_id} with root {root} is not uploaded yet",
            value=root,
            limit=cluster_id,
        )
        self.cluster_id = cluster_id
        self.root = root
