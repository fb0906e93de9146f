"""Changes of a cluster's specification."""

from dataclasses import replace
from pathlib import Path

import pytest
from ape import chain
from ape.api import AccountAPI

from rackstream.chain.contract_releases import load
from rackstream.domain.errors import Conflict, Duplicated, Incoherent, Malformed, NotFound
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import STILL_IN_SERVICE_MS, Address, ClusterId
from rackstream.own.clusters import plans, spec_changes
from tests.support.contracts.scenario import SHARE, Scenario, default_spec, travel_to_epoch
from tests.support.deployments.record import Record, roll_out
from tests.support.deployments.versions import installed

AGENT = Address("0x90F79bf6EB2c4f870365E785982E1f101E93b906")
DAY_EPOCHS = 24


def gpus_of(cluster_id: int, *uuids: str) -> GpuSet:
    records = (GpuRecord(uuid, AGENT, 0, STILL_IN_SERVICE_MS, 60_000) for uuid in uuids)
    return GpuSet(ClusterId(cluster_id), records)


def prepare(record, cluster_id, fields, *, start=0, gpus=None, replacements=()):
    arguments = (cluster_id, fields, start, gpus, replacements)
    return record.read(lambda platform: spec_changes.prepare(platform, *arguments))


@pytest.fixture(scope="module")
def cluster_id(recorded_scenario: Scenario, holder: AccountAPI) -> int:
    """Live, with the GPUs a and b."""
    next_id = int(recorded_scenario.system.registry.clusterCount()) + 1
    root = bytes(gpus_of(next_id, "a", "b").root)
    return recorded_scenario.live_cluster([holder], [SHARE], gpuSetRoot=root, gpuCount=2)[0]


def test_prepare__broken_gpu__is_replaced_after_a_full_hour(record, cluster_id, issuer):
    """GPU c replaces GPU a. Preparing it again, from either manifest, finds it scheduled."""
    before = gpus_of(cluster_id, "a", "b")

    change = prepare(record, cluster_id, fields={}, gpus=before, replacements=[("a", "c")])
    after = change.gpus
    record.send(issuer, plans.schedule_spec, change)

    now = epoch_at(int(chain.blocks.head.timestamp))
    assert change.from_epoch == now + 2
    assert after is not None
    assert {gpu.uuid: gpu.from_ms for gpu in after} == {
        "b": 0,
        "c": epoch_start(change.from_epoch) * 1_000,
    }
    spec, from_epoch = record.system().registry.scheduledSpec(cluster_id)
    _model, _region, gpu_set_root, _documents, gpu_count, *_ = spec
    assert bytes(gpu_set_root) == after.root
    assert gpu_count == 2
    assert from_epoch == change.from_epoch
    assert change.fields == ["gpuSetRoot"]
    # Again, before and after the manifest was written.
    for gpus in (before, after):
        again = prepare(record, cluster_id, fields={}, gpus=gpus, replacements=[("a", "c")])
        assert again.is_scheduled
        assert again.gpus == after


def test_prepare__higher_tariff__needs_seven_days_of_notice(record, cluster_id):
    fields = spec_changes.parse_changes(["tariffUsd6PerKwh=100000"])

    change = prepare(record, cluster_id, fields)

    now = epoch_at(int(chain.blocks.head.timestamp))
    assert change.from_epoch == now + 7 * DAY_EPOCHS + 1
    assert change.describe()[1:] == ["  tariff: $0.0929/kWh → $0.10/kWh"]


def test_prepare__in_the_first_second_of_an_hour__leaves_time_for_sending(record, cluster_id):
    epoch = epoch_at(int(chain.blocks.head.timestamp)) + 1
    chain.provider.make_request("evm_setNextBlockTimestamp", [epoch_start(epoch)])

    change = prepare(record, cluster_id, spec_changes.parse_changes(["gpuCount=1"]))

    assert change.from_epoch == epoch + 2


def test_prepare__later_start__is_the_next_full_hour(record, cluster_id):
    start = epoch_start(epoch_at(int(chain.blocks.head.timestamp)) + 50)
    fields = spec_changes.parse_changes(["gpuCount=1"])

    assert prepare(record, cluster_id, fields, start=start).from_epoch == epoch_at(start)
    later = prepare(record, cluster_id, fields, start=start + 1)
    assert later.from_epoch == epoch_at(start) + 1


