"""Plans the release of instalments, and says what a payer must know about them."""

from collections.abc import Iterable

from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import utc
from rackstream.own.instalments.reader import read_instalments


def release_terms(platform: Platform) -> list[str]:
    """Say who must act, so that a payment for several days reaches the holders."""
    if not platform.deployment.has_instalments:
        return []
    return [
        "This platform’s contracts pass it on in daily instalments, which a keeper must release"
        " (`rackstream keeper`). Without one, each claim releases at most two."
    ]


def release_step(platform: Platform, cluster_id: int) -> Step:
    text = f"Release the instalment of cluster {cluster_id} to its holders."
    return platform.waterfall.step("release", cluster_id, text=text)


async def due_releases(platform: Platform, cluster_ids: Iterable[int]) -> list[Step]:
    """Build the releases that would pass money to these clusters' streams now."""
    if not platform.deployment.has_instalments:
        return []
    now = await platform.now()
    steps = []
    for cluster_id in cluster_ids:
        plan = await read_instalments(platform, cluster_id)
        if plan.is_releasable(now) and await platform.can_fund_share(cluster_id, plan.daily_usd6):
            steps.append(release_step(platform, cluster_id))
    return steps


async def plan_release(platform: Platform, cluster_id: int) -> Plan:
    """Plan to pass the instalments that are due to the holders' stream."""
    await platform.cluster(cluster_id)
    plan = await read_instalments(platform, cluster_id)
    if plan.is_releasable(await platform.now()):
        return Plan.of(release_step(platform, cluster_id))
    if plan.held_usd6:
        return Plan(note=f"the next instalment can be released from {utc(plan.releasable_at)}")
    return Plan(note=f"cluster {cluster_id} has no instalments")
