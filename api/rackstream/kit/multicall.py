"""Sends many calls that anybody may make in few transactions, through Multicall3.

Anybody can make Multicall3 call anything, so it must never get an allowance or a role. A call that
fails inside a batch does not stop the others. So only events show which calls took effect.
"""

import ast
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import encode
from rackstream.chain.explain import explain
from rackstream.chain.plan import Plan, Step, first_batch
from rackstream.chain.platform import Platform
from rackstream.chain.sending.plans import Sent, StepsFailed
from rackstream.chain.simulation import simulate
from rackstream.domain.errors import ContractReverted, NodeRefused
from rackstream.domain.formatting import counted
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address
from rackstream.kit.cli.run import Run
from rackstream.kit.local_node import has_shortcuts

ADDRESS: Final = Address("0xcA11bde05977b3631167028862bE2a173976CA11")
CODE_HASH: Final = bytes.fromhex("d5c15df687b16f2ff992fc8d767b4216323184a2bbc6ee2f9c398c318e770891")

MAX_SINGLE_CALLS: Final = 5
"""So few calls are sent one by one, because a signer can then read each of them."""

_CALLS: Final = "(address,bool,bytes)[]"
_AGGREGATE3: Final = keccak256(f"aggregate3({_CALLS})".encode())[:4]
_PARALLEL: Final = 8


async def bundled(platform: Platform, calls: Sequence[Step], noun: str) -> list[Step]:
    """Combine calls into batches, if the chain has Multicall3. `noun` names one call.

    Each call needs its `gas`. A node's estimate is not enough: a batch also succeeds if its last
    call runs out of gas.
    """
    if len(calls) <= MAX_SINGLE_CALLS or not await _provide(platform):
        return list(calls)
    steps = []
    while batch := first_batch(calls):
        calls = calls[len(batch) :]
        data = _AGGREGATE3 + encode((_CALLS,), ([(call.to, True, call.data) for call in batch],))
        text = f"Send {counted(len(batch), noun)} through Multicall3."
        steps.append(Step(ADDRESS, data, text, gas=sum(call.gas for call in batch)))
    return steps


async def send_all(run: Run, plan: Plan) -> Sent:
    """Send independent steps, even if some fail. Call `require_done` afterwards."""
    try:
        return await run.send(plan)
    except StepsFailed as failed:
        return failed.sent


async def require_done(run: Run, missing: Iterable[Step], sent: Sent) -> None:
    """Raise StepsFailed with the reason for each call whose event is missing, unless somebody else
    has made that call meanwhile."""

    async def failure_of(call: Step) -> str | None:
        try:
            await simulate(run.platform, [replace(call, skip_on=None)], run.address)
        except ContractReverted as revert:
            is_done = revert.name == call.skip_on
            return None if is_done else f"{call.text} {explain(revert).sentence}"
        return f"{call.text} It would succeed now: run this again."

    if failures := list(filter(None, await map_concurrently(failure_of, missing, _PARALLEL))):
        raise StepsFailed(failures, sent)


async def _provide(platform: Platform) -> bool:
    """Return whether the chain has the genuine Multicall3. A local chain gets it if possible."""
    client = platform.client
    code = await client.code_at(ADDRESS)
    if not code and has_shortcuts(platform) and (copy := _code_from_ape()):
        with suppress(NodeRefused):
            await client.request("hardhat_setCode", [ADDRESS, copy])
            code = await client.code_at(ADDRESS)
    return keccak256(code) == CODE_HASH


def _code_from_ape() -> str | None:
    """Find Multicall3's code in ape's sources, if ape is installed. Importing it takes seconds."""
    package = find_spec("ape_ethereum")
    if package is None or package.origin is None:
        return None
    with suppress(OSError):
        source = Path(package.origin).with_name("multicall") / "constants.py"
        for node in ast.walk(ast.parse(source.read_bytes())):
            text = str(node.value) if isinstance(node, ast.Constant) else ""
            with suppress(ValueError):
                if keccak256(bytes.fromhex(text.removeprefix("0x"))) == CODE_HASH:
                    return text
    return None
