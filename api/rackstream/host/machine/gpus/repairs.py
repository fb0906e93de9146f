"""Registers a machine's list of GPUs so that a repair never waits for another change.

A repair replaces or removes GPUs or keys, and needs an hour's notice. More GPUs or higher costs
need seven days, and fewer GPUs in an offered cluster need a vote. Only one change can be pending.
So the repair is registered first and alone, and a later `apply` registers the rest.
"""

from dataclasses import replace
from pathlib import Path

from rackstream.base.files.presence import exists
from rackstream.chain import roles
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.terms import ordinary_risk
from rackstream.domain.types import UINT32_MAX, Epoch
from rackstream.host.machine.config import Config
from rackstream.host.machine.gpus import gpu_lists
from rackstream.host.machine.gpus.gpu_changes import ChangedList
from rackstream.host.machine.gpus.old_issuer import find_old_issuer, send_as
from rackstream.kit.cli.run import Run
from rackstream.own.clusters import gpu_manifests, plans, spec_changes
from rackstream.own.clusters.gpu_differences import agents_of, describe_difference
from rackstream.own.clusters.reader.registry import find_vehicle


def repair_part(
    in_force: GpuSet, wanted: GpuSet, *, earlier: GpuSet, last_repair: GpuSet, may_shrink: bool
) -> GpuSet:
    """Return the list closest to `wanted` that has no more GPUs than `in_force`.

    A list does not say which new GPU replaces which old one. So those of the `last_repair` go
    first, then those that were not in the `earlier` file, then those of a machine that stays.
    """
    staying = [gpu for gpu in wanted if gpu.gpu_id in in_force]
    machines = agents_of(staying)

    def joining_rank(gpu: GpuRecord) -> tuple[bool, bool, bool, str]:
        gpu_id = gpu.gpu_id
        return gpu_id not in last_repair, gpu_id in earlier, gpu.agent not in machines, gpu.agent

    def leaving_rank(gpu: GpuRecord) -> tuple[bool, bool, bool, str]:
        gpu_id = gpu.gpu_id
        return gpu_id in last_repair, gpu_id not in earlier, gpu.agent not in machines, gpu.agent

    joining = sorted((gpu for gpu in wanted if gpu.gpu_id not in in_force), key=joining_rank)
    leaving = sorted((gpu for gpu in in_force if gpu.gpu_id not in wanted), key=leaving_rank)
    kept = [] if may_shrink else leaving[len(joining) :]
    return GpuSet(wanted.cluster_id, [*staying, *joining[: len(leaving)], *kept])


async def schedule(run: Run, config: Config, changed: ChangedList) -> list[str]:
    """Schedule the next change that the user's own cluster needs, and say what is left.

    The files are saved once the change is confirmed. If sending then fails, `apply` completes it.
    """
    platform = run.platform
    gpus = changed.gpus
    cluster_id = gpus.cluster_id
    now = epoch_at(await platform.now())
    before = await spec_changes.spec_at(platform, cluster_id, now)
    newest = await spec_changes.spec_at(platform, cluster_id, UINT32_MAX)
    list_fields = spec_changes.fields_of(gpus)
    wanted = {**before, **config.cluster.spec, **list_fields}
    in_force = None
    if before["gpuSetRoot"] != gpus.root:
        in_force = await gpu_lists.find_registered(platform, config, now)
    repair = None
    # GPUs of another model must not count under the old model's name.
    has_same_model = before["gpuModel"] == wanted["gpuModel"]
    is_slow = not spec_changes.is_light(before, wanted)
    if in_force and is_slow and has_same_model and wanted != newest:
        repair = await _find_repair(platform, config, in_force, gpus, may_shrink=True)
    # A scheduled value that the file does not ask for is somebody's decision too.
    drops_value = any(
        wanted[field] == before[field] != newest[field] for field in before.keys() - list_fields
    )
    is_new = (repair or gpus).root not in (before["gpuSetRoot"], newest["gpuSetRoot"])
    is_urgent = is_new and (repair is not None or not is_slow)
    if drops_value and not is_urgent and gpus == config.gpus:
        return [
            f"A change that {config.path.name} lacks is scheduled. Add it to the file, or cancel"
            f" it: `rackstream cluster spec cancel {cluster_id}`."
        ]
    change = await spec_changes.prepare(
        platform,
        cluster_id,
        {} if repair else wanted,
        gpus=repair or gpus,
        may_be_present=True,
        may_withdraw=is_urgent or not drops_value,
    )
    if in_force:
        lines = describe_difference(in_force, repair or gpus, changed.models)
        change = replace(change, gpu_lines=lines)
    plan = await plans.schedule_spec(platform, run.address, change)
    old_issuer = await find_old_issuer(platform, config) if plan.steps else None
    is_issuer = await platform.authority.has_role(roles.over(roles.ISSUER, cluster_id), run.address)
    if plan.steps and not (is_issuer or old_issuer):
        steps = await hand_over(run, config, changed)
        return steps or [f"Only the issuer can make the changes in {config.path.name}."]
    # The terms have just named the GPUs.
    summary = replace(change, gpu_lines=()) if plan.steps else change
    waiting = summary.describe() if change.fields else []
    if repair:
        rest = _then_the_rest(change.from_epoch)
        plan = replace(plan, terms=[*plan.terms, ordinary_risk(rest)])
        waiting.append(rest)

    def save() -> None:
        _save_repair(config, repair)
        changed.save(config)

    if old_issuer:
        await send_as(run, old_issuer, plan, save)
    else:
        await run.send(plan, first=save)
    return waiting


