"""The stage of a replay: what was announced before its first epoch is on chain."""

from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace

from rackstream.chain import deployments
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import LOCAL_CHAIN_ID, ClusterId, Epoch
from rackstream.simulate.localnet import dev_accounts
from tests.chaos.faults import CHANGES
from tests.chaos.schedule import ANNOUNCED, NOTICE_EPOCHS, OFFSETS, Schedule
from tests.support.contracts.scenario import Scenario, travel_to
from tests.support.deployments.chain_state import make_chain_state, name_reporters, open_in_turn
from tests.support.features.disputes import PlanRunner
from tests.support.measuring.reporting import FIRST_EPOCH, GENESIS, ChainState


def staged(folder: Path, gpu_sets: Mapping[ClusterId, GpuSet], schedule: Schedule) -> ChainState:
    """In `folder`. The reporters are named first, the clusters are opened after the notices."""
    announcements = {kind.name: kind().announcement for kind in CHANGES}
    operators = {reporter.name: reporter for reporter in dev_accounts.REPORTERS}

    def announce_and_open(scenario: Scenario, gpu_sets: Mapping[ClusterId, GpuSet]) -> None:
        name_reporters(scenario)
        system = scenario.system
        # The stage's own record is written later.
        records = {
            name: ContractRecord(contract.address, 0, "", {}, "", "")
            for name, contract in system.by_name().items()
        }
        early = Deployment(LOCAL_CHAIN_ID, system.stablecoin.address, records)
        deployments.save(folder / "early", early)
        acting = SimpleNamespace(**vars(system), plan_runner=PlanRunner(folder / "early"))
        for notice in schedule.notices:
            if notice.epoch < 0:
                travel_to(epoch_start(Epoch(FIRST_EPOCH + notice.epoch)) + OFFSETS[ANNOUNCED])
                announcements[notice.fault](operators, notice)(acting)
        travel_to(GENESIS)
        open_in_turn(scenario, gpu_sets)

    genesis = epoch_start(Epoch(FIRST_EPOCH - NOTICE_EPOCHS - 1))
    return make_chain_state(folder, gpu_sets, announce_and_open, genesis=genesis)
