"""Forwards wallets' requests to the platform's paymaster (ERC-7677), whose URL is a secret.

1. When a page plans calls for an admitted wallet, the server issues a ticket for these calls.
2. The wallet's user operation must have the ticket's sender and exactly the ticket's calls.
3. The operation's highest possible cost is charged to the budgets before the wallet gets an answer.

Only step 3 limits the cost. Step 2 cannot, because a smart account may ignore the calls that it is
given and run any other code.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from hashlib import sha256
from typing import Any, Final

import httpx
import structlog
from eth_abi.abi import decode, encode

from rackstream.base.clock import Clock
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.store.investors.sponsored_gas import SponsoredGas, Ticket
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Busy, Malformed, NotAuthorised, StoreUnavailable, UpstreamFault
from rackstream.domain.redaction import redacted
from rackstream.domain.signing.codec import (
    address_bytes,
    parse_list,
    parse_object,
    to_address,
    to_hex,
)
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address
from rackstream.kit.service.web.rate_limit import Allowance

_log = structlog.get_logger(__name__)

_METHODS: Final = ("pm_getPaymasterStubData", "pm_getPaymasterData")
_ENTRY_POINT_06: Final = "0x5ff137d4b0fdcd49dca30c7cf57e578a026d2789"

_GAS_LIMITS: Final = (
    "callGasLimit",
    "verificationGasLimit",
    "preVerificationGas",
    "paymasterVerificationGasLimit",
    "paymasterPostOpGasLimit",
)
_FIELDS: Final = (
    *_GAS_LIMITS,
    "maxFeePerGas",
    "maxPriorityFeePerGas",
    "sender",
    "nonce",
    "callData",
    "initCode",
    "factory",
    "factoryData",
    "eip7702Auth",
    "paymaster",
    "paymasterData",
    "paymasterAndData",
    "signature",
)
"""Only these fields are forwarded to the paymaster, because others might override a gas limit."""

_CALLS: Final = "(address,uint256,bytes)[]"


class Paymaster:
    """Forwards wallets' requests for sponsored gas to the paymaster, within daily budgets.

    The wallet's ERC-7677 `context` is replaced by the platform's. The budgets are kept in the chain
    index's database, so the index must have created its tables first.
    """

    def __init__(
        self,
        platform: Platform,
        clock: Clock,
        url: str,
        context: Mapping[str, Any],
        *,
        database_url: str,
        wallet_wei: int,
        day_wei: int,
    ) -> None:
        self._platform = platform
        self._clock = clock
        self._url = url
        self._context = context
        self._gas = SponsoredGas(database_url, wallet_wei, day_wei)
        self._http = AsyncLimitedClient(timeout=20)
        self._allowance = Allowance(per_second=2)

    async def close(self) -> None:
        await self._http.aclose()
        await self._gas.database.close()

    async def has_budget(self, wallet: Address, ip: str, fee_wei: int) -> bool:
        """Whether today's budgets still cover this fee."""
        try:
            await self._gas.require_room(_ticket(wallet, ip, ()), self._clock.now(), fee_wei)
        except NotAuthorised, StoreUnavailable:
            return False
        return True

    async def ticket(
        self, wallet: Address, steps: Sequence[Step], ip: str, fee_wei: int
    ) -> str | None:
        """Issue a ticket that sponsors the gas of these steps. Returns its id, or None if the
        wallet is not admitted or a budget is used up."""
        if not await self._platform.identity.can_receive(wallet):
            return None
        try:
            return await self._gas.issue(_ticket(wallet, ip, steps), self._clock.now(), fee_wei)
        except (NotAuthorised, StoreUnavailable) as refusal:
            _log.warning("gas is not sponsored", wallet=wallet, reason=refusal.message)
            return None

    async def answer(self, ticket_id: str, method: object, parameters: object) -> Mapping[str, Any]:
        """Check and forward a wallet's request, and return the result. Raises RackstreamError."""
        given = parse_list(parameters, "params")
        if method not in _METHODS or len(given) < 3:
            raise Malformed("method", method, f"{' or '.join(_METHODS)}, with three parameters")
        operation = {
            name: value
            for name, value in parse_object(given[0], "userOp").items()
            if name in _FIELDS
        }
        entry_point = f"{_quantity(given[1], 'entryPoint'):#042x}"
        if _quantity(given[2], "chainId") != self._platform.chain_id:
            raise NotAuthorised(
                f"the platform pays network fees only on chain {self._platform.chain_id}"
            )
        ticket = await self._gas.ticket(ticket_id, self._clock.now())
        await self._require_planned(ticket, operation)
        nonce = f"{entry_point}/{_quantity(operation.get('nonce'), 'nonce')}"
        result = await self._ask(method, [operation, given[1], given[2], self._context])
        # Charge stub data too: it can be final, or carry a valid signature.
        cost = _max_cost(operation, result, entry_point)
        await self._gas.charge(ticket, nonce, cost, self._clock.now())
        return result

    async def _require_planned(self, ticket: Ticket, operation: Mapping[str, Any]) -> None:
        wallet = to_address(ticket.wallet)
        calldata = str(operation.get("callData")).lower()
        # Wallets can append a tracking suffix to the calldata, which accounts ignore.
        is_planned = calldata.startswith(tuple(map(to_hex, _spellings(ticket.calls))))
        if not is_planned or str(operation.get("sender")).lower() != wallet.lower():
            raise NotAuthorised(
                "the platform pays network fees only for transactions prepared on its website"
            )
        if self._allowance.wait_seconds(wallet):
            raise Busy("this wallet has made too many requests: try again in a moment")
        self._allowance.use(wallet)
        if not await self._platform.identity.can_receive(wallet):
            raise NotAuthorised("the platform pays network fees only for admitted wallets")

    async def _ask(self, method: object, parameters: Sequence[object]) -> Mapping[str, Any]:
        request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
        try:
            answer = (await self._http.post(self._url, json=request)).json()
        except (httpx.HTTPError, ValueError) as error:
            answer = type(error).__name__
        if isinstance(answer, dict) and isinstance(result := answer.get("result"), dict):
            return result
        # Only log the paymaster's message, because it can quote the secret URL.
        _log.warning("the paymaster has refused", answer=redacted(str(answer))[:500])
        raise UpstreamFault(
            "the platform cannot pay your network fee: its paymaster service refused, or did not"
            " answer"
        )


