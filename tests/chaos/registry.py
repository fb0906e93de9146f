"""What people do on chain while the replay runs, by the code that the scripts use.

An act looks first whether it is done. So it can be seen to again when the chain has taken blocks
back, as whoever sent a transaction does until nothing can undo it.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

from ape import accounts

from rackstream.chain import deployments
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.oracle.reporters.plans import disputes, reporters
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.chain.ape_chain import connected
from tests.support.contracts.system import instance
from tests.support.deployments import reporter_setup
from tests.support.features.disputes import PlanRunner
from tests.support.measuring.reporting import ReporterNetwork

Act = Callable[[Any], None]
"""Given what it needs of a `System`: `reporter_registry`, `oracle`,
`disputes` and `stablecoin`; and a `plan_runner`."""


def announce_key(operator: Account, newcomer: Account) -> Act:
    """The operator names the key that is to take over from its own."""

    def act(system: Any) -> None:
        found = system.plan_runner.operator(operator.address)
        if newcomer.address not in (found.key, found.next_key):
            proof = _possession(system, operator.address, newcomer)
            system.reporter_registry.scheduleSigner(
                newcomer.address, proof, sender=reporter_setup.account_of(operator)
            )

    return act


def announce_set(operators: Sequence[Account], newcomer: Account) -> Act:
    """The newcomer, who is one of `operators`, registers, and the oracle's admin names them all."""

    def act(system: Any) -> None:
        registry, account = system.reporter_registry, reporter_setup.account_of(newcomer)
        if system.plan_runner.operator(newcomer.address).key is None:
            bond_usd6 = int(registry.MINIMUM_BOND_USD6())
            deployer = accounts.test_accounts[dev_accounts.DEPLOYER]
            system.stablecoin.mint(account, bond_usd6, sender=deployer)
            proof = _possession(system, newcomer.address, newcomer)
            system.plan_runner.send(account, reporters.register, newcomer.address, proof, bond_usd6)
        if newcomer.address not in (*registry.operators(), *registry.scheduledSet()[0]):
            admin = accounts.test_accounts[dev_accounts.ADMIN]
            system.plan_runner.send(
                admin, reporters.schedule_set, [operator.address for operator in operators]
            )

    return act


def activate(newcomer: Account) -> Act:
    """Somebody puts into force what is due, and with it the newcomer's key."""

    def act(system: Any) -> None:
        if newcomer.address not in system.oracle.reporters():
            system.reporter_registry.activate(sender=_somebody())

    return act


def challenge(operator: Account, evidence: bytes) -> Act:
    """Somebody hands in what a reporter told, and is paid."""

    def act(system: Any) -> None:
        challenger = _somebody()
        if system.plan_runner.operator(operator.address).bond_usd6:
            system.plan_runner.send(challenger, disputes.prove_equivocation, evidence)
        if system.reporter_registry.owedUsd6(challenger):
            system.reporter_registry.pay(challenger, sender=challenger)

    return act


@dataclass(frozen=True)
class Ledger:
    """The ReporterRegistry's money, in 10⁻⁶ dollars, and who reports."""

    held_usd6: int
    minimum_usd6: int
    bonds_usd6: Mapping[str, int]
    owed_usd6: int
    challenger_usd6: int
    treasury_usd6: int
    reporters: tuple[str, ...]


class Registry:
    """Acts on the chain of a world, most of them at its ReporterRegistry."""

    def __init__(self, world: ReporterNetwork) -> None:
        self._world = world
        self._acts: list[Act] = []
        self._before = 0
        self._newest: Mapping[str, str] = {}

    def see_to(self, act: Act) -> None:
        """Have it done now, and with every look again."""
        self._acts.append(act)
        self._do_all()

    def look_again(self) -> None:
        """Have done again what the chain took back."""
        if self._acts and self._block(self._newest["number"]) != self._newest:
            self._do_all()

    def settle(self) -> None:
        """An epoch is over. What was done in the one before is too deep to be taken back now."""
        self._acts = self._acts[self._before :]
        self._before = len(self._acts)

    def ask[Told](self, question: Callable[[Any], Told]) -> Told:
        """What is found on chain now."""
        with connected(self._world.anvil.url):
            return question(self._system())

    def ledger(self, operators: Sequence[Account]) -> Ledger:
        """As it is now; `operators` are all that ever were."""

        def read(system: Any) -> Ledger:
            registry, stablecoin = system.reporter_registry, system.stablecoin
            challenger, treasury = _somebody(), registry.TREASURY()
            owed = {
                str(account): int(registry.owedUsd6(account)) for account in (challenger, treasury)
            }
            return Ledger(
                held_usd6=int(stablecoin.balanceOf(registry)),
                minimum_usd6=int(registry.MINIMUM_BOND_USD6()),
                bonds_usd6={
                    operator.name: system.plan_runner.operator(operator.address).bond_usd6
                    for operator in operators
                },
                owed_usd6=sum(owed.values()),
                challenger_usd6=int(stablecoin.balanceOf(challenger)),
                treasury_usd6=int(registry.owedUsd6(treasury)),
                reporters=tuple(map(str, system.oracle.reporters())),
            )

        return self.ask(read)

    def _do_all(self) -> None:
        with connected(self._world.anvil.url):
            system = self._system()
            for act in self._acts:
                act(system)
        self._newest = self._block("latest")

    def _block(self, number: str) -> Mapping[str, str]:
        """Number and hash; empty if there is none."""
        block = rpc(self._world.anvil.port, "eth_getBlockByNumber", number, False) or {}
        return {field: block[field] for field in ("number", "hash") if field in block}

    def _system(self) -> Any:
        record = deployments.load(self._world.stage.deployments, LOCAL_CHAIN_ID)
        registry = instance("ReporterRegistry", record.address_of("ReporterRegistry"))
        return SimpleNamespace(
            plan_runner=PlanRunner(self._world.stage.deployments),
            reporter_registry=registry,
            oracle=instance("MetricsOracle", record.address_of("MetricsOracle")),
            disputes=instance("Disputes", record.address_of("Disputes")),
            stablecoin=instance("TestUsd", str(registry.STABLECOIN())),
        )


def _possession(system: Any, operator: str, key: Account) -> bytes:
    return key.signer.sign(system.reporter_registry.possessionDigest(operator, key.address))


def _somebody() -> Any:
    """Who has nothing to do with the reporters."""
    return accounts.test_accounts[dev_accounts.KEEPER]
