"""The accounts of a local chain by role, all from anvil's public mnemonic.

The first twenty are also ape's test accounts. Services use later ones.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

from rackstream.base.keys import well_known_key
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address

DEPLOYER, ADMIN, REGISTRAR, GUARDIAN, KYC_PROVIDER, COMPLIANCE, ORACLE_ADMIN = range(7)
ISSUER = 7
OPERATOR = 8
TRUSTEE = 9
"""The indexes of a cluster's accounts. In an offered cluster, `ISSUER` is the sponsor."""
LEAD_AGENT = GUARDIAN
TRANSFER_AGENT = COMPLIANCE
"""The lenders' agent uses the guardian's account, and the transfer agent uses the compliance role's
account. All of ape's twenty test accounts already have a role."""
_FIRST_HOLDER = 10
_FIRST_CUSTOMER = 16
KEEPER = 19
_FIRST_REPORTER = 20
_FIRST_TRANSMITTER = 24
_FIRST_AGENT = 30
_FIRST_SESSION = 40
WITH_GAS = 40
"""The number of accounts that Anvil funds with gas, starting at index 0."""


@dataclass(frozen=True)
class Account:
    """A development account, with its index in the mnemonic and its name."""

    index: int
    name: str

    @cached_property
    def key(self) -> bytes:
        return well_known_key(self.index)

    @cached_property
    def signer(self) -> Signer:
        return Signer(self.key)

    @property
    def address(self) -> Address:
        return self.signer.address


def account(which: Account | int) -> Account:
    return which if isinstance(which, Account) else Account(which, f"TEST::{which}")


def _accounts(first: int, names: Sequence[str]) -> tuple[Account, ...]:
    return tuple(Account(first + number, name) for number, name in enumerate(names))


HOLDERS = _accounts(
    _FIRST_HOLDER,
    (
        "Aster Pension",
        "Birch Family",
        "Cedar Fund",
        "Dune Capital",
        "Elm Endowment",
        "Fern (buyer)",
    ),
)
CUSTOMERS = _accounts(_FIRST_CUSTOMER, ("Chat service", "Code assistant", "Image studio"))
DEPOSITORS = CUSTOMERS[:2]
PAYER_BY_REQUEST = CUSTOMERS[2]
"""The customers that pay for inference by voucher, and the one that pays by x402."""
REPORTERS = _accounts(_FIRST_REPORTER, tuple(f"reporter-{n}" for n in range(1, 5)))
TRANSMITTERS = _accounts(_FIRST_TRANSMITTER, tuple(f"transmitter-{n}" for n in range(1, 5)))
"""The accounts that send and pay for the reporters' transactions, one for each reporter."""

GATEWAY = Account(28, "gateway")
"""The gateway's account, named in the customers' vouchers."""

MODEL_OWNER = Account(29, "model owner")

SUPPLIER, REFUSED_INVESTOR, REFUNDED_INVESTOR = _accounts(
    50, ("supplier", "Gorse Holdings", "Hazel Partners")
)
LENDERS = _accounts(53, ("Ivy Credit", "Juniper Bank"))
SHARE_LENDER = Account(55, "Kestrel Lending")
"""The account that lends to a holder, with the holder's shares as collateral."""

SECOND_OPERATOR, THIRD_OPERATOR = _accounts(56, ("Larch Compute", "Maple Hosting"))
"""The issuers and operators of the other clusters of `rackstream up`."""
SECOND_AGENT, OWN_AGENT = _accounts(58, ("agent-a100", "agent-own"))

KEEPER_ACCOUNT = Account(KEEPER, "keeper")
"""An account without any role, for calls that are open to everybody."""

_OPERATOR = Account(OPERATOR, "operator")
_KYC_PROVIDER = Account(KYC_PROVIDER, "KYC provider")


def keeper() -> Signer:
    return KEEPER_ACCOUNT.signer


def operator() -> Signer:
    return _OPERATOR.signer


def kyc_provider() -> Signer:
    return _KYC_PROVIDER.signer


def session_keys(count: int) -> tuple[Account, ...]:
    """Return the session keys with which the customers sign vouchers."""
    return _accounts(_FIRST_SESSION, tuple(f"session-{n}" for n in range(1, count + 1)))


def agents(count: int) -> tuple[Account, ...]:
    """Return the accounts of `count` agents. `count` may be up to 10."""
    return _accounts(_FIRST_AGENT, tuple(f"agent-{n}" for n in range(1, count + 1)))
