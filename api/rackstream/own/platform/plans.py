"""Plans pauses of incoming money, and the minting of test dollars."""

from typing import Final

from rackstream.chain.contracts import Contract
from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.errors import DeploymentError
from rackstream.domain.formatting import UNIT, duration, price
from rackstream.domain.types import Address
from rackstream.own.platform.reader import read_pauses

TEST_DOLLARS_USD6: Final = 10_000 * UNIT
"""The amount that a faucet gives to a wallet."""

_PAUSE_TERMS: Final = (
    "No cluster gets income. Nobody can deposit, pay for inference, subscribe, lend, rent GPUs or"
    " borrow against shares. Claims and withdrawals go on.",
    "The next pause is possible seven days after this one.",
)


async def pause(platform: Platform, guardian: Address, seconds: int) -> Plan:
    """Plan to pause income and deposits. A contract that is already paused keeps its end time."""
    steps = [
        platform.contract(entrance.contract).step(
            "pauseInflow", seconds, text=f"Pause {entrance.name} for {duration(seconds)}."
        )
        for entrance in await read_pauses(platform)
        if entrance.paused_until is None
    ]
    return Plan(steps, _PAUSE_TERMS, is_independent=True)


async def resume(platform: Platform, guardian: Address) -> Plan:
    return Plan(
        [
            platform.contract(entrance.contract).step(
                "resumeInflow", text=f"Resume {entrance.name}."
            )
            for entrance in await read_pauses(platform)
            if entrance.paused_until is not None
        ]
    )


async def mint(platform: Platform, minter: Address, wallet: Address, usd6: int) -> Plan:
    """Plan to give a wallet test dollars. Raises DeploymentError if the stablecoin is real."""
    text = f"Mint {price(usd6)} in test dollars to {wallet}."
    return Plan.of(_test_usd(platform).step("mint", wallet, usd6, text=text))


async def make_minter(platform: Platform, owner: Address, minter: Address, usd6: int) -> Plan:
    """Plan to let an account mint test dollars. Raises DeploymentError for a real stablecoin."""
    text = f"Let {minter} mint {price(usd6)} in test dollars."
    return Plan.of(_test_usd(platform).step("configureMinter", minter, usd6, text=text))


def _test_usd(platform: Platform) -> Contract:
    if not platform.deployment.is_test_money:
        raise DeploymentError(
            f"the stablecoin of chain {platform.chain_id} is {platform.deployment.stablecoin}, not"
            " the test token TestUsd, so nothing can be minted"
        )
    return platform.contract("TestUsd")
