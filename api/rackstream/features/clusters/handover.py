"""Describes the pay and the keys that are at stake when a cluster's operator changes.

The Waterfall owes running costs to the operator's role, not to the account that earned them.
"""

from __future__ import annotations

from rackstream.chain import roles
from rackstream.chain.platform import Platform
from rackstream.chain.views import WaterfallState
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.features.clusters.gpu_differences import agents_of
from rackstream.formatting import abridged, dollars


def unwithdrawn_usd6(state: WaterfallState) -> int:
    return state.operator_earned - state.operator_paid


def describe_operator_pay(cluster_id: int, state: WaterfallState) -> list[str]:
    sentences = []
    if usd6 := unwithdrawn_usd6(state):
        sentences.append(
            f"The operator has not withdrawn {dollars(usd6)} of its pay, which a new operator could"
            f" take. It should run `rackstream income withdraw-costs {cluster_id}` first."
        )
    if state.operator_shortfall:
        sentences.append(
            f"Income has not yet covered {dollars(state.operator_shortfall)} of running costs. That"
            " amount goes to whoever is the operator when it is paid."
        )
    return sentences


async def warn_of_kept_keys(platform: Platform, before: GpuSet, after: GpuSet) -> list[str]:
    """Warn if the first new list after a change of operator keeps keys of the list `before`."""
    cluster_id = after.cluster_id
    kept = sorted(agents_of(before) & agents_of(after))
    if not kept:
        return []
    events = platform.authority.newest_first(
        ["RoleGranted"],
        from_block=platform.block_of("Authority"),
        first_indexed=roles.over(roles.OPERATOR, cluster_id),
    )
    grants = [event async for event in events]
    if len({grant.fields["account"] for grant in grants}) < 2:
        return []
    appointed_at = (await platform.client.block(grants[0].log.block_number)).time
    inherited, _ = await platform.registry.spec_at(cluster_id, epoch_at(appointed_at))
    if inherited.gpu_set_root != before.root:
        return []
    return [
        f"this list keeps keys from before {grants[0].fields['account']} became the operator:"
        f" {', '.join(abridged(kept))}. Its predecessor can still sign samples with them, and the"
        " hand-over would count as done. Ask the new operator for its own list"
    ]