def test_prepare__another_change_is_scheduled__is_refused_until_withdrawn(
    record, issuer, registrar
):
    system = record.system()
    system.registry.registerCluster(issuer, SHARE, default_spec(), sender=registrar)
    cluster_id = int(system.registry.clusterCount())
    with pytest.raises(NotFound, match="no scheduled specification change"):
        record.send(issuer, plans.cancel_spec, cluster_id)
    first = prepare(record, cluster_id, {"gpuCount": 7})
    record.send(issuer, plans.schedule_spec, first)

    with pytest.raises(Conflict, match="already has a specification change"):
        prepare(record, cluster_id, {"gpuCount": 6})

    record.send(issuer, plans.cancel_spec, cluster_id)
    assert record.read(lambda platform: spec_changes.scheduled(platform, cluster_id)) is None


@pytest.mark.parametrize(
    ("uuids", "pair", "error", "words"),
    [
        (("a", "x"), ("a", "c"), Incoherent, "is not the registered one"),
        (("a", "b"), ("x", "c"), NotFound, "GPU x is not in the manifest"),
        (("a", "b"), ("a", "b"), Duplicated, "GPU b occurs twice"),
    ],
)
def test_prepare__wrong_gpus__are_refused(record, cluster_id, uuids, pair, error, words):
    """The cluster is registered with the GPUs a and b. `pair` is (old GPU, new GPU)."""
    with pytest.raises(error, match=words):
        prepare(record, cluster_id, {}, gpus=gpus_of(cluster_id, *uuids), replacements=[pair])


def test_prepare__nothing_changes__is_refused(record, cluster_id):
    with pytest.raises(Incoherent, match="has this specification already"):
        prepare(record, cluster_id, {"gpuCount": 2})


@pytest.mark.parametrize("change", ["gpuCount", "gpus=3", "gpuCount=many"])
def test_parse_changes__malformed__is_refused(change):
    with pytest.raises(Malformed):
        spec_changes.parse_changes([change])


def test_cancel_spec__first_hours_specification__was_never_applied(
    record, recorded_scenario, holder
):
    """Only the original specification, that of epoch 0, was applied."""
    cluster_id, _ = _go_live_and_cancel_first_hours_spec(record, recorded_scenario, holder)

    assert _applied_spec_epochs(record, cluster_id) == [0]


def test_cancel_spec__first_hours_specification_applied_by_release_1__applies_the_remaining_one(
    recorded_scenario, role_holders, holder, tmp_path
):
    with installed(tmp_path / "releases", {"0.1.0": load("0.1.0")}):
        list(
            roll_out(recorded_scenario.deployer, role_holders, stablecoin=None, directory=tmp_path)
        )
    record = Record(tmp_path)

    cluster_id, epoch = _go_live_and_cancel_first_hours_spec(
        record, replace(recorded_scenario, system=record.system()), holder
    )

    assert _applied_spec_epochs(record, cluster_id) == [0, epoch]


def _go_live_and_cancel_first_hours_spec(
    record: Record, scenario: Scenario, holder: AccountAPI
) -> tuple[int, int]:
    """Go live an hour before a change, distribute, and withdraw it. Returns cluster and epoch."""
    system = record.system()
    issuer = scenario.issuer
    cluster_id = scenario.register_cluster()
    scenario.issue(scenario.open_funding(cluster_id), [holder], [SHARE])
    change = prepare(record, cluster_id, {"reserveShareBps": 500})
    record.send(issuer, plans.schedule_spec, change)
    travel_to_epoch(change.from_epoch - 1)
    system.registry.goLive(cluster_id, sender=issuer)
    system.waterfall.distribute(cluster_id, sender=holder)
    record.send(issuer, plans.cancel_spec, cluster_id)
    return cluster_id, change.from_epoch


def _applied_spec_epochs(record: Record, cluster_id: int) -> list[int]:
    """The first epochs of the specifications that the waterfall took over, the newest first."""
    events = record.read(
        lambda platform: platform.waterfall.events(
            ["SpecApplied"], from_block=0, first_indexed=[cluster_id.to_bytes(32)]
        )
    )
    return [event.fields["specEpoch"] for event in reversed(events)]


