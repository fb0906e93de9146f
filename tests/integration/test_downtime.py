"""Hours in which nothing ran: neither reporters nor agents."""

from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.types import CLOSE_SECONDS, Epoch
from rackstream.oracle.server.samples.manifests import LOST_AFTER_SECONDS
from tests.support.measuring.reporting import CLUSTER, FIRST_EPOCH, GPU_SETS, opened

MISSED_HOURS = 30


async def test_report__everything_away_for_over_a_day__each_missed_hour_is_downtime(
    chain_state, postgres, tmp_path
):
    async with opened(chain_state, postgres, tmp_path) as network:
        await network.up()
        await network.measure(FIRST_EPOCH)
        await network.reported(FIRST_EPOCH)
        for reporter in network.reporters:
            reporter.kill()
        last = Epoch(FIRST_EPOCH + MISSED_HOURS)
        await network.move_to(epoch_end(last) + CLOSE_SECONDS)
        for reporter in network.reporters:
            reporter.start()
        # Reporters catch up an hour at a time: each ten hours have their own time limit.
        for epoch in range(FIRST_EPOCH + 10, last + 1, 10):
            reading = await network.reported(Epoch(epoch))
        gpu_seconds_per_hour = len(GPU_SETS[CLUSTER]) * 3_600
        assert reading.contracted_gpu_seconds == (1 + MISSED_HOURS) * gpu_seconds_per_hour
        assert reading.available_gpu_seconds == gpu_seconds_per_hour


async def test_report__nobody_has_the_manifest__hours_without_gpus_after_a_week(
    chain_state, postgres, tmp_path
):
    """Two hours are given up without GPUs. Then the manifest is found, and later hours count."""
    async with opened(chain_state, postgres, tmp_path) as network:
        network.add_reporters()
        await network.ready()
        await network.move_to(epoch_end(Epoch(FIRST_EPOCH + 1)) + LOST_AFTER_SECONDS)
        reading = await network.reported(Epoch(FIRST_EPOCH + 1))
        assert reading.epoch == FIRST_EPOCH + 1
        assert reading.contracted_gpu_seconds == 0
        assert reading.available_gpu_seconds == 0
        # A manifest that is found after all lets the other hours follow at once.
        await network.give_manifests()
        reading = await network.reported(Epoch(FIRST_EPOCH + 3))
        hours = reading.epoch - (FIRST_EPOCH + 1)
        assert reading.contracted_gpu_seconds == hours * len(GPU_SETS[CLUSTER]) * 3_600
