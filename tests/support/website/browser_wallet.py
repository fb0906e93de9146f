"""A browser wallet for tests, which signs with the accounts of the local node."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from ape import networks

REJECTED: Final = 4001
PENDING: Final = -32002
UNSUPPORTED: Final = 4200
UNKNOWN_CHAIN: Final = 4902
INVALID_PARAMS: Final = -32602
INTERNAL: Final = -32603

GAS: Final = 500_000

BATCH_CODE: Final = (
    "0x5f5b803614602b57806020013580826040015f375f5f825f5f86355af16023575f5ffd5b016040016001565b00"
)
"""Makes the calls in its calldata, each a word for target and length and then the data. It reverts
without a reason if one fails."""


@dataclass
class BrowserWallet:
    """Answers a page's requests. `errors` maps methods to the code of an error; `silent` are those
    that it never answers.
    """

    accounts: list[str]
    chain_id: int
    errors: dict[str, int] = field(default_factory=dict)
    silent: set[str] = field(default_factory=set)
    requests: list[tuple[str, Any]] = field(default_factory=list)
    before_sending: Callable[[], None] | None = None
    """Runs between a signature and the transaction's block."""
    relay: Callable[[dict[str, str]], str] | None = None
    """Gets the transaction in the node's place and returns a hash, as a smart wallet does."""
    late_answers: int = 0
    """How often its node still reports the block before the newest."""
    bundler: str | None = None
    """With this account, it has EIP-5792. The bundler sends and pays each batch."""
    loses_batches: bool = False
    """It holds each batch back, and reports a failure without a receipt."""
    selected: str | None = None
    """The account that the visitor picks when the wallet asks for one."""
    network_at_signing: int | None = None
    """The visitor changes to this network just before the wallet gets a transaction."""

    def answer(self, method: str, parameters: Any) -> dict[str, Any]:
        """The result or error of a request, for `tests/browser/wallet.js`."""
        self.requests.append((method, parameters))
        if method in self.silent:
            return {"isSilent": True}
        if method in self.errors:
            return {"error": {"code": self.errors[method], "message": f"{method} refused"}}
        if method in ("eth_sendTransaction", "wallet_sendCalls") and self.network_at_signing:
            self.chain_id = self.network_at_signing
            self.network_at_signing = None
            return {"error": {"code": INVALID_PARAMS, "message": "chainId must match"}}
        if method == "wallet_requestPermissions":
            self.accounts = [self.selected] if self.selected else self.accounts
            return {"result": [{"parentCapability": "eth_accounts"}]}
        if method == "wallet_getCapabilities" and self.bundler is None:
            return {"error": {"code": UNSUPPORTED, "message": "unknown method"}}
        return {"result": self._result(method, parameters)}

    def _result(self, method: str, parameters: Any) -> Any:
        match method:
            case "eth_requestAccounts" | "eth_accounts":
                return [account.lower() for account in self.accounts]
            case "eth_chainId":
                return hex(self.chain_id)
            case "wallet_switchEthereumChain" | "wallet_addEthereumChain":
                self.chain_id = int(parameters[0]["chainId"], 16)
                return None
            case "eth_sendTransaction" if self.relay is not None:
                return self.relay(parameters[0])
            case "eth_blockNumber" if self.late_answers:
                self.late_answers -= 1
                return hex(int(networks.active_provider.make_request(method, []), 16) - 1)
            case "wallet_getCapabilities":
                return {hex(self.chain_id): {"atomic": {"status": "supported"}}}
            case "wallet_sendCalls" if self.loses_batches:
                return {"id": "0x01"}
            case "wallet_getCallsStatus" if self.loses_batches:
                return {"status": 500}
            case "wallet_sendCalls":
                return {"id": self.send_batch(parameters[0])}
            case "wallet_getCallsStatus":
                receipt = self._result("eth_getTransactionReceipt", parameters)
                status = 100 if receipt is None else 200 if receipt["status"] == "0x1" else 500
                return {"status": status, "receipts": [receipt] if receipt else []}
            case "wallet_watchAsset":
                return True
            case "eth_sendTransaction" if self.before_sending is not None:
                self.before_sending()
                # With a gas limit, the node does not refuse a transaction that will revert.
                sent = [parameters[0] | {"gas": hex(GAS)}]
                return networks.active_provider.make_request(method, sent)
            case _:
                return networks.active_provider.make_request(method, parameters)

    def send_batch(self, batch: dict[str, Any]) -> str:
        if self.before_sending is not None:
            self.before_sending()
        data = "".join(
            f"{int(call['to'], 16):064x}{len(call['data']) // 2 - 1:064x}{call['data'][2:]}"
            for call in batch["calls"]
        )
        request = networks.active_provider.make_request
        request("anvil_setCode", [batch["from"], BATCH_CODE])
        sent = {"from": self.bundler, "to": batch["from"], "data": f"0x{data}", "gas": hex(4 * GAS)}
        return str(request("eth_sendTransaction", [sent]))

    def sent(self) -> Sequence[dict[str, str]]:
        """The transactions that it was asked to sign."""
        return [asked[0] for method, asked in self.requests if method == "eth_sendTransaction"]
