"""Errors for requests that a node, a contract or another server did not complete."""

from collections.abc import Mapping

from rackstream.domain.errors.base import RackstreamError


class ClientDisconnected(RackstreamError):
    """The client closed the connection before its answer was ready."""

    code = "client-disconnected"

    def __init__(self) -> None:
        super().__init__("the client closed the connection before its answer was ready")


class UpstreamFault(RackstreamError):
    """An inference server returned an invalid response."""

    code = "upstream-fault"


class ChainError(RackstreamError):
    """The node or a contract rejected the request."""

    code = "chain-error"


class ContractReverted(ChainError):
    """A call reverted. `name` is the Solidity error, and `arguments` are its fields by name."""

    code = "contract-reverted"

    def __init__(self, name: str, arguments: Mapping[str, object], cause: str = "") -> None:
        listed = ", ".join(f"{key}={value}" for key, value in arguments.items())
        because = f": {cause}" if cause else ""
        super().__init__(f"reverted with {name}({listed}){because}", value=dict(arguments))
        self.name = name
        self.arguments = dict(arguments)
        self.cause = cause


class NodeRefused(ChainError):
    """A node returned an error. `error_code` is its JSON-RPC code."""

    code = "node-refused"

    def __init__(self, method: str, error_code: int, reason: str) -> None:
        super().__init__(f"the node rejected {method} ({error_code}): {reason}", value=error_code)
        self.method = method
        self.error_code = error_code
        self.reason = reason


class UndecodableAnswer(ChainError):
    code = "undecodable-answer"

    def __init__(self, signature: str, answer: bytes) -> None:
        super().__init__(
            f"the contract's answer is invalid: cannot decode its {len(answer)} bytes as the"
            f" result of {signature}",
            value="0x" + answer.hex(),
        )