@pytest.fixture
def manifest(cluster_id, tmp_path):
    path = tmp_path / "gpus.json"
    path.write_text(gpus_of(cluster_id, "a", "b").to_manifest())
    return path


def uuids_in(manifest: Path) -> set[str]:
    return {gpu.uuid for gpu in GpuSet.from_manifest(manifest.read_text())}


def test_schedule__log_of_replacements__one_change_and_later_lines_wait(
    terminal, cluster_id, manifest, issuer, tmp_path
):
    """The cluster starts with the GPUs a and b."""
    log = tmp_path / "replaced.csv"
    log.write_text("old,new\na,c\nb,d\nc,e\n")
    line = f"cluster spec schedule {cluster_id} --gpus {manifest} --replacements {log}"
    assert "apply --replace-node" in terminal.run(line, issuer).stderr
    terminal.ok(line, issuer)
    assert uuids_in(manifest) == {"d", "e"}

    log.write_text(log.read_text() + "d,f\n")
    assert "repeat the command then" in terminal.refused(line, issuer)
    assert uuids_in(manifest) == {"d", "e"}


def test_schedule__first_list_after_a_change_of_operator__warns_if_it_keeps_the_old_keys(
    terminal, cluster_id, manifest, issuer, customer
):
    line = f"cluster spec schedule {cluster_id} --gpus {manifest} --replace b d"
    warning = f"keeps keys from before {customer} became the operator: {AGENT}"
    assert "keeps keys" not in terminal.run(f"{line} --dry-run", issuer).stderr

    terminal.ok(f"cluster appoint {cluster_id} --power operator --who {customer}", issuer)
    assert warning in terminal.run(line.replace("b d", "a c"), issuer).stderr

    # Later repairs draw no warning.
    chain.mine(deltatime=3 * 3_600)
    assert "keeps keys" not in terminal.run(line, issuer).stderr


def test_schedule__replacement__changes_chain_and_manifest_once(
    terminal, cluster_id, manifest, issuer
):
    """The cluster starts with the GPUs a and b."""
    line = f"cluster spec schedule {cluster_id} --gpus {manifest} --replace a c"
    assert "would change" in terminal.run(f"{line} --dry-run", issuer).stderr
    assert terminal.json(f"cluster spec view {cluster_id}")["fromEpoch"] is None
    assert uuids_in(manifest) == {"a", "b"}

    epoch = terminal.json(line, issuer)["fromEpoch"]

    assert uuids_in(manifest) == {"b", "c"}

    # Repeating the command sends nothing. The change stays scheduled until it is cancelled.
    assert terminal.json(line, issuer)["steps"] == []
    view = terminal.json(f"cluster spec view {cluster_id}")
    assert view["fromEpoch"] == epoch
    assert view["changes"][0]["field"] == "gpuSetRoot"
    assert "manifest from before" in terminal.ok(f"cluster spec cancel {cluster_id}", issuer)
    assert "no change is scheduled" in terminal.ok(f"cluster spec view {cluster_id}")


def test_schedule__signed_elsewhere__writes_the_manifest_in_the_second_run(
    terminal, cluster_id, manifest, issuer
):
    line = f"cluster spec schedule {cluster_id} --gpus {manifest} --replace a c --from {issuer}"
    first = terminal.json(line)
    assert uuids_in(manifest) == {"a", "b"}
    assert len(first["later"]) == 1
    issuer.transfer(first["steps"][0]["to"], 0, data=first["steps"][0]["data"])

    terminal.ok(line)

    assert uuids_in(manifest) == {"b", "c"}


def test_apply__changed_specification__counts_from_its_epoch(
    record, terminal, cluster_id, issuer, keeper
):
    change = prepare(record, cluster_id, {"contractedRateUsd6PerGpuHour": 100_000})
    record.send(issuer, plans.schedule_spec, change)
    travel_to_epoch(change.from_epoch + 1 + DAY_EPOCHS)

    applied = terminal.json(f"cluster spec apply {cluster_id}", keeper)

    assert applied["specEpoch"] == change.from_epoch
    assert terminal.run(f"cluster spec apply {cluster_id}", keeper).exit_code == 1
