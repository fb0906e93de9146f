"""Checks the steps of a plan against the next block, before anybody signs them."""

from __future__ import annotations

from collections.abc import Sequence

from rackstream.chain.abi import decode_revert
from rackstream.chain.plan import NEXT_BLOCK, Step
from rackstream.chain.platform import Platform
from rackstream.domain.signing.codec import to_hex
from rackstream.errors import ChainUnavailable, ContractReverted, NodeRefused
from rackstream.types import Address


async def simulate(platform: Platform, steps: Sequence[Step], sender: Address) -> None:
    """Raise ContractReverted if `sender` could not send these steps in the next block.

    Checking stops before the first step that deploys a contract. If the node lacks
    `eth_simulateV1`, only the first step is checked.
    """
    calls: list[tuple[Address, bytes]] = []
    for step in steps:
        if step.to is None:
            break
        calls.append((step.to, step.data))
    if not calls:
        return
    to, data = calls[0]
    try:
        await platform.client.call(to, data, sender=sender, block=NEXT_BLOCK)
    except ContractReverted as revert:
        raise await with_role(platform, revert, to, data) from None
    if len(calls) == 1:
        return
    failure = await _first_failure(platform, calls, sender)
    if failure is not None:
        index, error = failure
        to, data = calls[index]
        raise await with_role(platform, error, to, data)


async def with_role(
    platform: Platform, revert: ContractReverted, to: Address, data: bytes
) -> ContractReverted:
    """Replace OpenZeppelin's error for a missing role with one that names the role."""
    if revert.name != "AccessManagedUnauthorized":
        return revert
    role = await platform.authority.read("getTargetFunctionRole", to, data[:4])
    return ContractReverted(
        "AccessManagerUnauthorizedAccount",
        {"msgsender": revert.arguments["caller"], "roleId": role},
    )


async def _first_failure(
    platform: Platform, calls: Sequence[tuple[Address, bytes]], sender: Address
) -> tuple[int, ContractReverted] | None:
    """Simulate the calls in one block. Returns the index and error of the first that reverts, or
    None if none does or the node cannot simulate."""
    newest = await platform.client.block()
    block = {
        "blockOverrides": {"time": hex(max(await platform.now(), newest.time + 1))},
        "calls": [{"from": sender, "to": to, "data": to_hex(data)} for to, data in calls],
    }
    try:
        (simulated,) = await platform.client.request(
            "eth_simulateV1", [{"blockStateCalls": [block]}, hex(newest.number)]
        )
    except (NodeRefused, ChainUnavailable):
        # Providers reject an unknown method with a JSON-RPC error or with an HTTP status.
        return None
    for index, result in enumerate(simulated["calls"]):
        if int(result["status"], 16) == 0:
            error = result.get("error") or {}
            data = error.get("data") or result["returnData"]
            if data == "0x":
                # Without data, the node's gas limit for simulations may be the cause.
                return None
            return index, decode_revert(bytes.fromhex(data[2:]))
    return None
