"""Explains the role, pause, token and signature errors that many contracts share."""

from collections.abc import Mapping
from typing import Any, Final

from rackstream.chain import roles
from rackstream.chain.explain import Reverts
from rackstream.domain.errors import ContractReverted

_STATUS: Final = "rackstream platform status"

_BLACKLISTED: Final = "account is blacklisted"

_STABLECOIN: Final = {
    "transfer amount exceeds balance": "The paying account does not have enough stablecoin.",
    "transfer amount exceeds allowance": "The paying account has not approved this amount.",
    _BLACKLISTED: "The stablecoin’s issuer has blocked the payer or the recipient.",
    "Pausable: paused": "The stablecoin’s issuer has paused all payments.",
    "mint amount exceeds minterAllowance": (
        "This account may not mint these test dollars. Ask the platform’s deployer for them."
    ),
}
"""Our message for each of USDC's revert reasons, keyed by a part of the reason."""


def is_blacklisting(revert: ContractReverted) -> bool:
    """Whether the stablecoin rejected a transfer because its payer or recipient is blacklisted."""
    return _BLACKLISTED in str(revert.arguments.get("reason"))


def _reason(fields: Mapping[str, Any]) -> str:
    reason = fields["reason"]
    known = (sentence for words, sentence in _STABLECOIN.items() if words in reason)
    return next(known, f"The contract refused: {reason}")


def _missing_role(account: str, role: int) -> str:
    return f"This needs the role “{roles.name_of(role) or role}”, which {account} does not have."


_BAD_SIGNATURE: Final = "The signature is not valid."

REVERTS: Final[Reverts] = {
    "Error": _reason,
    "Panic": "The contract stopped with an internal error: {reason}.",
    "NoReason": "The contract refused without giving a reason.",
    "AccessManagedUnauthorized": ("{caller} does not have the role that this needs.", _STATUS),
    "AccessManagerUnauthorizedAccount": (
        lambda error: _missing_role(error["msgsender"], error["roleId"]),
        _STATUS,
    ),
    "Authorised_MissingPower": (
        lambda error: _missing_role(error["account"], error["power"] << 32 | error["clusterId"]),
        _STATUS,
    ),
    "AccessManagerUnauthorizedCall": ("{caller} does not have the role that this needs.", _STATUS),
    "AccessManagerUnauthorizedCancel": "{msgsender} may not cancel a call of {caller}.",
    "AccessManagedRequiredDelay": "{caller} must announce this {delay:duration} in advance.",
    "AccessManagerNotScheduled": "This call must be announced in advance, and it was not.",
    "AccessManagerNotReady": "The notice period of this call has not ended yet.",
    "AccessManagerAlreadyScheduled": "Notice of this call was already given.",
    "AccessManagerExpired": "This call was announced too long ago. Announce it again.",
    "AccessManagerLockedRole": "The role “{roleId:role}” cannot be changed.",
    "AccessManagerLockedFunction": "The roles of functions cannot be changed after deployment.",
    "Authority_RoleIsFinal": "The role “{roleId:role}” belongs to its contract permanently.",
    "Authority_DelayOnClusterRole": "The role “{roleId:role}” cannot have a delay.",
    "Authority_AdminIsDerived": "The admin of the role “{roleId:role}” is fixed.",
    "InflowPausable_Paused": (
        "The platform’s guardian has paused incoming payments until {untilAt}."
    ),
    "InflowPausable_TooSoon": "The last pause was too recent. The next can begin {notBefore:time}.",
    "InflowPausable_PauseOutOfRange": (
        "A pause of {secondsAsked:duration} is not possible. The limit is {limit:duration}."
    ),
    "SafeERC20FailedOperation": "The token {token} refused the transfer.",
    "SafeCastOverflowedUintDowncast": "The number {value:,} is too large: it must fit {bits} bits.",
    "ERC20InsufficientBalance": (
        "{sender} has a balance of {balance:shares}, but this needs {needed:shares}."
    ),
    "ERC20InsufficientAllowance": (
        "The allowance of {spender} is {allowance:shares}, and this needs {needed:shares}."
    ),
    "ERC20InvalidReceiver": "{receiver} cannot receive tokens.",
    "ERC20InvalidSpender": "{spender} cannot be given an allowance.",
    "ERC2612ExpiredSignature": "The permit expired {deadline:time}.",
    "ERC2612InvalidSigner": "The permit was signed by {signer}, not by the owner {owner}.",
    "VotesExpiredSignature": "The delegation expired {expiry:time}.",
    "InvalidAccountNonce": "This signature of {account} was already used, or is out of order.",
    "ECDSAInvalidSignature": _BAD_SIGNATURE,
    "ECDSAInvalidSignatureLength": _BAD_SIGNATURE,
    "ECDSAInvalidSignatureS": _BAD_SIGNATURE,
    "StringTooLong": "The name “{str}” is too long: the limit is 31 bytes.",
}
