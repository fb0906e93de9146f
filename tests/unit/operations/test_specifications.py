"""specifications.py: changes of a cluster's specification."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from ape import chain
from ape.api import AccountAPI

from rackstream.chain.contract_releases import load
from rackstream.deployment.record import Record
from rackstream.deployment.rollout import roll_out
from rackstream.deployment.system import RoleHolders, System
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.errors import DeploymentError, Duplicated, Incoherent, Malformed, NotFound
from rackstream.operations.events import newest_first
from rackstream.operations.lifecycle import specifications
from rackstream.types import STILL_IN_SERVICE_MS, Address, ClusterId
from tests.support.revenue import Books
from tests.support.scenario import SHARE, Scenario, default_spec, travel_to_epoch
from tests.support.versions import installed

AGENT = Address("0x90F79bf6EB2c4f870365E785982E1f101E93b906")
DAY_EPOCHS = 24


def gpus_of(cluster_id: int, *uuids: str) -> GpuSet:
    records = (GpuRecord(uuid, AGENT, 0, STILL_IN_SERVICE_MS, 60_000) for uuid in uuids)
    return GpuSet(ClusterId(cluster_id), records)


@pytest.fixture(scope="module")
def cluster_id(scenario: Scenario, holder: AccountAPI) -> int:
    """Live, with the GPUs a and b."""
    next_id = int(scenario.system.registry.clusterCount()) + 1
    root = bytes(gpus_of(next_id, "a", "b").root)
    return scenario.live_cluster([holder], [SHARE], gpuSetRoot=root, gpuCount=2)[0]


def test_plan__broken_gpu__is_replaced_after_a_full_hour(
    system: System, cluster_id: int, issuer: AccountAPI
) -> None:
    before = gpus_of(cluster_id, "a", "b")
    arguments = (system, cluster_id, {}, 0, before, [("a", "c")])

    change, after = specifications.plan(*arguments)
    specifications.schedule(system, change, issuer)

    now = epoch_at(int(chain.blocks.head.timestamp))
    assert change.from_epoch == now + 2
    assert after is not None
    assert {gpu.uuid: gpu.from_ms for gpu in after} == {
        "b": 0,
        "c": epoch_start(change.from_epoch) * 1_000,
    }
    spec, from_epoch = system.registry.scheduledSpec(cluster_id)
    assert (bytes(spec[2]), spec[4]) == (after.root, 2)
    assert from_epoch == change.from_epoch
    assert len(list(change.describe())) == 1
    # Again, before and after the manifest was written.
    for gpus in (before, after):
        again, same = specifications.plan(*arguments[:4], gpus, [("a", "c")])
        assert again.is_scheduled
        assert same == after


def test_plan__dearer_energy__needs_seven_days(system: System, cluster_id: int) -> None:
    fields = specifications.parse_changes(["tariffUsd6PerKwh=100000"])

    change, _ = specifications.plan(system, cluster_id, fields)

    now = epoch_at(int(chain.blocks.head.timestamp))
    assert change.from_epoch == now + 7 * DAY_EPOCHS + 1
    assert list(change.describe()) == ["  tariffUsd6PerKwh: 92,900 → 100,000"]


def test_plan__later_start__is_the_next_full_hour(system: System, cluster_id: int) -> None:
    start = epoch_start(epoch_at(int(chain.blocks.head.timestamp)) + 50)
    fields = specifications.parse_changes(["gpuCount=1"])

    assert specifications.plan(system, cluster_id, fields, start)[0].from_epoch == epoch_at(start)
    later, _ = specifications.plan(system, cluster_id, fields, start + 1)
    assert later.from_epoch == epoch_at(start) + 1


def test_plan__another_change_is_scheduled__is_refused_until_withdrawn(
    record: Record, issuer: AccountAPI, registrar: AccountAPI
) -> None:
    system = record.system()
    system.registry.registerCluster(issuer, SHARE, default_spec(), sender=registrar)
    cluster_id = int(system.registry.clusterCount())
    with pytest.raises(NotFound, match="no change of cluster"):
        specifications.withdraw(record, cluster_id, issuer)
    first, _ = specifications.plan(system, cluster_id, {"gpuCount": 7})
    specifications.schedule(system, first, issuer)

    with pytest.raises(DeploymentError, match="another change"):
        specifications.plan(system, cluster_id, {"gpuCount": 6})

    specifications.withdraw(record, cluster_id, issuer)
    assert specifications.scheduled(system, cluster_id) is None


@pytest.mark.parametrize(
    ("uuids", "pair", "error", "words"),
    [
        (("a", "x"), ("a", "c"), Incoherent, "the registered GPUs have"),
        (("a", "b"), ("x", "c"), NotFound, "GPU x is not in the manifest"),
        (("a", "b"), ("a", "b"), Duplicated, "GPU b occurs twice"),
    ],
)
def test_plan__wrong_gpus__are_refused(
    system: System,
    cluster_id: int,
    uuids: tuple[str, ...],
    pair: tuple[str, str],
    error: type[Exception],
    words: str,
) -> None:
    with pytest.raises(error, match=words):
        specifications.plan(system, cluster_id, {}, 0, gpus_of(cluster_id, *uuids), [pair])


def test_plan__nothing_changes__is_refused(system: System, cluster_id: int) -> None:
    with pytest.raises(Incoherent, match="has this specification already"):
        specifications.plan(system, cluster_id, {"gpuCount": 2})


@pytest.mark.parametrize("change", ["gpuCount", "gpus=3", "gpuCount=many"])
def test_parse_changes__malformed__is_refused(change: str) -> None:
    with pytest.raises(Malformed):
        specifications.parse_changes([change])


def test_withdraw__first_hours_specification__was_never_applied(
    record: Record, books: Books, holder: AccountAPI
) -> None:
    cluster_id, _ = _withdraw_first_hours(record, books.scenario, holder)

    assert _applied(record, cluster_id) == [0]


def test_withdraw__first_hours_specification_applied_by_release_1__applies_the_remaining_one(
    scenario: Scenario, role_holders: RoleHolders, holder: AccountAPI, tmp_path: Path
) -> None:
    with installed(tmp_path / "releases", {"0.1.0": load("0.1.0")}):
        list(roll_out(scenario.deployer, role_holders, None, tmp_path))
    record = Record(tmp_path)

    cluster_id, epoch = _withdraw_first_hours(
        record, replace(scenario, system=record.system()), holder
    )

    assert _applied(record, cluster_id) == [0, epoch]


def _withdraw_first_hours(
    record: Record, scenario: Scenario, holder: AccountAPI
) -> tuple[int, int]:
    """Go live an hour before a change, distribute, and withdraw it. Returns cluster and epoch."""
    system, issuer = record.system(), scenario.issuer
    cluster_id = scenario.register_cluster()
    scenario.issue(scenario.open_funding(cluster_id), [holder], [SHARE])
    change, _ = specifications.plan(system, cluster_id, {"reserveShareBps": 500})
    specifications.schedule(system, change, issuer)
    travel_to_epoch(change.from_epoch - 1)
    system.registry.goLive(cluster_id, sender=issuer)
    system.waterfall.distribute(cluster_id, sender=holder)
    specifications.withdraw(record, cluster_id, issuer)
    return cluster_id, change.from_epoch


def _applied(record: Record, cluster_id: int) -> list[int]:
    """The first epochs of the specifications that the waterfall took over, the newest first."""
    events = newest_first(
        "Waterfall",
        str(record.system().waterfall.address),
        ["SpecApplied"],
        from_block=0,
        first_indexed=cluster_id,
    )
    return [int(event.fields["specEpoch"]) for event in events]
