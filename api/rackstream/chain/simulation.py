"""Checks the steps of a plan against the next block, before anybody signs them."""

from collections.abc import Sequence
from itertools import takewhile

from rackstream.chain.abi import decode_revert
from rackstream.chain.plan import NEXT_BLOCK, Plan, Step, first_batch
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ChainUnavailable, ContractReverted, NodeRefused
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address


async def simulate_plan(platform: Platform, plan: Plan, sender: Address) -> None:
    """Simulate a plan's steps. If it repeats an order, a revert names that order, which may be its
    cause: otherwise the user would think that both had failed."""
    try:
        await simulate(platform, plan.steps, sender)
    except ContractReverted as revert:
        if plan.done_before is None:
            raise
        cause = ". ".join(filter(None, (revert.cause, plan.done_before.removesuffix("."))))
        raise ContractReverted(revert.name, revert.arguments, cause) from None


async def simulate(platform: Platform, steps: Sequence[Step], sender: Address) -> None:
    """Raise ContractReverted if `sender` could not send these steps in the next block.

    A step that would be skipped is no failure. Checking stops before the first step that deploys a
    contract, or that would not fit into a transaction with the others. If the node lacks
    `eth_simulateV1`, only the first step is checked.
    """
    calls = list(takewhile(lambda step: step.to is not None, first_batch(steps)))
    if not calls:
        return
    first = calls[0]
    assert first.to is not None
    try:
        await platform.client.call(first.to, first.data, sender=sender, block=NEXT_BLOCK)
    except ContractReverted as revert:
        if revert.name != first.skip_on:
            raise await with_role(platform, revert, first) from None
    if len(calls) > 1 and (failure := await _first_failure(platform, calls, sender)):
        step, error = failure
        raise await with_role(platform, error, step)


async def with_role(platform: Platform, revert: ContractReverted, step: Step) -> ContractReverted:
    """Replace OpenZeppelin's error for a missing role with one that names the role."""
    if revert.name != "AccessManagedUnauthorized":
        return revert
    role = await platform.authority.read("getTargetFunctionRole", step.to, step.data[:4])
    return ContractReverted(
        "AccessManagerUnauthorizedAccount",
        {"msgsender": revert.arguments["caller"], "roleId": role},
    )


async def _first_failure(
    platform: Platform, calls: Sequence[Step], sender: Address
) -> tuple[Step, ContractReverted] | None:
    """Simulate the calls in one block. Returns the first that fails and its error, or None if none
    does or the node cannot simulate."""
    newest = await platform.client.block()
    block = {
        "blockOverrides": {"time": hex(max(await platform.now(), newest.time + 1))},
        "calls": [{"from": sender, "to": call.to, "data": to_hex(call.data)} for call in calls],
    }
    try:
        (simulated,) = await platform.client.request(
            "eth_simulateV1",
            [{"blockStateCalls": [block]}, hex(newest.number)],
            block=newest.number,
        )
    except NodeRefused, ChainUnavailable:
        # Providers reject an unknown method with a JSON-RPC error or with an HTTP status.
        return None
    for call, result in zip(calls, simulated["calls"], strict=False):
        if int(result["status"], 16) == 0:
            error = result.get("error") or {}
            data = error.get("data") or result["returnData"]
            if data == "0x":
                # Without data, the node's gas limit for simulations may be the cause.
                return None
            revert = decode_revert(bytes.fromhex(data[2:]))
            if revert.name != call.skip_on:
                return call, revert
    return None
