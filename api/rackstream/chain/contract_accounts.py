"""Verifies signatures of contract accounts (ERC-1271) by asking the account itself."""

from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.domain.errors import Busy, ChainError, ContractReverted
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.signing.eip712 import word
from rackstream.domain.types import Address, Digest

_IS_VALID_SIGNATURE: Final = bytes.fromhex("1626ba7e")
"""The selector of `isValidSignature(bytes32,bytes)`, which is also what that function returns for a
valid signature."""


_MAX_GAS: Final = 1_000_000
"""The gas limit of a signature check. It is more than wallets need. Without a limit, a hostile
contract could stall the node."""

_MAX_ASKED: Final = 8
"""The maximum number of concurrent signature checks."""

_DELEGATION: Final = bytes.fromhex("ef0100")
"""An EIP-7702 account's bytecode consists of this prefix, followed by its delegate's address."""


async def delegate_of(client: ChainClient, account: Address) -> Address | None:
    """Return the contract to which an account has delegated (EIP-7702), or None."""
    code = await client.code_at(account)
    if not code.startswith(_DELEGATION):
        return None
    return parse_address(to_hex(code.removeprefix(_DELEGATION)), "delegate")


async def with_delegation(
    client: ChainClient, signer: Address, refusal: ContractReverted
) -> ContractReverted:
    """Add an explanation to `refusal` if the signer has a delegation (EIP-7702).

    Such an account looks like a contract. So USDC, IdentityRegistry and HolderDesk ask its delegate
    to check signatures (ERC-1271). The delegate may reject even a signature by the account's key.
    """
    is_bad_signature = (
        refusal.name in ("IdentityRegistry_BadSignature", "HolderDesk_BadSignature")
        or "invalid signature" in refusal.message
    )
    if not is_bad_signature:
        return refusal
    delegate = await delegate_of(client, signer)
    if delegate is None:
        return refusal
    return ContractReverted(
        refusal.name,
        refusal.arguments,
        f"{signer} has delegated to the contract {delegate} (EIP-7702), which now decides on its"
        " signatures and does not accept this one. Sign with the wallet that made the delegation,"
        " remove the delegation, or use another account",
    )


class ContractAccounts:
    """Verifies signatures of contract accounts on chain."""

    def __init__(self, client: ChainClient) -> None:
        self._client = client
        self._asked = 0

    async def has_signed(self, account: Address, digest: Digest, signature: bytes) -> bool:
        """Ask a contract account whether `signature` is valid for `digest` (ERC-1271). Returns
        False for an account without code.

        Raises Unavailable, or Busy if too many checks are in progress.
        """
        if self._asked >= _MAX_ASKED:
            raise Busy("too many smart wallet signatures are being checked: try again soon")
        padding = bytes(-len(signature) % 32)
        arguments = digest + word(64) + word(len(signature)) + signature + padding
        self._asked += 1
        try:
            answer = await self._client.call(account, _IS_VALID_SIGNATURE + arguments, gas=_MAX_GAS)
        except ChainError:
            return False
        finally:
            self._asked -= 1
        return answer == _IS_VALID_SIGNATURE.ljust(32, b"\0")
