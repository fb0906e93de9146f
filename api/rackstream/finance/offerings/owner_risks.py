"""What the owner of running GPUs must know before it offers them in a token issue."""

from collections.abc import AsyncIterator, Sequence
from typing import Final

from rackstream.chain.contracts.prepayments import read_prepaid
from rackstream.chain.leases.book import read_book
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus
from rackstream.domain.attestation.shared_gpus import identity_of
from rackstream.domain.formatting import counted, price, share_count
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.terms import Risk, grave_risk, ordinary_risk
from rackstream.domain.types import Address, ClusterId
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.gpu_manifests import download_from_any

NO_VOTE: Final = ordinary_risk(
    "your wallet cannot vote, because it is the sponsor and the operator. Selling the GPUs or"
    " refinancing a loan needs a vote in which 20 % of all shares take part. While you hold over"
    " 80 %, neither is possible."
)

NO_PROSPECTUS: Final = ordinary_risk(
    "No document says how a buyer gets the GPUs after an auction, and no contract can hand them"
    " over. So a sale may bring little or nothing.",
    heading="No prospectus",
)


async def read_owner_risks(
    platform: Platform,
    cluster: ClusterFile,
    owner: Address,
    *,
    reporters: Sequence[str] = (),
    moves_from: ClusterId | None = None,
) -> list[Risk]:
    """Name what stays behind in each of the owner's clusters that has some of these GPUs.

    `moves_from` is taken for such a cluster if no reporter has its manifest.
    """
    risks = []
    for old_id in map(ClusterId, range(1, await platform.registry.cluster_count() + 1)):
        if not await _is_own_and_running(platform, old_id, owner):
            continue
        has_gpus = await _has_any_gpu(platform, old_id, cluster, reporters)
        if has_gpus or (has_gpus is None and old_id == moves_from):
            risks += [
                grave_risk(text, heading="Left behind by the move", cluster_id=old_id)
                async for text in _left_behind(platform, old_id, owner)
            ]
    if cluster.owned and not any(cluster.owned.draft.sale.prospectus):
        risks.append(NO_PROSPECTUS)
    return [*risks, NO_VOTE]


async def _has_any_gpu(
    platform: Platform, old_id: ClusterId, cluster: ClusterFile, reporters: Sequence[str]
) -> bool | None:
    """Whether a cluster has one of the file's GPUs in service. None if that cannot be found out."""
    now = await platform.now()
    spec, _ = await platform.registry.spec_at(old_id, epoch_at(now))
    if spec.gpu_set_root == cluster.typed_spec.gpu_set_root:
        return True
    urls = reporters or await platform.reporters.find_urls()
    listed = download_from_any(urls, old_id, epoch_at(now), spec.gpu_set_root)
    if listed is None or cluster.gpus is None:
        return None
    return not _identities(listed, now).isdisjoint(_identities(cluster.gpus, now))


def _identities(gpus: GpuSet, now: int) -> set[bytes]:
    names = (gpu.uuid.encode() for gpu in gpus if gpu.until_ms > now * 1_000)
    return {identity_of(name) or name for name in names}


async def find_direct_cluster(
    platform: Platform, cluster: ClusterFile, owner: Address
) -> ClusterId | None:
    """Return the running cluster that the manifest file names, if the owner is its issuer."""
    if cluster.gpus is None or cluster.gpus.cluster_id > await platform.registry.cluster_count():
        return None
    cluster_id = cluster.gpus.cluster_id
    return cluster_id if await _is_own_and_running(platform, cluster_id, owner) else None


async def _is_own_and_running(platform: Platform, cluster_id: ClusterId, owner: Address) -> bool:
    if await platform.registry.read("issuerOf", cluster_id) != owner:
        return False
    status = (await platform.cluster(cluster_id)).status
    return status in (ClusterStatus.LIVE, ClusterStatus.SUSPENDED)


async def _left_behind(
    platform: Platform, cluster_id: ClusterId, owner: Address
) -> AsyncIterator[str]:
    share = await platform.share(cluster_id)
    if units := await share.total_supply() - await share.balance_of(owner):
        yield (
            f"Others hold {share_count(units)} of it. They get nothing in the new cluster, and"
            " their income stops. Buy their shares first."
        )
    now = epoch_at(await platform.now())
    leases = (await read_book(platform)).leases_in(cluster_id)
    if rents := [usd6 for lease in leases if (usd6 := lease.rent_from_usd6(now))]:
        yield (
            f"It has {counted(len(rents), 'lease')} with {price(sum(rents))} of rent still to be"
            " earned. Leases do not move, so their GPUs will count as missing."
        )
    prepaid = await read_prepaid(platform, cluster_id)
    if usd6 := sum(map(prepaid.unearned_of, prepaid.open)):
        yield f"Customers have prepaid {price(usd6)} that it has not earned. That does not move."
