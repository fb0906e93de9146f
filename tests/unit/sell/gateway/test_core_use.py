"""The gateway's use of its core, and what `status` says about it."""

import asyncio

import pytest
from prometheus_client.parser import text_string_to_metric_families

from rackstream.host.machine.checks import machine
from rackstream.sell.gateway import core_use
from rackstream.sell.gateway.metrics import Metrics
from tests.support.gateway.simulated_fleet import now, simulated


@pytest.mark.parametrize(
    ("share", "seconds", "notes"), [(0.95, 301, 1), (0.95, 31, 0), (0.6, 301, 0)]
)
@simulated
async def test_watch_core__nearly_all_for_a_minute__is_noted(monkeypatch, share, seconds, notes):
    monkeypatch.setattr(core_use.time, "thread_time", lambda: share * now())
    metrics = Metrics()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(core_use.watch_core(metrics.busy.set), seconds)

    families = text_string_to_metric_families(metrics.text().decode())
    findings = machine._speed([sample for family in families for sample in family.samples])

    assert ["used 95% of its core" in finding.text for finding in findings] == [True] * notes
