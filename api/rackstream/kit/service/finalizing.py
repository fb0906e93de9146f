"""Chooses the next call that finalises a cluster's metrics, for reporters and keepers.

An acceptance test fails if too many hours after its end are final before it is evaluated. That
could happen when absent reporters catch up, and would cost the supplier its escrow. So while GPUs
await acceptance, catching up stops at the test's last hour, and a passed test is recorded first.
"""

from contextlib import suppress
from typing import Final

from rackstream.chain.contracts import ZERO_ADDRESS, Contract
from rackstream.chain.deployments import OFFERING
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted, UndecodableAnswer

MAX_EPOCHS: Final = 48
"""The maximum number of epochs finalised in one transaction. Each takes about 20,000 gas."""


async def next_finalization(platform: Platform, cluster_id: int) -> tuple[str, Step] | None:
    """Return the name of the function to call, and the call; None if no hour is due. Raises
    Unavailable or ChainError."""
    oracle = platform.oracle
    due = await oracle.finalizable(cluster_id, MAX_EPOCHS)
    if not due:
        return None
    limit = MAX_EPOCHS
    # An older Vehicle has no limit on a test's length, and a broken one must not stop the metrics.
    with suppress(ContractReverted, UndecodableAnswer):
        if vehicle := await _awaiting_acceptance(platform, cluster_id):
            last = await vehicle.read("testEndsWith")
            latest = last + await vehicle.read("MAX_EXTRA_EPOCHS")
            first, _ = await platform.registry.epoch_range(cluster_id)
            counted = max((await oracle.reading(cluster_id)).epoch, first - 1)
            if counted < last:
                limit = min(limit, last - counted)
            elif counted + due <= latest:
                limit = min(limit, latest - counted)
            elif acceptance := await _passing_test(vehicle):
                return "accept", acceptance
    text = f"Finalise the metrics of cluster {cluster_id}."
    return "finalize", oracle.step("finalize", cluster_id, limit, text=text)


async def _awaiting_acceptance(platform: Platform, cluster_id: int) -> Contract | None:
    if platform.deployment.find(OFFERING) is None:
        return None
    totals = await platform.contract(OFFERING).read("totalsOf", cluster_id)
    if totals.vehicle == ZERO_ADDRESS or totals.acceptedGpus >= totals.plannedGpus:
        return None
    return platform.contract("Vehicle", totals.vehicle)


async def _passing_test(vehicle: Contract) -> Step | None:
    step = vehicle.step("accept", text="Evaluate the acceptance test of the hardware.")
    passed = await vehicle.client.call(vehicle.address, step.data, sender=ZERO_ADDRESS)
    return step if any(passed) else None
