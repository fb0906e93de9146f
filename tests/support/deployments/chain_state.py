"""Creates the chain state for tests with reporters, with the real deployment code."""

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from rackstream.chain import deployments
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.rules import NEW_SWITCH_OVERS
from rackstream.domain.types import LOCAL_CHAIN_ID, Address, ClusterId
from rackstream.own.platform.rollout import RoleHolders
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import Anvil, rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.chain.ape_chain import connected
from tests.support.contracts.scenario import SHARE, Scenario
from tests.support.deployments import reporter_setup
from tests.support.deployments.record import deploy_system
from tests.support.measuring.reporting import GENESIS, ChainState
from tests.support.servers.ports import standing_ports

OpenClusters = Callable[[Scenario, Mapping[ClusterId, GpuSet]], None]


def open_in_turn(scenario: Scenario, gpu_sets: Mapping[ClusterId, GpuSet]) -> None:
    """Create a live cluster for each GPU set."""
    from ape import accounts

    for cluster_id, gpus in gpu_sets.items():
        made, _ = scenario.live_cluster(
            [accounts.test_accounts[10]],
            [1_000 * SHARE],
            gpuSetRoot=gpus.root,
            gpuCount=len(gpus),
        )
        assert made == cluster_id


def name_reporters(
    scenario: Scenario, reporters: Sequence[Account] = dev_accounts.REPORTERS
) -> None:
    """Register the reporters, unless they are registered."""
    operators = [reporter_setup.account_of(reporter) for reporter in reporters]
    reporter_setup.set_up(scenario.system, operators, scenario.deployer, scenario.registrar)


def make_chain_state(
    folder: Path,
    gpu_sets: Mapping[ClusterId, GpuSet],
    open_clusters: OpenClusters = open_in_turn,
    *,
    genesis: int = GENESIS,
    reporters: Sequence[Account] = dev_accounts.REPORTERS,
) -> ChainState:
    """Save a chain state in `folder`, with a live cluster for each GPU set and the reporters.

    If `genesis` is before GENESIS, `open_clusters` must advance the time to GENESIS.
    """
    from ape import accounts

    (port,) = standing_ports(1)
    anvil = Anvil(port, folder / "anvil.json", folder / "anvil.log", genesis_time=genesis)
    anvil.start()
    try:
        with connected(anvil.url):
            actors = accounts.test_accounts
            deployer, admin, issuer = actors[0], actors[1], actors[7]
            system = deploy_system(deployer, RoleHolders.all_to(admin.address))
            scenario = Scenario(system, deployer, admin, admin, issuer, actors[8], actors[9])
            open_clusters(scenario, gpu_sets)
            name_reporters(scenario, reporters)
            oracle = Address(str(system.oracle.address))
            named = {
                "MetricsOracle": oracle,
                "ClusterRegistry": Address(str(system.registry.address)),
                "ReporterRegistry": Address(str(system.reporter_registry.address)),
                "Disputes": Address(str(system.disputes.address)),
                "IdentityRegistry": Address(str(system.identity.address)),
                "Authority": Address(str(system.authority.address)),
                "RelatedParties": Address(str(system.related.address)),
                "CapitalProceeds": Address(str(system.capital.address)),
                "Waterfall": Address(str(system.waterfall.address)),
                "ModelRegistry": Address(str(system.models.address)),
                "InferencePayments": Address(str(system.payments.address)),
                "X402Settler": Address(str(system.settler.address)),
            }
            stablecoin = Address(str(system.stablecoin.address))
        anvil.checkpoint()
        newest = rpc(port, "eth_getBlockByNumber", "latest", False)
    finally:
        anvil.stop()
    # There are no reports before this block, so reporters start indexing here.
    block, blank = int(newest["number"], 16), "0x" + "00" * 32
    deployments.save(
        folder / "deployments",
        Deployment(
            LOCAL_CHAIN_ID,
            stablecoin,
            contracts={
                name: ContractRecord(address, block, blank, {}, blank, blank)
                for name, address in named.items()
            },
            switch_overs=NEW_SWITCH_OVERS,
        ),
    )
    return ChainState(
        folder / "anvil.json",
        folder / "deployments",
        oracle,
        int(newest["timestamp"], 16),
        gpu_sets,
    )