async def hand_over(run: Run, config: Config, changed: ChangedList) -> list[str]:
    """Save a hired operator's files, and say what the trustee or issuer must register."""
    platform = run.platform
    gpus = changed.gpus
    cluster_id = gpus.cluster_id
    is_offered = await find_vehicle(platform, cluster_id) is not None
    newest, from_epoch = await platform.registry.spec_at(cluster_id, UINT32_MAX)
    in_force = repair = None
    if newest.gpu_set_root != gpus.root:
        in_force = await gpu_lists.find_registered(platform, config, epoch_at(await platform.now()))
    if in_force and _is_known(in_force, config):
        part = await _find_repair(platform, config, in_force, gpus, may_shrink=not is_offered)
        repair = None if part == gpus else part
    if not run.mode.dry_run:
        _save_repair(config, repair)
        changed.save(config)
    if newest.gpu_set_root == gpus.root:
        return []
    if repair and newest.gpu_set_root == repair.root:
        return [_then_the_rest(Epoch(from_epoch))]
    party = "trustee" if is_offered else "issuer"
    if in_force == gpus:
        return [
            f"The scheduled change has other GPUs than {config.manifest.name}. The {party}"
            f" withdraws it: `rackstream cluster spec cancel {cluster_id}`."
        ]
    name = (repair_path(config) if repair else config.manifest).name
    command = f"rackstream cluster spec schedule {cluster_id} --gpus {name}"
    steps = [f"Send {name} to the {party}, who registers the GPUs: `{command}`."]
    if in_force:
        steps += describe_difference(in_force, repair or gpus, changed.models)
    if repair:
        steps.append(
            "That file has only the repair. Once it is in force, run this again for the rest."
        )
    elif in_force is None or (in_force and not _is_known(in_force, config)):
        steps.append(
            ordinary_risk(
                f"{name} would replace the GPUs that are registered, and may omit some of"
                " them. If you only want to add this machine, run `rackstream apply --add-gpus"
                " FILE` with that file on the first machine."
            )
        )
    return steps


def _is_known(in_force: GpuSet, config: Config) -> bool:
    """Whether the machine's list descends from the registered one, instead of being a new start."""
    shares_keys = bool(agents_of(in_force) & agents_of(config.gpus))
    return shares_keys or gpu_lists.find_here(config, in_force.root) is not None


async def _find_repair(
    platform: Platform, config: Config, in_force: GpuSet, wanted: GpuSet, *, may_shrink: bool
) -> GpuSet | None:
    """Return the list with only the repairs; None if there are none, or no GPU is measured yet."""
    if (await platform.cluster(wanted.cluster_id)).status < ClusterStatus.LIVE:
        return None
    earlier = last_repair = config.gpus
    is_repair = len(earlier) <= len(in_force) if may_shrink else len(earlier) == len(in_force)
    if not is_repair:
        path = repair_path(config)
        last_repair = gpu_manifests.read(path, wanted.cluster_id) if exists(path) else in_force
    repair = repair_part(
        in_force, wanted, earlier=earlier, last_repair=last_repair, may_shrink=may_shrink
    )
    return None if repair == in_force else repair


def _then_the_rest(from_epoch: Epoch) -> str:
    start = utc(epoch_start(from_epoch))
    return (
        f"The repair goes first. Run `rackstream apply` again after {start}: the notice period of"
        " the other changes starts then."
    )


def repair_path(config: Config) -> Path:
    """The file with only the repair. It exists while other changes are not scheduled yet."""
    return config.manifest.with_stem(f"{config.manifest.stem}-repair")


def _save_repair(config: Config, repair: GpuSet | None) -> None:
    if repair is None:
        repair_path(config).unlink(missing_ok=True)
    else:
        gpu_lists.keep(config, repair)
        gpu_manifests.write(repair_path(config), repair)
