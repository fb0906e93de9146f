"""The steps of `rackstream apply` for a `[cluster]` with the section `owned`.

The machine measures for one cluster. If its GPUs move from a cluster that the owner issued
directly, it stays with that one until the new shares are issued.
"""

from dataclasses import replace

from rackstream.base.files.config import read_table
from rackstream.chain.views import ClusterStatus
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import UINT32_MAX, ClusterId
from rackstream.finance.offerings.owned import REGISTRAR, OwnedCluster, find
from rackstream.finance.offerings.owner_risks import find_direct_cluster, read_owner_risks
from rackstream.host.machine import own_platform, successors
from rackstream.host.machine.config import Config
from rackstream.host.machine.gpus import gpu_lists, repairs
from rackstream.host.machine.gpus.gpu_changes import ChangedList
from rackstream.host.machine.parties import REGISTRARS_FILE, WaitingForPlatform, write_for_registrar
from rackstream.kit.cli.run import Run
from rackstream.oracle.agent.outbox import read_cluster_id
from rackstream.own.clusters import gpu_manifests, spec_changes, template


async def advance(run: Run, config: Config, changed: ChangedList) -> tuple[ClusterId, list[str]]:
    """Take the owner's steps. Return the cluster's id, and what others or time must still do.
    Raises WaitingForPlatform until the machine can serve the cluster."""
    platform = run.platform
    cluster = config.owned
    assert cluster and cluster.owned  # noqa: PT018
    old_id = await find_direct_cluster(platform, cluster, run.address)
    if config.platform is None and not await find(platform, cluster, run.address):
        await own_platform.have_dollars(run, cluster.owned.token_sum_usd6)
    path = OwnedCluster(
        run=run,
        cluster=cluster,
        owner=run.address,
        file_name=REGISTRARS_FILE,
        reporters=await gpu_lists.reporter_urls(platform, config),
        moves_from=old_id,
    )
    steps = await path.advance()
    waiting = [step.text for step in steps]
    if any(step.party == REGISTRAR for step in steps):
        document = template.self_contained(read_table(config.path)["cluster"], cluster)
        file = write_for_registrar(run, config, document | {"issuer": run.address})
        waiting.insert(0, f"Send {file} to the platform’s registrar.")
    if path.offered is None:
        risks = await read_owner_risks(
            platform, cluster, run.address, reporters=path.reporters, moves_from=old_id
        )
        run.warn("\n".join([*cluster.describe(), *risks]))
    is_ready = path.offered is not None and path.offered.is_final
    if is_ready and old_id:
        is_ready = bool(await (await platform.share(path.cluster_id)).total_supply())
    if not is_ready:
        run.say("\n".join(waiting), waiting=waiting)
        raise WaitingForPlatform("the cluster is not live yet: run this again after those steps")
    cluster_id = path.cluster_id
    if cluster_id != config.gpus.cluster_id:
        config = _renumber(run, config, cluster_id)
        waiting.insert(
            0, f"If `rackstream serve` runs, restart it, to measure cluster {cluster_id}."
        )
    if old_id:
        waiting.insert(1, f"Then retire the old cluster: `rackstream cluster retire {old_id}`.")
    changed = changed.for_cluster(cluster_id)
    waiting += successors.unlisted_agent(config, changed.gpus)
    waiting += await repairs.hand_over(run, config, changed)
    return cluster_id, waiting + await _differences(run, config, cluster_id)


def _renumber(run: Run, config: Config, cluster_id: ClusterId) -> Config:
    gpus = GpuSet(cluster_id, config.gpus)
    if not run.mode.dry_run:
        gpu_manifests.write(config.manifest, gpus, gpu_manifests.read_models(config.manifest))
    return replace(config, listed=gpus)


async def _differences(run: Run, config: Config, cluster_id: ClusterId) -> list[str]:
    """Say what an edit of the file cannot change, now that the cluster has a trustee."""
    assert config.owned is not None
    status = (await run.platform.cluster(cluster_id)).status
    if status > ClusterStatus.LIVE:
        return [f"The cluster is {status.name.lower()}, so it sells nothing."]
    newest = await spec_changes.spec_at(run.platform, cluster_id, UINT32_MAX)
    fields = newest.keys() - spec_changes.fields_of(config.gpus).keys()
    keys = [spec_changes.key_of(name) for name in fields if newest[name] != config.owned.spec[name]]
    if not keys:
        return []
    return [
        f"{config.path.name} differs from the cluster in {', '.join(sorted(keys))}. Only the"
        f" trustee can change that: `rackstream cluster spec schedule {cluster_id} --set"
        " FIELD=VALUE`."
    ]


def set_aside_old_outbox(config: Config) -> None:
    """Let the agent start for the new cluster. The samples that it has not sent are kept."""
    outbox = config.data / "agent" / "outbox.sqlite"
    old_id = read_cluster_id(outbox) if config.owned else None
    if old_id not in (None, config.gpus.cluster_id):
        outbox.rename(outbox.with_stem(f"outbox-of-cluster-{old_id}"))
