"""Recognises contracts that may lose their holders' money, such as pools and custodians.

Anybody can have a holder's income and sale proceeds paid to it, and a contract may be unable to
pass them on. So a first admission stops at any contract that is no wallet, unless the KYC provider
allows it. A wallet is an account with a key, a Safe, or another smart wallet.
"""

from collections.abc import Iterable
from functools import partial
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import encode
from rackstream.chain.batches import with_code
from rackstream.chain.client import ChainClient
from rackstream.domain.errors import Conflict, ContractReverted, NodeRefused
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import Address

_DELEGATION: Final = bytes.fromhex("ef0100")
"""Starts the code of an ordinary account that has delegated (EIP-7702). Its key still works."""

_WALLET_VIEWS: Final = ("getThreshold()", "entryPoint()", "accountId()")
"""A Safe has the first view, an ERC-4337 account the second, and an ERC-7579 account the third."""

_WRONG_SIGNATURE: Final = keccak256(b"isValidSignature(bytes32,bytes)")[:4] + encode(
    ("bytes32", "bytes"), (bytes(32), bytes(65))
)

_PARALLEL: Final = 8


class NotAWallet(Conflict):
    """A first admission of a contract that may lose money needs the provider's explicit choice."""

    code = "not-a-wallet"

    def __init__(self, wallet: Address, risk: Risk) -> None:
        super().__init__(f"{risk.text} To admit it anyway, add --allow-contract", value=wallet)


async def contract_risk(client: ChainClient, wallet: Address) -> Risk | None:
    """Describe how a contract can lose its holders' money. None for a wallet."""
    code = await client.code_at(wallet)
    if not code or code.startswith(_DELEGATION):
        return None
    if await _answers(client, wallet, "token0()") and await _answers(client, wallet, "token1()"):
        return grave_risk(
            f"{wallet} is a liquidity pool. Anybody can have its shares’ income and sale"
            " proceeds paid to it, where a stranger can take them or they are stuck. Once the"
            " cluster is sold, shares no longer move, so liquidity can be locked permanently."
        )
    if await _is_smart_wallet(client, wallet):
        return None
    return grave_risk(
        f"{wallet} is a contract, and no known kind of wallet. Anybody can have its shares’ income"
        " and sale proceeds paid to it. That money is lost unless the contract can pass on dollars."
    )


async def risky_contracts(client: ChainClient, wallets: Iterable[Address]) -> dict[Address, Risk]:
    """Find those of many wallets that may not pass money on, each with its risk."""
    contracts = await with_code(client, wallets)
    found = await map_concurrently(partial(contract_risk, client), contracts, _PARALLEL)
    return {wallet: risk for wallet, risk in zip(contracts, found, strict=True) if risk}


async def _is_smart_wallet(client: ChainClient, contract: Address) -> bool:
    for view in _WALLET_VIEWS:
        if await _answers(client, contract, view):
            return True
    # Other wallets check signatures (ERC-1271), and answer a wrong one with a code of four bytes.
    try:
        answer = await client.call(contract, _WRONG_SIGNATURE)
    except ContractReverted, NodeRefused:
        return False
    return len(answer) == 32 and not any(answer[4:])


async def _answers(client: ChainClient, contract: Address, view: str) -> bool:
    try:
        return any(await client.call(contract, keccak256(view.encode())[:4]))
    except ContractReverted, NodeRefused:
        return False
