"""Errors for wrong settings, keys and deployments."""

from collections.abc import Sequence

from rackstream.domain.errors.base import RackstreamError, with_advice


class ConfigurationError(RackstreamError):
    """A setting is missing or contradictory, so the process cannot start."""

    code = "configuration"


class KeyRefused(ConfigurationError):
    """A key cannot be used. The message names the account and the reason, never the key."""

    code = "key-refused"


class UnknownRelease(ConfigurationError):
    """The contracts were deployed by a later version of Rackstream."""

    code = "unknown-release"

    def __init__(self, name: str, known: Sequence[str]) -> None:
        super().__init__(
            f"contract release {name!r} is unknown to this version of Rackstream, which knows"
            f" {', '.join(known)}: upgrade Rackstream",
            value=name,
            limit=known[-1],
        )


class WrongChain(ConfigurationError):
    code = "wrong-chain"

    def __init__(self, actual: int, expected: int) -> None:
        super().__init__(
            f"the node serves chain {actual}, expected chain {expected}",
            value=actual,
            limit=expected,
        )


class DeploymentError(RackstreamError):
    """An operation on the deployed contracts is not possible; the message gives the reason."""


class DeploymentMissing(ConfigurationError):
    code = "deployment-missing"

    def __init__(self, chain_id: int, what: str, advice: str | None = None) -> None:
        message = f"not deployed on chain {chain_id}: {what}"
        super().__init__(with_advice(message, advice), value=what)


class DeploymentMalformed(ConfigurationError):
    code = "deployment-malformed"

    def __init__(self, path: str, reason: str) -> None:
        super().__init__(f"{path} is not a valid deployment record: {reason}", value=path)


class PortTaken(ConfigurationError):
    code = "port-taken"

    def __init__(self, host: str, port: int, reason: str) -> None:
        super().__init__(f"cannot listen on {host}:{port}: {reason}", value=port)