def _ticket(wallet: Address, ip: str, steps: Sequence[Step]) -> Ticket:
    calls = encode([_CALLS], [[(step.to, 0, step.data) for step in steps]])
    return Ticket(address_bytes(wallet), sha256(ip.encode()).digest(), calls)


def _spellings(encoded_calls: bytes) -> Iterator[bytes]:
    """Yield these calls in the calldata format of each common smart account."""

    def call(name: str, types: Sequence[str], *values: object) -> bytes:
        return keccak256(f"{name}({','.join(types)})".encode())[:4] + encode(types, values)

    (calls,) = decode([_CALLS], encoded_calls)
    targets, values, data = zip(*calls, strict=True)
    yield call("executeBatch", [_CALLS], calls)
    yield call("executeBatch", ["address[]", "uint256[]", "bytes[]"], targets, values, data)
    yield call("executeBatch", ["address[]", "bytes[]"], targets, data)
    yield call("executeBySender", [_CALLS], calls)  # Ambire
    # ERC-7579 and ERC-7821. The mode's first byte is 1 for a batch.
    yield call("execute", ["bytes32", "bytes"], b"\x01" + bytes(31), encoded_calls)
    if len(calls) == 1:
        yield call("execute", ["address", "uint256", "bytes"], *calls[0])
        packed = bytes.fromhex(targets[0][2:]) + bytes(32) + data[0]
        yield call("execute", ["bytes32", "bytes"], bytes(32), packed)


def _max_cost(operation: Mapping[str, Any], result: Mapping[str, Any], entry_point: str) -> int:
    """Compute an operation's highest cost in wei (its ERC-4337 prefund). If the paymaster's
    response raises a gas limit, use the higher limit."""

    def highest(name: str) -> int:
        values = (part[name] for part in (operation, result) if part.get(name) is not None)
        return max((_quantity(value, name) for value in values), default=0)

    gas = sum(map(highest, _GAS_LIMITS))
    if entry_point == _ENTRY_POINT_06:
        # In EntryPoint 0.6, this limit also applies to each of the two calls of `postOp`.
        gas += 2 * highest("verificationGasLimit")
    return min(gas * highest("maxFeePerGas"), 2**255)


def _quantity(value: object, field: str) -> int:
    if not (isinstance(value, str) and re.fullmatch("0x[0-9a-fA-F]{1,64}", value)):
        raise Malformed(field, value, "a hexadecimal number")
    return int(value, 16)
