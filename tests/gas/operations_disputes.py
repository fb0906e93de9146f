"""Gas of disputing figures: whole transactions."""

from ape import chain
from ape.api import AccountAPI

from tests.support.contracts.disputes import (
    CHALLENGE_BOND,
    WINDOW,
    DisputeContracts,
    Gpu,
    GpuTree,
    changed,
    end_of,
    evidence_of,
    samples_between,
    with_samples,
)
from tests.support.contracts.oracle import Figures, ReporterGroup
from tests.support.contracts.reporters import Operators, key_of
from tests.support.contracts.scenario import SHARE, Scenario, travel_to
from tests.support.contracts.system import System

CLUSTERS = 100
SAMPLES = 4_096
MJ_PER_WH = 3_600_000

LIMITS = {"challenge": 200_000, "refute_by_energy": 200_000, "refute_by_hardware": 200_000}
"""What the operations may cost at most."""


def measure(
    scenario: Scenario,
    operators: Operators,
    holder: AccountAPI,
    arbiter: AccountAPI,
    challenger: AccountAPI,
) -> dict[str, int]:
    """A challenge, a ruling, a penalty over a report of a hundred clusters, and refutations by the
    registered power and by two of 4,096 samples; of a cluster each, by somebody who is owed
    nothing yet.
    """
    system: System = operators.system
    agent = str(challenger.address)
    tree = GpuTree((Gpu("GPU-a", agent), Gpu("GPU-b", agent)))
    ids = [scenario.live_cluster([holder], [SHARE], gpuSetRoot=tree.root)[0] for _ in range(3)]
    epoch = int(system.registry.epochRange(ids[0]).firstEpoch)
    system.oracle.setDisputeWindow(WINDOW, sender=operators.oracle_admin)
    scenario.give_usd(challenger, 2 * CHALLENGE_BOND)
    system.stablecoin.approve(system.disputes, 2 * CHALLENGE_BOND, sender=challenger)
    keys = tuple(key_of(address) for address in operators.addresses)
    group = ReporterGroup(system.oracle, keys, challenger)
    dispute_setup = DisputeContracts(operators, group, system.disputes, arbiter, challenger)

    # Clusters beyond those that are live are skipped, and make the report as long as a real one.
    others = range(ids[-1] + 1, ids[-1] + 1 + CLUSTERS - 2)
    long = group.report(epoch, ids[0], Figures(ids[1], energy_wh=10**6), *others)
    dispute_setup.post(long)
    gas = {"challenge": int(dispute_setup.challenge(long).gas_used)}
    receipt = dispute_setup.rule(long, changed(long, energy_wh=1), blamed=True)
    gas["rule"] = int(receipt.gas_used)
    gas[f"penalise_{CLUSTERS}"] = int(
        dispute_setup.penalise(long, key_of(operators.addresses[-1])).gas_used
    )
    receipt = system.disputes.refuteByHardware(long.root, ids[1], epoch, sender=challenger)
    gas["refute_by_hardware"] = int(receipt.gas_used)

    readings = [(number * 3_600 // SAMPLES, number * MJ_PER_WH) for number in range(SAMPLES)]
    samples = samples_between(tree.gpus[0], epoch, readings)
    sampled = with_samples(group.report(epoch, Figures(ids[2], 1)), samples)
    dispute_setup.post(sampled)
    evidence = evidence_of(sampled, tree, 0, (0, SAMPLES - 1))
    receipt = system.disputes.refuteByEnergy(
        sampled.root, ids[2], epoch, evidence, sender=challenger
    )
    gas["refute_by_energy"] = int(receipt.gas_used)
    return gas


def measure_finalize(
    scenario: Scenario, operators: Operators, holder: AccountAPI, sender: AccountAPI
) -> dict[str, int]:
    """Count an undisputed hour of a cluster that was reported before, after its window."""
    system: System = operators.system
    cluster, _ = scenario.live_cluster([holder], [SHARE])
    epoch = int(system.registry.epochRange(cluster).firstEpoch)
    keys = tuple(key_of(address) for address in operators.addresses)
    group = ReporterGroup(system.oracle, keys, sender)
    gas = 0
    for number in range(2):
        travel_to(max(end_of(epoch + number), int(chain.blocks.head.timestamp)))
        group.post(group.report(epoch + number, Figures(cluster, energy_wh=10**6)))
        travel_to(int(chain.blocks.head.timestamp) + WINDOW)
        receipt = system.oracle.finalize(cluster, 48, sender=sender)
        assert len(group.events(receipt, "FiguresFinal")) == 1
        gas = int(receipt.gas_used)
    return {"finalize_1": gas}
