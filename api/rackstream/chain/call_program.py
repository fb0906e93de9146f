"""Makes many contract calls in one request.

The calls are compiled into a small EVM program, and `eth_call` runs it as if it were a constructor.
So the node needs no extension, and nothing has to be deployed.
"""

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Final, Protocol

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import decode_revert
from rackstream.domain.errors import (
    ContractReverted,
    NodeRefused,
    RackstreamError,
    UndecodableAnswer,
)
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.types import Address

MAX_CALLS: Final = 32
"""The most calls in one request. The program returns its results as if they were contract code, so
nodes limit them to 24,576 bytes in total. That leaves 768 bytes for each call."""

_PARALLEL: Final = 8

# The program writes its result to memory: for each call a word that is 1 if it succeeded, a word
# with the length of its output, and the output. The stack holds the result's length so far.
_START: Final = bytes.fromhex("6000")  # PUSH 0
_PUSH2: Final = bytes.fromhex("61")
_COPY_CALLDATA: Final = bytes.fromhex("8239")  # DUP3 CODECOPY
_CALL: Final = bytes.fromhex("5afa")  # GAS STATICCALL
_APPEND: Final = bytes.fromhex(
    "8152602001"  # DUP2 MSTORE, PUSH 32 ADD
    "3d8152602001"  # RETURNDATASIZE DUP2 MSTORE, PUSH 32 ADD
    "3d6000823e3d01"  # RETURNDATASIZE PUSH 0 DUP3 RETURNDATACOPY, RETURNDATASIZE ADD
)
RETURN: Final = bytes.fromhex("6000f3")  # PUSH 0 RETURN


class CodeRunner(Protocol):
    async def execute(self, code: bytes, *, block: int | str = "latest") -> bytes: ...


async def call_all(
    client: CodeRunner, calls: Sequence[tuple[Address, bytes]], block: int | str
) -> list[bytes | RackstreamError]:
    """Make any number of calls, and return the output or the error of each."""
    answers = await map_concurrently(
        lambda first: call_together(client, calls[first : first + MAX_CALLS], block),
        range(0, len(calls), MAX_CALLS),
        _PARALLEL,
    )
    return list(chain.from_iterable(answers))


async def call_together(
    client: CodeRunner, calls: Sequence[tuple[Address, bytes]], block: int | str
) -> list[bytes | RackstreamError]:
    """Make the calls in one request. They share its gas and its room for results. If one contract
    has used up either, make each call by itself, so that only its own caller gets an error."""
    results = await _execute(client, calls, block)
    if len(calls) == 1 or not _may_be_spoiled(results):
        return results
    alone = await map_concurrently(lambda call: _execute(client, [call], block), calls, _PARALLEL)
    return list(chain.from_iterable(alone))


def _may_be_spoiled(results: Sequence[bytes | RackstreamError]) -> bool:
    """Whether a failure can be due to an earlier one. Running out of gas gives no reason."""
    failures = [result for result in results if not isinstance(result, bytes)]
    return not all(
        isinstance(failure, ContractReverted) and failure.name != "NoReason"
        for failure in failures[:-1]
    )


async def _execute(
    client: CodeRunner, calls: Sequence[tuple[Address, bytes]], block: int | str
) -> list[bytes | RackstreamError]:
    try:
        returned = await client.execute(program_of(calls), block=block)
    except NodeRefused as refusal:
        return [refusal] * len(calls)
    results = list(_results(returned))
    if len(results) != len(calls):
        raise UndecodableAnswer(f"a batch of {len(calls)} calls", returned)
    return results


def program_of(calls: Sequence[tuple[Address, bytes]]) -> bytes:
    """Build an EVM program that makes these calls and returns all their results."""
    step_length = len(_step(0, 0, bytes(20)))
    code_length = len(_START) + len(calls) * step_length + len(RETURN)
    steps = []
    calldata = b""
    for to, data in calls:
        steps.append(_step(code_length + len(calldata), len(data), address_bytes(to)))
        calldata += data
    return _START + b"".join(steps) + RETURN + calldata


def _step(position: int, size: int, to: bytes) -> bytes:
    """Build the EVM code for one call, whose calldata is at byte `position` of the program."""
    push_size = _PUSH2 + size.to_bytes(2)
    push_position = _PUSH2 + position.to_bytes(2)
    arguments = bytes.fromhex("60006000") + push_size + b"\x83\x73" + to  # …, DUP4, PUSH address
    return push_size + push_position + _COPY_CALLDATA + arguments + _CALL + _APPEND


def _results(answer: bytes) -> Iterator[bytes | RackstreamError]:
    while answer:
        has_succeeded = any(answer[:32])
        size = int.from_bytes(answer[32:64])
        returned = answer[64 : 64 + size]
        answer = answer[64 + size :]
        yield returned if has_succeeded else decode_revert(returned)
