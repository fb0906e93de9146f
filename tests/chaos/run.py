"""A whole run: the stage, the system on it, the replay, the reckoning."""

import time
from collections import Counter
from collections.abc import Callable, Mapping
from pathlib import Path
from tempfile import TemporaryDirectory

from rackstream.domain.types import ClusterId
from rackstream.host.machine.postgres import Postgres
from rackstream.kit.processes import run_stopped_by_signals
from tests.chaos import telemetry
from tests.chaos.drawing import drawn
from tests.chaos.faults import Kill
from tests.chaos.reckoning import Reckoning
from tests.chaos.replay import Replay
from tests.chaos.report import Report
from tests.chaos.schedule import Scale, Schedule
from tests.chaos.staging import staged
from tests.chaos.system import running
from tests.support.measuring.reporting import ChainState


def run(seed: int, scale: Scale, folder: Path, tell: Callable[[str], None]) -> Report:
    """`folder`, which is empty, gets the logs. `tell` is given a line for each fault."""
    measured = telemetry.drawn(seed, scale.epochs, folder)
    schedule = drawn(seed, scale)
    stage = staged(folder, {cluster: one.gpus for cluster, one in measured.items()}, schedule)
    # Short, and where the user of root's server may enter: see `rackstream.base.store.embedded`.
    with TemporaryDirectory(prefix="rackstream-postgres-") as data:
        postgres = Postgres(Path(data) / "data")
        postgres.start()
        try:
            return run_stopped_by_signals(
                _replay(schedule, stage, measured, postgres, folder, tell)
            )
        finally:
            postgres.stop()


async def _replay(
    schedule: Schedule,
    stage: ChainState,
    measured: Mapping[ClusterId, telemetry.Telemetry],
    postgres: Postgres,
    folder: Path,
    tell: Callable[[str], None],
) -> Report:
    world_folder = folder / "world"
    world_folder.mkdir()
    started = time.monotonic()
    async with running(stage, measured, schedule, postgres, world_folder) as system:
        replay = Replay(
            system, schedule, lambda line: tell(f"{time.monotonic() - started:6.1f} s  {line}")
        )
        figures = {"epochs": 0}
        try:
            await replay.run()
            reckoning = Reckoning(system, measured)
            wrong = await reckoning.wrong()
            figures["acknowledgements"] = reckoning.acknowledgements
        except AssertionError as failure:
            wrong = [str(failure)]
        killed = Counter(
            strike.target.rpartition("-")[0] or strike.target
            for strike in replay.struck
            if strike.fault == Kill.name
        )
        figures |= {"epochs": replay.epochs} | {
            f"{kind} killed": count for kind, count in sorted(killed.items())
        }
        figures["loops crashed"] = sum(
            reporter.log().count('"loop crashed"') for reporter in system.world.reporters
        )
        endings = tuple(
            f"{ending.name}: {ending.status} {ending.last_line}" for ending in system.endings
        )
        return Report(
            schedule,
            tuple(replay.struck),
            tuple(replay.survived),
            figures,
            endings,
            tuple(wrong),
            time.monotonic() - started,
        )
