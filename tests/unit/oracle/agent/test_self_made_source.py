"""The synthetic source, with only the settings that the manual names."""

from rackstream.base.settings.agent import AgentSettings, SourceKind
from rackstream.oracle.agent.__main__ import _trace_source

NOW_MS = 1_800_000_000_000


async def test_collect__no_anchor__sends_samples_of_now():
    source = _trace_source(AgentSettings.model_construct(source=SourceKind.SELF_MADE), None)
    samples = []
    for minute in range(4):
        samples += (await source.collect(NOW_MS + minute * 60_000)).samples
    assert samples
    assert min(sample.at_ms for sample in samples) >= NOW_MS
