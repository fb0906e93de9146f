"""Checks a service's chain nodes, the contracts, an account's balance for gas, and the clock."""

from collections.abc import AsyncIterator
from contextlib import suppress
from functools import partial
from typing import Final

from rackstream.base.clock import SystemClock
from rackstream.base.settings.common import FollowerSettings
from rackstream.chain.block_time import CONFIRMED, MAX_LAG, SETTLED
from rackstream.chain.client import ChainClient, depth_of
from rackstream.chain.contracts import Contract
from rackstream.chain.deployments import Deployment
from rackstream.chain.log_reader import WINDOW_BLOCKS, LogFilter
from rackstream.domain.errors import NodeRefused, RackstreamError, WrongChain
from rackstream.domain.formatting import counted
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.kit.service.preflight.findings import Finding, bad, good, noted

_NODE_TIMEOUT_SECONDS: Final = 5.0

MAX_BLOCK_AGE_SECONDS: Final = 600
"""The maximum age of the newest block. No supported chain goes this long without a block, so an
older block means that the node lags or the clock is fast."""

_FEW_BLOCKS: Final = 1_000
"""A node that allows fewer blocks than this per event query makes a service's first start slow."""

_ANY_ACCOUNT: Final = Address("0x" + "00" * 20)


def connect(settings: FollowerSettings, deployment: Deployment) -> ChainClient:
    """Create a chain client with a short timeout."""
    return ChainClient(
        *settings.rpc_urls,
        chain_id=settings.chain_id,
        timeout_seconds=_NODE_TIMEOUT_SECONDS,
        origin=deployment.origin,
    )


async def now(settings: FollowerSettings, client: ChainClient | None) -> int:
    """Return the service's time, or the system's time if the chain cannot be reached."""
    if settings.uses_chain_clock and client is not None:
        with suppress(RackstreamError):
            return (await client.block()).time
    return SystemClock().now()


async def nodes(client: ChainClient, prefix: str) -> AsyncIterator[Finding]:
    """Check that each node answers, is on the right chain, and has the newest blocks. `prefix` is
    the service's environment variable prefix, for use in advice."""
    try:
        await client.connect()
        is_one_usable = True
    except RackstreamError:
        is_one_usable = False
    for node in client.nodes:
        failure = node.failure
        if failure is None:
            yield good("node", f"{node.host} serves chain {client.chain_id}")
        elif isinstance(failure, WrongChain):
            yield bad("node", f"{node.host}: {failure.message}; set {prefix}RPC_URL or _CHAIN_ID")
        elif is_one_usable:
            yield noted("node", f"{failure.message}; other nodes are used")
        else:
            yield bad("node", f"{failure.message}; start it or set {prefix}RPC_URL")


async def deployed(client: ChainClient, deployment: Deployment) -> AsyncIterator[Finding]:
    """Check that the contracts are deployed, and that the nodes have their events."""
    try:
        for check in (contracts, events):
            async for finding in check(client, deployment):
                yield finding
    except RackstreamError as error:
        yield bad("contracts", error.message)


async def contracts(client: ChainClient, deployment: Deployment) -> AsyncIterator[Finding]:
    """Check that the recorded contracts are on chain with the deployed code."""
    records = dict(deployment.contracts)
    records |= {f"ClusterShare of cluster {n}": share for n, share in deployment.shares.items()}
    as_recorded = 0
    for name, record in records.items():
        code = await client.code_at(record.address)
        if not code:
            yield bad(
                "contracts",
                f"{name}: no code at {record.address}; either the record is for another chain, or"
                f" the node has not reached block {record.block}",
            )
        elif to_hex(keccak256(code)) != record.code_hash:
            yield bad(
                "contracts",
                f"{name} at {record.address} does not have the deployed code: its hash is"
                f" {to_hex(keccak256(code))}, the recorded one {record.code_hash}",
            )
        else:
            as_recorded += 1
    if as_recorded == len(records):
        yield good("contracts", f"all {as_recorded} recorded contracts have the deployed code")
    if deployment.money_note is not None:
        yield noted("contracts", deployment.money_note)
    if deployment.pending is not None:
        yield noted(
            "contracts",
            "a deployment is in progress or was interrupted; `rackstream platform deploy`"
            " continues it",
        )


