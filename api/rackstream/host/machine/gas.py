"""Keeps a machine's accounts supplied with ETH for gas.

The user funds the owner's account. From there, `apply` pays each service and a separate gas
account. Later, `serve` refills the services from the gas account, up to a weekly cap. To enforce
the cap, each refill is logged in a file before it is sent. After a restore, the file may lack some
of the gas account's transactions. Each missing transaction counts as a refill of the maximum size.
"""

import asyncio
import json
from collections.abc import Callable, Collection
from typing import Final, NamedTuple

from rackstream.base.files.config import read_json
from rackstream.base.files.presence import exists
from rackstream.chain.client import ChainClient
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import InsufficientFunds
from rackstream.domain.formatting import coins
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.host.machine.config import Config
from rackstream.host.machine.keystores import keystore_of, newest_of, write_private
from rackstream.kit.cli.accounts import address_in, find_signer
from rackstream.kit.service.transactions.gas_cost import EXAMPLE

PLATFORM_GAS: Final = 65_000_000
CLUSTER_GAS: Final = 8_000_000
OFFERING_GAS: Final = 30_000_000
JOINING_GAS: Final = 1_000_000

WEEKLY_GAS: Final = {
    "reporter": 168 * 165_000,  # a report an hour
    "gateway": 200 * 100_000,  # collections
    "keeper": 168 * 130_000,  # a distribution an hour
    "admissions": 100 * 200_000,
}

REFILLS_FILE: Final = "refills.json"

PORTIONS: Final = 4
"""The weekly cap is divided into this many portions. One refill sends at most one portion."""

_MINING_SECONDS: Final = 60

_MIN_WEI_PER_GAS: Final = 50_000_000
"""The lowest gas price that estimates assume."""

_TYPICAL_GAS: Final = 100_000
_TRANSFER_GAS: Final = 21_000

_REPAIR_GAS: Final = 1_000_000
"""Enough to withdraw a scheduled change, to schedule a repair, and to move a lease."""


async def wei_per_gas(client: ChainClient) -> int:
    """Return the gas price to budget with, including a margin for an OP-stack chain's L1 fees."""
    rollup_fees = await client.l1_fee(EXAMPLE) + await client.operator_fee(_TYPICAL_GAS)
    margin = 2 * rollup_fees // _TYPICAL_GAS
    fees = await client.fees()
    return max(fees.max_fee + margin, _MIN_WEI_PER_GAS)


class _Refill(NamedTuple):
    account: Address
    nonce: int
    wei: int
    at: int


def weekly_cap_gas(services: Collection[str]) -> int:
    """Return the default weekly limit on refills, in gas: twice the services' expected use."""
    return 2 * sum(gas for name, gas in WEEKLY_GAS.items() if name in services)


def needed_gas(
    services: Collection[str], *, deploys: bool, registers: bool, offers: bool = False
) -> dict[str, int]:
    """Estimate the gas needed for the set-up and for each service's first week."""
    set_up = CLUSTER_GAS if registers else JOINING_GAS
    if offers:
        set_up += OFFERING_GAS
    if deploys:
        set_up += PLATFORM_GAS
    weekly = {f"{name}, a week": gas for name, gas in WEEKLY_GAS.items() if name in services}
    return {"set-up": set_up, **weekly}


async def _lacking(client: ChainClient, config: Config) -> dict[str, tuple[Address, int]]:
    """The account and shortfall of each service that has less than half a week's gas."""
    price = await wei_per_gas(client)
    found = {}
    for name, gas in WEEKLY_GAS.items():
        if name in config.services:
            address = address_in(newest_of(config.keys, name))
            weekly_wei = gas * price
            held = await client.balance_of(address)
            if held < weekly_wei // 2:
                found[name] = address, weekly_wei - held
    return found


def _transfer(name: str, address: Address, wei: int) -> Step:
    return Step(address, b"", f"Send {coins(wei)} ETH to the {name}, {address}.", wei=wei)


async def _top_ups(client: ChainClient, config: Config) -> list[Step]:
    """Each service is filled up to a week's gas, and the gas account up to the weekly cap. An
    account that still has half of that amount is skipped."""
    lacking = await _lacking(client, config)
    steps = [_transfer(name, address, wei) for name, (address, wei) in lacking.items()]
    if cap := config.weekly_cap_wei:
        address = address_in(keystore_of(config.keys, "gas"))
        held = await client.balance_of(address)
        if held < cap // 2:
            steps.append(_transfer("gas account", address, cap - held))
    return steps


