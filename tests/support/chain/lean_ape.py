"""Removes ape's repeated queries in tests, which take more than half of their time.

Ape supports any network and assumes nothing. In tests, a local node mines known contracts'
transactions immediately at a known price. Separate processes (scripts, the demo) use ape unchanged.
"""

from functools import cache
from pathlib import Path
from typing import Final
from unittest.mock import Mock

import ape_test.accounts
import eth_utils.address
import requests
from ape.api import NetworkAPI, PluginConfig, ProviderAPI
from ape.contracts import ContractContainer
from ape.contracts.base import ContractMethodHandler
from ape.managers.networks import NetworkManager, NodeProcessMap
from ape.managers.project import ContractManager
from ape_ethereum import Ethereum
from ape_ethereum.trace import Trace
from ape_ethereum.transactions import TransactionType
from ape_foundry.provider import FoundryProvider
from ethpm_types import ContractType

from tests.support.chain.direct_node import ask_directly
from tests.support.servers.ports import standing_ports

BLOCK_GAS: Final = 30_000_000
"""The most that a transaction may use: all that Anvil lets into a block."""

MAX_FEE: Final = 10**10
"""In wei for a unit of gas. Anvil asks 10⁹ at first and then ever less, or nothing at all."""

PAST_STATES: Final = 1_000
"""The number of blocks whose state a test can read."""


def make_lean() -> None:
    """Patch ape with known facts."""
    _read_settings_once()
    _look_up_contracts_once()
    _derive_accounts_once()
    _check_addresses_once()
    _ask_for_no_proxies()
    _ask_the_node_less()
    _start_lean_anvil()
    _start_at_a_free_port()
    _list_no_nodes()
    ask_directly()


def _read_settings_once() -> None:
    """The settings do not change; ape reads them from the environment several times per
    transaction.
    """
    of_provider, of_network = ProviderAPI.settings.fget, NetworkAPI.config.fget
    settings: dict[tuple[type, str], PluginConfig] = {}
    configs: dict[tuple[str, str], PluginConfig] = {}

    def settings_of(provider: ProviderAPI) -> PluginConfig:
        key = type(provider), repr(provider.provider_settings)
        if key not in settings:
            settings[key] = of_provider(provider)
        return settings[key]

    def config_of(network: NetworkAPI) -> PluginConfig:
        key = network.ecosystem.name, network.name
        if key not in configs:
            configs[key] = of_network(network)
        return configs[key]

    ProviderAPI.settings = property(settings_of)
    NetworkAPI.config = property(config_of)


def _look_up_contracts_once() -> None:
    """Ape checks the sources for changes each time; they do not change during the tests."""
    look_up = ContractManager.get
    known: dict[tuple[Path, str], ContractContainer] = {}

    def get(self: ContractManager, name: str, **options: bool) -> ContractContainer | None:
        key = self.project.path, name
        if key not in known:
            found = look_up(self, name, **options)
            if found is None:
                return None
            known[key] = found
        return known[key]

    ContractManager.get = get


def _derive_accounts_once() -> None:
    """Ape derives all keys from the mnemonic whenever it lists the accounts."""
    ape_test.accounts.generate_dev_accounts = cache(ape_test.accounts.generate_dev_accounts)


def _check_addresses_once() -> None:
    """Ape computes an address's checksum several times for each call."""
    checksum = eth_utils.address.to_checksum_address
    of_text = cache(checksum)
    eth_utils.address.to_checksum_address = lambda value: (
        of_text(value) if type(value) is str else checksum(value)
    )


def _ask_for_no_proxies() -> None:
    """Requests would check the environment for proxies before every call of the local node."""
    build = requests.Session.__init__

    def init(self: requests.Session) -> None:
        build(self)
        self.trust_env = False

    requests.Session.__init__ = init


def _ask_the_node_less() -> None:
    is_equal = ContractType.__eq__
    known: dict[type, dict[str, object]] = {
        FoundryProvider: {"max_gas": BLOCK_GAS, "base_fee": MAX_FEE, "priority_fee": 0},
        Ethereum: {"default_transaction_type": TransactionType.DYNAMIC},
        ContractMethodHandler: {"_validate_is_contract": lambda _: None},
        # Ape would show the trace of every refused transaction.
        Trace: {"show": lambda *_arguments, **_options: None},
        # For every instance, ape formats the whole type and compares it with itself.
        ContractType: {
            "__str__": lambda contract: str(contract.name),
            "__eq__": lambda one, other: one is other or is_equal(one, other),
        },
    }
    for owner, answers in known.items():
        for name, answer in answers.items():
            setattr(owner, name, answer)


def _start_at_a_free_port() -> None:
    """Ape picks a port without checking it; if it is in use, Anvil exits and ape waits in vain."""
    start = FoundryProvider._start

    def start_there(self: FoundryProvider) -> None:
        if self._host == "auto":
            self._host = f"http://127.0.0.1:{standing_ports(1)[0]}"
        start(self)

    FoundryProvider._start = start_there


def _list_no_nodes() -> None:
    """Ape lists its nodes in a file in the home folder, without a lock. Workers that start or end
    together can damage it, and then no test starts any more."""
    nodes = Mock(spec=NodeProcessMap)
    NetworkManager.running_nodes = property(lambda _: nodes)


def _start_lean_anvil() -> None:
    """Keep past states in memory. Otherwise Anvil writes the whole state to disk for every block.

    Do not record transaction traces, which no test reads.
    """
    build = FoundryProvider.build_command

    def build_command(self: FoundryProvider) -> list[str]:
        command = [part for part in build(self) if part != "--steps-tracing"]
        return [*command, "--prune-history", str(PAST_STATES)]

    FoundryProvider.build_command = build_command
