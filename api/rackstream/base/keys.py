"""Loads a service's signing key from a keystore or remote signer, and rejects unsafe keys."""

import hmac
from dataclasses import dataclass, field
from functools import cache
from hashlib import pbkdf2_hmac
from ipaddress import ip_address
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from btclib_secp256k1.keys import prvkey_tweak_add, pubkey_from_prvkey
from pydantic import SecretStr

from rackstream.base.files.config import read_text
from rackstream.domain.errors import KeyRefused, Malformed
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import LOCAL_CHAIN_ID, Address

TEST_MNEMONIC: Final = "test test test test test test test test test test test junk"
"""The public mnemonic of anvil, hardhat and ape, for local chains only."""

_HARDENED: Final = 1 << 31

WELL_KNOWN_ACCOUNTS: Final = (
    "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266",
    "0x70997970C51812dc3A010C7d01b50e0d17dc79C8",
    "0x3C44CdDdB6a900fa2b585dd299e03d12FA4293BC",
    "0x90F79bf6EB2c4f870365E785982E1f101E93b906",
    "0x15d34AAf54267DB7D7c367839AAf71A00a2C6A65",
    "0x9965507D1a55bcC2695C58ba16FB37d819B0A4dc",
    "0x976EA74026E726554dB657fA54763abd0C3a0aa9",
    "0x14dC79964da2C08b23698B3D3cc7Ca32193d9955",
    "0x23618e81E3f5cdF7f54C3d65f7FBc0aBf5B21E8f",
    "0xa0Ee7A142d267C1f36714E4a8F75612F20a79720",
    "0xBcd4042DE499D14e55001CcbB24a551F3b954096",
    "0x71bE63f3384f5fb98995898A86B02Fb2426c5788",
    "0xFABB0ac9d68B0B445fB7357272Ff202C5651694a",
    "0x1CBd3b2770909D4e10f157cABC84C7264073C9Ec",
    "0xdF3e18d64BC6A983f673Ab319CCaE4f1a57C7097",
    "0xcd3B766CCDd6AE721141F452C550Ca635964ce71",
    "0x2546BcD3c84621e976D8185a91A922aE77ECEc30",
    "0xbDA5747bFD65F08deb54cb465eB87D40e51B197E",
    "0xdD2FD4581271e230360230F9337D5c0430Bf44C0",
    "0x8626f6940E2eb28930eFb4CeF49B2d1F2C9C1199",
)
"""Accounts of the mnemonic "test test … junk", in the order in which anvil, hardhat and ape
print them. Their private keys are public.
"""

TEST_ACCOUNTS: Final = dict(enumerate(WELL_KNOWN_ACCOUNTS)) | {
    60: "0xC0543b0b980D8c834CBdF023b2d2A75b5f9D1909",
    61: "0x73B3074ac649A8dc31c2C90a124469456301a30F",
    62: "0x265188114EB5d5536BC8654d8e9710FE72C28c4d",
    63: "0x924Ba5Ce9f91ddED37b4ebf8c0dc82A40202fc0A",
    64: "0x64492E25C30031EDAD55E57cEA599CDB1F06dad1",
    65: "0x262595fa2a3A86adACDe208589614d483e3eF1C0",
    66: "0xDFd99099Fa13541a64AEe9AAd61c0dbf3D32D492",
    67: "0x63c3686EF31C03a641e2Ea8993A91Ea351e5891a",
    68: "0x9394cb5f737Bd3aCea7dcE90CA48DBd42801EE5d",
    69: "0x344dca30F5c5f74F2f13Dc1d48Ad3A9069d13Ad9",
}
"""The accounts that have an alias `TEST::n`. Those from 60 on are the parties of a local deal."""


@dataclass(frozen=True, slots=True)
class RemoteKey:
    """A key in a remote signer. The URL may contain a password, so the repr omits it."""

    url: str = field(repr=False)
    address: Address


def well_known_key(index: int) -> bytes:
    """Return the private key of the test mnemonic's account number `index`."""
    key, _ = _node((44 + _HARDENED, 60 + _HARDENED, _HARDENED, 0, index))
    return key


