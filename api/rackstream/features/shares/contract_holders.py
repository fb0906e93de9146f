"""Warns a KYC provider who is about to admit a contract that may lose its holders' money."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Final

from rackstream.chain.batches import with_code
from rackstream.chain.client import ChainClient
from rackstream.concurrency import map_concurrently
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.terms import Risk, grave_risk
from rackstream.errors import ContractReverted, NodeRefused
from rackstream.types import Address

_DELEGATION: Final = bytes.fromhex("ef0100")
"""Starts the code of an ordinary account that has delegated (EIP-7702). Its key still works."""

_PARALLEL: Final = 8


async def admission_warnings(client: ChainClient, wallet: Address) -> list[Risk]:
    """Return no warning for an account with a key, or for a Safe."""
    code = await client.code_at(wallet)
    if not code or code.startswith(_DELEGATION):
        return []
    if await _answers(client, wallet, "token0()") and await _answers(client, wallet, "token1()"):
        return [
            grave_risk(
                f"{wallet} is a liquidity pool. Anybody can have its shares’ income and sale"
                " proceeds paid to it, where a stranger can take them or they are stuck. Once the"
                " cluster is sold, shares no longer move, so liquidity can be locked permanently."
            )
        ]
    if await _answers(client, wallet, "getThreshold()"):
        return []
    return [
        grave_risk(
            f"{wallet} is a contract. Anybody can have its shares’ income and sale proceeds"
            " paid to it. That money is lost unless the contract can pass on dollars, as a wallet"
            " can."
        )
    ]


async def risky_contracts(client: ChainClient, wallets: Iterable[Address]) -> dict[Address, str]:
    """Find those of many wallets that may not pass money on, each with its warning."""
    contracts = await with_code(client, wallets)
    found = await map_concurrently(partial(admission_warnings, client), contracts, _PARALLEL)
    return {wallet: texts[0] for wallet, texts in zip(contracts, found, strict=True) if texts}


async def _answers(client: ChainClient, contract: Address, view: str) -> bool:
    try:
        return any(await client.call(contract, keccak256(view.encode())[:4]))
    except (ContractReverted, NodeRefused):
        return False
