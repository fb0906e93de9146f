"""Stablecoins that start to misbehave."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from enum import IntEnum
from typing import Any

from ape.api import AccountAPI
from ape.contracts import ContractInstance
from eth_abi.abi import encode
from eth_utils.crypto import keccak

from tests.support.chain import built
from tests.support.chain.node import Call, Node, node_of_ape


class Vice(IntEnum):
    """The vices of HostileUsd, which describes them."""

    NONE = 0
    NO_RETURN_VALUE = 1
    FEE = 2
    FEE_OF_ALL = 3
    SURCHARGE = 4
    RETURNS_FALSE = 5
    RETURNS_TWO = 6
    MOVES_NOTHING = 7
    REFUSES_APPROVAL = 8
    REFUSES_ZERO_APPROVAL = 9
    PAUSED = 10
    HIDES_BALANCES = 11
    OTHER_DECIMALS = 12

    def __str__(self) -> str:
        return self.name.lower().replace("_", " ")


class WalletVice(IntEnum):
    """The ways in which HostileWallet answers a request to verify a signature."""

    NONE = 0
    BURNS_GAS = 1
    REVERTS = 2
    ANSWERS_NOTHING = 3
    ANSWERS_GARBAGE = 4
    ANSWERS_AT_LENGTH = 5
    CALLS_BACK = 6


class Moment(IntEnum):
    """When HostileUsd calls back."""

    BEFORE_TRANSFER = 0
    AFTER_TRANSFER = 1
    APPROVAL = 2

    def __str__(self) -> str:
        return self.name.lower().replace("_", " ")


def _plain(value: Any) -> Any:
    """An account's or contract's address."""
    return str(value.address) if hasattr(value, "address") else value


def error(signature: str, *values: Any) -> bytes:
    """The revert data of an error such as `Thing_Reason(address,uint256)` with its arguments."""
    types = [each for each in signature.partition("(")[2][:-1].split(",") if each]
    return keccak(text=signature)[:4] + encode(types, [_plain(value) for value in values])


def less_fee(amount_usd6: int) -> int:
    """The amount that arrives from a transfer under the vice FEE."""
    return amount_usd6 - amount_usd6 // 100


REENTRANT = error("ReentrancyGuardReentrantCall()")


@dataclass(frozen=True)
class Hostile:
    """A HostileUsd with helpers for many calls."""

    usd: ContractInstance
    node: Node
    anybody: AccountAPI

    def view(self, contract: ContractInstance, name: str, *arguments: Any) -> Any:
        """The result of a view function; several values or a struct as a dictionary by name."""
        return self.node.ask(Call(contract, name, tuple(map(_plain, arguments))))

    def refusal(
        self, sender: AccountAPI, contract: ContractInstance, name: str, *arguments: Any
    ) -> bytes | None:
        """The revert data of a call now; None if it would succeed."""
        call = Call(contract, name, tuple(map(_plain, arguments)))
        return self.node.refusal(str(sender.address), call)

    def send(
        self, sender: AccountAPI, contract: ContractInstance, name: str, *arguments: Any
    ) -> None:
        """Send a transaction. Raises AssertionError with the revert data."""
        call = Call(contract, name, tuple(map(_plain, arguments)))
        if not self.node.send(None, str(sender.address), call):
            raise AssertionError(f"{name}: {self.node.refusal(str(sender.address), call)!r}")

    def wait(self, seconds: int) -> None:
        """Mine a block after this time."""
        self.node.now = self.node.newest()  # Ape mines too, and puts the chain back.
        self.node.mine(self.node.now + seconds)

    def set_vice(self, vice: Vice) -> None:
        self.send(self.anybody, self.usd, "setVice", int(vice))

    def blacklist(self, account: Any) -> None:
        """Blacklist only this account; None for no account."""
        self.send(self.anybody, self.usd, "blacklist", account or "0x" + "00" * 20)

    def rebase(self, account: Any, balance: int) -> None:
        self.send(self.anybody, self.usd, "rebase", account, balance)

    def balance(self, account: Any) -> int:
        return int(self.view(self.usd, "balanceOf", account))

    def call_back(self, moment: Moment, *calls: tuple[Any, ...]) -> None:
        """Let the stablecoin make these calls, (contract, name, arguments…), at its next
        opportunity.
        """
        self.send(self.anybody, self.usd, "setMoment", int(moment))
        for contract, name, *arguments in calls:
            data = bytes.fromhex(Call(contract, name, tuple(map(_plain, arguments))).data[2:])
            self.send(self.anybody, self.usd, "callBack", contract, data)

    def callback_errors(self) -> list[bytes | None]:
        """The revert data of each of those calls; None if it succeeded."""
        answers = self.node.ask(Call(self.usd, "answers"))
        return [None if succeeded else data for succeeded, data in answers]


@contextmanager
def deploy_hostile(deployer: AccountAPI) -> Iterator[Hostile]:
    """Deploy a HostileUsd with 6 decimals, without a vice."""
    usd: ContractInstance = deployer.deploy(built.HostileUsd, 6)
    with node_of_ape() as node:
        yield Hostile(usd, node, deployer)