@cache
def _node(path: tuple[int, ...]) -> tuple[bytes, bytes]:
    """Derive the private key and chain code at a derivation path (BIP-39, BIP-32). eth_account
    could do this, but importing it would take longer than setting up the whole chain."""
    if not path:
        seed = pbkdf2_hmac("sha512", TEST_MNEMONIC.encode(), salt=b"mnemonic", iterations=2_048)
        digest = hmac.digest(b"Bitcoin seed", seed, "sha512")
        return digest[:32], digest[32:]
    key, chain_code = _node(path[:-1])
    index = path[-1]
    if index >= _HARDENED:
        parent = b"\0" + key
    else:
        parent = pubkey_from_prvkey(key)
    digest = hmac.digest(chain_code, parent + index.to_bytes(4), "sha512")
    return prvkey_tweak_add(key, digest[:32]), digest[32:]


def open_key(
    key: SecretStr | None, keystore: Path | None, password_file: Path | None, chain_id: int
) -> Signer:
    """Load a signing key, from hexadecimal or from a keystore with a password file.

    Raises:
        KeyRefused: Both or neither of `key` and `keystore` are given, or the keystore is
            unreadable. Hexadecimal keys and public test keys are refused except on a local chain.
    """
    if key is None and keystore is None:
        raise KeyRefused("no key is set: set either a key (local chain only) or a keystore")
    if key is not None and keystore is not None:
        raise KeyRefused("set either a key (local chain only) or a keystore, not both")
    if key is not None:
        if chain_id != LOCAL_CHAIN_ID:
            raise KeyRefused(
                f"an unencrypted private key is accepted on the local chain {LOCAL_CHAIN_ID}"
                f" only, but this is chain"
                f" {chain_id}: use a keystore",
                value=chain_id,
                limit=LOCAL_CHAIN_ID,
            )
        signer = Signer.from_hex(key.get_secret_value())
    else:
        signer = _open_keystore(keystore, password_file)
    refuse_well_known(signer.address, chain_id)
    return signer


def remote_key(url: str, address: Address, chain_id: int) -> RemoteKey:
    """Check that a remote signer is safe to use on this chain, and return a handle to its key.

    Raises:
        KeyRefused: The account is well-known, or the URL is plain http across a network. Both are
            allowed on the local chain.
    """
    _require_private(url, chain_id)
    refuse_well_known(address, chain_id)
    return RemoteKey(url, address)


def _open_keystore(keystore: Path | None, password_file: Path | None) -> Signer:
    if keystore is None or password_file is None:
        raise KeyRefused("a keystore needs a password file")
    try:
        content = read_text(keystore)
        password = read_text(password_file).rstrip("\n")
    except Malformed as error:
        raise KeyRefused(f"the keystore or its password cannot be read: {error}") from None
    return Signer.from_keystore(content, password)


def refuse_well_known(address: Address, chain_id: int) -> None:
    """Raise KeyRefused for a test account, whose key is public, unless the chain is local."""
    if chain_id != LOCAL_CHAIN_ID and address in TEST_ACCOUNTS.values():
        raise KeyRefused(
            f"{address} is a well-known test account, whose key is public: use an account of your"
            f" own on chain {chain_id}",
            value=address,
            limit=LOCAL_CHAIN_ID,
        )


def _require_private(url: str, chain_id: int) -> None:
    """Reject a signer's URL that uses plain HTTP, which exposes the password and lets others alter
    the response. HTTP is allowed if the signer is on this machine, or if the chain is local."""
    parts = urlsplit(url)
    host = (parts.hostname or "").lower()
    if parts.scheme == "https" or chain_id == LOCAL_CHAIN_ID or host == "localhost":
        return
    try:
        is_loopback = ip_address(host).is_loopback
    except ValueError:
        is_loopback = False
    if not is_loopback:
        raise KeyRefused(
            f"the signer at {host_of(url)} uses plain http, which is accepted only on this machine"
            f" and on the local chain {LOCAL_CHAIN_ID}: use https",
            value=host_of(url),
        )
