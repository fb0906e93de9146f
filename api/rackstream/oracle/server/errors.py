"""Defines the errors that only a reporter raises."""

from rackstream.domain.errors import Conflict, InvalidInput, NotFound, Unavailable
from rackstream.domain.formatting import utc


class Backdated(InvalidInput):
    code = "backdated"

    def __init__(self, field: str, at_ms: int, earliest_ms: int) -> None:
        super().__init__(
            f"{field} is {utc(at_ms // 1000)}, which is too old: the reporter no longer accepts"
            f" data from before {utc(earliest_ms // 1000)}",
            value=at_ms,
            limit=earliest_ms,
        )


class NothingToState(NotFound):
    """This reporter has no final measurement for the first hour of a requested lease statement."""

    code = "nothing-to-state"

    def __init__(self, lease_id: int, epoch: int) -> None:
        super().__init__(
            f"lease {lease_id} has nothing to settle: this reporter has no final measurement of"
            f" its first unsettled hour (epoch {epoch}), or that hour is outside the requested"
            f" range",
            value=lease_id,
            limit=epoch,
        )


class SequenceReused(Conflict):
    code = "sequence-reused"

    def __init__(self, sequence: int, known_batch: str) -> None:
        super().__init__(
            f"this agent already used sequence number {sequence} for batch {known_batch}: give"
            f" each batch a new number",
            value=sequence,
            limit=known_batch,
        )


class GpuSetUnknown(Unavailable):
    code = "gpu-set-unknown"

    def __init__(self, cluster_id: int, root: str) -> None:
        super().__init__(
            f"the GPU manifest of cluster {cluster_id} with root {root} is not uploaded to this"
            f" reporter yet",
            value=root,
            limit=cluster_id,
        )
        self.cluster_id = cluster_id
        self.root = root


class SamplesDeleted(NotFound):
    """The samples are older than this reporter's retention period."""
