"""The keeper releases each instalment on time, unless a distribution does."""

from rackstream.chain.platform import Platform
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.tasks import Task
from rackstream.own.instalments.plans import due_releases
from rackstream.own.instalments.reader import InstalmentPlan


async def release_tasks(
    platform: Platform, cluster_id: int, plan: InstalmentPlan, now: int
) -> list[Task]:
    """Even a tiny instalment is released. Otherwise the next invoice would wait behind it."""
    purpose = f"release-instalment/{cluster_id}/{plan.releasable_at}/{now // DAY_SECONDS}"
    return [Task(purpose, step) for step in await due_releases(platform, [cluster_id])]
