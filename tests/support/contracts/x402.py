"""Payments of the x402 scheme `exact`, as payers sign and a gateway packs them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from ape import chain
from ape.api import AccountAPI, ReceiptAPI
from ape.contracts import ContractInstance
from eth_account.messages import encode_typed_data
from eth_utils.crypto import keccak

from rackstream.domain.payments.work import NO_MODEL
from tests.support.chain import built
from tests.support.contracts.payments import ROOT, Signer, address_of, sign65
from tests.support.contracts.system import System
from tests.support.contracts.usd import TYPES


def deploy_settler(
    system: System, deployer: AccountAPI, payments: ContractInstance
) -> ContractInstance:
    """Deploy a settler for this InferencePayments."""
    settler: ContractInstance = deployer.deploy(built.X402Settler, payments, system.stablecoin)
    return settler


def nonce_of(name: object) -> bytes:
    """A nonce derived from a name."""
    return keccak(text=f"nonce {name}")


@dataclass(frozen=True)
class Authorization:
    """A payment as its payer signs it. Amounts are in 10⁻⁶ dollars, times in Unix seconds."""

    payer: Any
    to: str
    value: int
    nonce: bytes
    valid_after: int = 0
    valid_before: int = 2**40 - 1

    def signed_by(self, signer: Signer, token: ContractInstance) -> bytes:
        """The 65-byte signature (r, s, v), in USDC's signing domain."""
        kind = "TransferWithAuthorization"
        return sign65(
            signer,
            encode_typed_data(
                domain_data={
                    "name": "USDC",
                    "version": "2",
                    "chainId": chain.chain_id,
                    "verifyingContract": str(token.address),
                },
                message_types={kind: [{"name": n, "type": t} for n, t in TYPES[kind]]},
                message_data={
                    "from": address_of(self.payer),
                    "to": self.to,
                    "value": self.value,
                    "validAfter": self.valid_after,
                    "validBefore": self.valid_before,
                    "nonce": self.nonce,
                },
            ),
        )

    def packed(self, signature: bytes) -> bytes:
        """Encode for `PaymentBatch`."""
        return (
            bytes.fromhex(address_of(self.payer)[2:])
            + self.value.to_bytes(7)
            + self.valid_before.to_bytes(5)
            + self.nonce
            + self.valid_after.to_bytes(5)
            + len(signature).to_bytes(2)
            + signature
        )

    @property
    def entry(self) -> list[int]:
        """The payment's two words in an event."""
        return [
            int(address_of(self.payer), 16) << 96 | self.value,
            int.from_bytes(self.nonce),
        ]


@dataclass(frozen=True)
class SettlingGateway:
    """The settler, used as a gateway that settles for one cluster and model."""

    settler: ContractInstance
    usd: ContractInstance
    gateway: AccountAPI
    cluster: int
    model: bytes = NO_MODEL

    def at(self, gateway: AccountAPI) -> SettlingGateway:
        return replace(self, gateway=gateway)

    def serving(self, cluster: int) -> SettlingGateway:
        return replace(self, cluster=cluster)

    @property
    def work(self) -> tuple[int, bytes]:
        return self.cluster, self.model

    @property
    def pay_to(self) -> str:
        return str(self.settler.payTo(self.cluster, self.gateway))

    def authorization(
        self, payer: Any, value: int, nonce_seed: object, **changes: Any
    ) -> Authorization:
        return replace(Authorization(payer, self.pay_to, value, nonce_of(nonce_seed)), **changes)

    def payment(self, payer: Any, value: int, nonce_seed: object, **changes: Any) -> bytes:
        """A packed payment, signed by a key or an ape account."""
        authorization = self.authorization(payer, value, nonce_seed, **changes)
        return authorization.packed(authorization.signed_by(payer, self.usd))

    def settle(
        self,
        *payments: bytes,
        credits: Mapping[int, int] | None = None,
        root: bytes = ROOT,
        **options: Any,
    ) -> ReceiptAPI:
        """Settle payments. `credits` maps positions to unused amounts in 10⁻⁶ dollars."""
        receipt: ReceiptAPI = self.settler.settle(
            self.work,
            b"".join(payments),
            credit_words(credits or {}),
            root,
            sender=self.gateway,
            **options,
        )
        return receipt

    def settle_ahead(self, *payments: bytes) -> ReceiptAPI:
        receipt: ReceiptAPI = self.settler.settleAhead(
            self.work, b"".join(payments), sender=self.gateway
        )
        return receipt

    def pass_on(self, entries: Sequence[int], sender: AccountAPI) -> ReceiptAPI:
        """Pass on a batch, which anybody can do after the gateway has been silent for a day."""
        return self.settler.passOn(self.gateway, self.work, list(entries), sender=sender)

    def allocate(
        self, entries: Sequence[int], credits: Mapping[int, int] | None = None, root: bytes = ROOT
    ) -> ReceiptAPI:
        receipt: ReceiptAPI = self.settler.allocate(
            self.work, list(entries), credit_words(credits or {}), root, sender=self.gateway
        )
        return receipt


def credit_words(credits: Mapping[int, int]) -> list[int]:
    """Encode credits for the settler, in the given order."""
    return [place << 64 | amount for place, amount in credits.items()]