async def refill(client: ChainClient, config: Config, owner: Address, *, is_last: bool) -> Plan:
    """Plan the top-ups that the owner can afford. It keeps the gas for a repair, unless this
    `is_last` of the command's steps, and it can pay for all top-ups."""
    due = await _top_ups(client, config)
    spare_wei = await client.balance_of(owner)
    price = await wei_per_gas(client)
    if not is_last or _cost_wei(due, price) > spare_wei:
        spare_wei -= _REPAIR_GAS * price
    steps: list[Step] = []
    for step in due:
        if _cost_wei([*steps, step], price) <= spare_wei:
            steps.append(step)
    total = coins(sum(step.wei for step in steps))
    return Plan(steps, [f"Your services get {total} ETH from your account, for a week's gas."])


async def require_refilled(client: ChainClient, config: Config, owner: Address) -> None:
    """Raise InsufficientFunds if the owner cannot pay for the top-ups that are still due."""
    price = await wei_per_gas(client)
    needed_wei = _cost_wei(await _top_ups(client, config), price)
    held_wei = await client.balance_of(owner)
    if needed_wei > held_wei:
        # A tenth more covers the rounding of the amount, and the gas used meanwhile.
        missing_wei = (needed_wei + _REPAIR_GAS * price - held_wei) * 11 // 10
        raise InsufficientFunds(
            f"{owner} cannot pay for gas for its services on chain {client.chain_id}: send it"
            f" {coins(missing_wei)} ETH, and run `rackstream apply` again. No other step has waited"
            " for that",
            value=held_wei,
            limit=needed_wei,
        )


def _cost_wei(transfers: Collection[Step], price: int) -> int:
    return sum(step.wei + _TRANSFER_GAS * price for step in transfers)


async def refill_by_itself(config: Config, client: ChainClient, say: Callable[[str], None]) -> None:
    """Refill the services' accounts from the gas account, within the weekly cap.

    `client` must be set up to detect a stuck node. Raises Unavailable, ChainError,
    InsufficientFunds or OSError.
    """
    if not (cap := config.weekly_cap_wei):
        return
    signer = find_signer(str(keystore_of(config.keys, "gas")))
    lacking = await _lacking(client, config)
    for name, (address, shortfall) in lacking.items():
        refills, nonce, now = await _refills(config, client)
        unmined = [row for row in refills if (row.account, row.nonce) == (signer.address, nonce)]
        mined = [row for row in refills if row not in unmined]
        left_this_week = cap - _sum_of_last_week(mined, now)
        wei = min(shortfall, cap // PORTIONS, left_this_week)
        if wei <= 0 or await client.nonce_of(signer.address, "pending") > nonce:
            return
        fee_wei = _TYPICAL_GAS * await wei_per_gas(client)
        # With nothing to spare, the full refill fails, and its error tells the user.
        if (spare_wei := await client.balance_of(signer.address) - fee_wei) > 0:
            wei = min(wei, spare_wei)
        # An earlier attempt with this nonce may be mined instead, so log the larger amount.
        max_wei = max([wei, *(row.wei for row in unmined)])
        entry = _Refill(account=signer.address, nonce=nonce, wei=max_wei, at=now)
        write_private(config.data / REFILLS_FILE, json.dumps([*mined, entry]))
        await asyncio.wait_for(signer.send(client, _transfer(name, address, wei)), _MINING_SECONDS)
        say(f"The gas account has sent {coins(wei)} ETH to the {name}.")


async def refilled_wei(config: Config, client: ChainClient) -> int:
    """Sum the gas refills of the last seven days. This sum counts against the weekly limit."""
    refills, _, now = await _refills(config, client)
    return _sum_of_last_week(refills, now)


async def _refills(config: Config, client: ChainClient) -> tuple[list[_Refill], int, int]:
    """Return all refills, the gas account's next nonce, and the chain's time."""
    assert config.weekly_cap_wei is not None
    path = config.data / REFILLS_FILE
    account = address_in(keystore_of(config.keys, "gas"))
    now = (await client.block()).time
    nonce = await client.nonce_of(account)
    refills = [_Refill(*row) for row in read_json(path)] if exists(path) else []
    logged_count = max((row.nonce + 1 for row in refills if row.account == account), default=0)
    if nonce > logged_count:
        # Each transaction that the file lacks counts as a refill of the maximum size.
        wei = (nonce - logged_count) * (config.weekly_cap_wei // PORTIONS)
        refills.append(_Refill(account=account, nonce=nonce - 1, wei=wei, at=now))
        write_private(path, json.dumps(refills))
    return refills, nonce, now


def _sum_of_last_week(refills: Collection[_Refill], now: int) -> int:
    return sum(row.wei for row in refills if row.at > now - 7 * DAY_SECONDS)
