"""ClusterRegistry.specEpochAt and specAt: the history of a specification, as long as it may be."""

import random
from bisect import bisect_right

import pytest
from ape import chain

from tests.support.contracts.registry import spec_of
from tests.support.contracts.scenario import EPOCH_SECONDS, current_epoch, default_spec


@pytest.mark.parametrize("changes", [0, 1, 2, 3, 4, 13])
def test_spec_epoch_at__some_changes__agrees_with_a_sorted_list(
    registry, issuer, scenario, changes
):
    """Every epoch from before the first change to after the last, against Python's bisect."""
    rng = random.Random(changes)
    cluster_id = scenario.register_cluster()
    change_epochs = [0]
    specs = [default_spec()]
    for number in range(changes):
        change_epoch = current_epoch() + rng.randint(1, 4)
        spec = default_spec(gpuCount=100 + number)
        registry.scheduleSpec(cluster_id, change_epoch, spec, sender=issuer)
        specs.append(spec)
        change_epochs.append(change_epoch)
        chain.pending_timestamp = change_epoch * EPOCH_SECONDS + rng.randrange(EPOCH_SECONDS)
        chain.mine()

    first = change_epochs[1] - 3 if changes else 0
    for epoch in [0, 1, *range(first, change_epochs[-1] + 4), 2**32, 2**256 - 1]:
        position = bisect_right(change_epochs, epoch) - 1
        assert registry.specEpochAt(cluster_id, epoch) == change_epochs[position]
    for change_epoch, expected in zip(change_epochs, specs, strict=True):
        spec, from_epoch = registry.specAt(cluster_id, change_epoch)
        assert spec_of(spec) == expected
        assert from_epoch == change_epoch