async def events(client: ChainClient, deployment: Deployment) -> AsyncIterator[Finding]:
    """Check that nodes have all events since deployment, and how many blocks a query can span."""
    origin = deployment.origin
    if origin is None:
        return
    newest = (await client.block()).number
    recent = max(newest - WINDOW_BLOCKS + 1, 0)
    wanted = LogFilter([origin.address], [])
    missing = []
    is_one_complete = False
    for node, reader in client.log_readers.items():
        if node.failure is not None:
            continue
        try:
            await client.patiently(reader.require_history)
            _, window = await client.patiently(
                partial(reader.read, wanted, recent, newest, is_newest_first=True)
            )
        except RackstreamError as error:
            missing.append(error.message)
            continue
        is_one_complete = True
        text = (
            f"{node.host} has all events since the deployment and returns those of up to"
            f" {window:,} blocks per request"
        )
        if window >= min(_FEW_BLOCKS, newest - recent + 1):
            yield good("events", text)
        else:
            requests = -(-(newest - origin.block + 1) // window)
            yield noted(
                "events",
                f"{text}; reading them all takes {requests:,} requests. A node with a higher limit"
                " makes the first start faster",
            )
    for message in missing:
        if is_one_complete:
            yield noted("events", f"{message}; other nodes are used for events")
        else:
            yield bad("events", f"{message}; add a node with the full history to the RPC URLs")


async def blocks(client: ChainClient, confirmations: int | None, prefix: str) -> Finding:
    """Report the block time and the number of confirmations needed. Check that the node still has
    the state of a block that is so many confirmations old."""
    block_time = await client.block_time()
    depth = await depth_of(client, confirmations)
    if client.chain_id == LOCAL_CHAIN_ID:
        return good(
            "blocks", f"the local chain; a transaction counts after {counted(depth, 'block')}"
        )
    confirmed = max((await client.block()).number - depth, 0)
    try:
        await client.call(_ANY_ACCOUNT, b"", block=confirmed)
    except NodeRefused as refusal:
        return bad(
            "blocks",
            f"the node does not have the state of {depth} blocks ago ({refusal.reason}): use a node"
            f" that keeps more, or lower {prefix}CONFIRMATIONS",
        )
    seconds = float(block_time.seconds)
    text = (
        f"one every {seconds:.3g} s ({'measured' if block_time.is_measured else 'assumed'}); a"
        f" transaction counts after {depth} ({depth * seconds:.0f} s), events are settled after"
        f" {block_time.blocks_in(SETTLED)}, a node may lag by {block_time.blocks_in(MAX_LAG)}"
    )
    if depth < (default := block_time.blocks_in(CONFIRMED)):
        return noted("blocks", f"{text}. Unset {prefix}CONFIRMATIONS to wait for {default}")
    return good("blocks", text)


async def signing(contract: Contract, own: Eip712Domain) -> Finding:
    """Check that the contract expects the EIP-712 domain `own`, in which this release signs."""
    _, name, version, chain_id, verifying, _, _ = await contract.read_all("eip712Domain")
    if (name, version, chain_id, Address(verifying)) == (
        own.name,
        own.version,
        own.chain_id,
        own.verifying_contract,
    ):
        return good("signing", f"the contract expects signatures for {own.name} {own.version}")
    return bad(
        "signing",
        f"the contract expects signatures for {name} {version} on chain {chain_id}, this version"
        f" makes them for {own.name} {own.version} on chain {own.chain_id}: use the Rackstream"
        f" version that matches the contracts",
    )


async def clock(client: ChainClient, settings: FollowerSettings, max_lag_seconds: int) -> Finding:
    """Check that this machine's clock is at most `max_lag_seconds` behind the newest block, and at
    most MAX_BLOCK_AGE_SECONDS ahead."""
    newest = await client.block()
    if settings.uses_chain_clock:
        return good("clock", f"uses the newest block's time, {newest.time} (RACKSTREAM_CLOCK)")
    ahead = SystemClock().now() - newest.time
    if -ahead > max_lag_seconds:
        return bad(
            "clock",
            f"{-ahead} s behind the newest block; at most {max_lag_seconds} s are allowed:"
            " set this machine's clock (NTP)",
        )
    if ahead > MAX_BLOCK_AGE_SECONDS:
        return bad(
            "clock",
            f"{ahead} s ahead of the newest block; at most {MAX_BLOCK_AGE_SECONDS} s are allowed:"
            " the node is not synchronised, or this machine's clock is wrong",
        )
    return good("clock", f"{ahead} s ahead of the newest block")
