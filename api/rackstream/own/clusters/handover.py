"""Describes the pay and the keys that are at stake when a cluster's operator changes."""

from typing import Final

from rackstream.chain import roles
from rackstream.chain.plan import NEXT_BLOCK, Step
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted
from rackstream.domain.formatting import CENT, abridged, at_least, dollars
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.own.clusters.gpu_differences import agents_of
from rackstream.own.clusters.reader.operator_pay import MAX_TERMS, read_operator_pay

TERMS_USED_UP: Final = (
    f"The contracts record only {MAX_TERMS} past operators of a cluster. All later ones share one"
    " account, so each can withdraw the pay that the others leave."
)


async def describe_operator_pay(platform: Platform, cluster_id: int) -> list[str]:
    """Say what a change of operator does to the running costs that are not paid out yet."""
    pay = await read_operator_pay(platform, cluster_id)
    account = pay.sitting
    sentences = [TERMS_USED_UP] if len(pay.former) >= MAX_TERMS - 1 else []
    if pay.passes_on and account.ready_usd6:
        sentences.append(
            f"The operator has not withdrawn {dollars(account.ready_usd6)} of its pay, which a new"
            f" operator could take. It should run `rackstream income withdraw-costs {cluster_id}`"
            " first."
        )
    if account.uncovered_usd6:
        fate = "stays the old operator’s, but later income pays its successor’s hours first"
        if pay.passes_on:
            fate = "goes to whoever is the operator when it is paid"
        sentences.append(
            f"Income has not yet covered {at_least(account.uncovered_usd6)} of running costs. That"
            f" amount {fate}."
        )
    return sentences


async def distribution_before_change(
    platform: Platform, cluster_id: int, min_usd6: int = CENT
) -> Step | None:
    """Build the step that sets waiting income aside for the outgoing operator. After the change,
    that income would cover its successor's hours first. A failing step must not block a change."""
    if platform.deployment.is_before_0_9:
        return None
    waterfall = platform.waterfall
    state = await waterfall.state(cluster_id, block=NEXT_BLOCK)
    if min(state.undistributed, state.operator_shortfall) < min_usd6:
        return None
    try:
        await waterfall.read("distribute", cluster_id, block=NEXT_BLOCK)
    except ContractReverted:
        return None
    text = f"Distribute the income of cluster {cluster_id}, so that it pays the present operator."
    return waterfall.step("distribute", cluster_id, text=text)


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
