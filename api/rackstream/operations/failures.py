"""Readable messages for errors that a user can do something about."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

import httpx
import requests
from ape.exceptions import ApeException, ContractLogicError

from rackstream.chain.abi import decode_revert
from rackstream.chain.roles import name_of
from rackstream.errors import DeploymentMissing, RackstreamError, host_of, reason_of, redacted
from rackstream.formatting import utc

# Error fields that contain a power or a role.
_ROLE_FIELDS: Final = frozenset({"power", "roleId"})

# Error fields that contain a Unix second.
_TIME_FIELDS: Final = frozenset({"notBefore", "untilAt"})


def describe_error(error: BaseException) -> str | None:
    """The message for the user; None for an unexpected error, which keeps its traceback."""
    if isinstance(error, DeploymentMissing):
        return f"{error}\nDeploy first (`rackstream run deploy`), or name the chain with --network."
    if isinstance(error, RackstreamError):
        return redacted(str(error))
    if isinstance(error, ContractLogicError):
        return _revert(error)
    if isinstance(error, ApeException):
        return redacted(str(error))
    if isinstance(error, requests.RequestException | httpx.HTTPError):
        host = _host_asked(error)
        # Without a host, ape raised the error itself, with a readable message.
        return f"{host} does not answer: {reason_of(error)}" if host else redacted(str(error))
    return None


def _host_asked(error: requests.RequestException | httpx.HTTPError) -> str | None:
    try:
        request = error.request
    except RuntimeError:
        # httpx sets the request only on errors that its client raised.
        return None
    return None if request is None else host_of(str(request.url))


def _revert(error: ContractLogicError) -> str:
    inputs = getattr(error, "inputs", None)
    if inputs is not None:
        return _refusal(type(error).__name__, inputs)
    message = str(error)
    if message.startswith("0x"):
        # ape decodes only errors of the called contract, not those of contracts that it called.
        decoded = decode_revert(bytes.fromhex(message[2:]))
        return _refusal(decoded.name, decoded.arguments)
    return f"the contract refused: {redacted(message)}"


def _refusal(name: str, arguments: Mapping[str, object]) -> str:
    fields = ", ".join(f"{field}={_shown(field, value)}" for field, value in arguments.items())
    return f"the contract refused: {name}({fields})"


def _shown(field: str, value: object) -> object:
    if field in _ROLE_FIELDS and isinstance(value, int):
        name = name_of(value)
        return f"{value}: {name}" if name else value
    if field in _TIME_FIELDS and isinstance(value, int):
        return f"{value}: {utc(value)}"
    return "0x" + value.hex() if isinstance(value, bytes) else value
