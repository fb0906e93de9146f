"""What `rackstream up` prints while its start is slow."""

from pathlib import Path
from queue import Queue
from types import SimpleNamespace

from rackstream.simulate.up import narrator
from rackstream.simulate.up.narrator import Narrator


def test_narrator__step_blocks_in_silence__names_it_again_and_again(monkeypatch):
    monkeypatch.setattr(narrator, "_SILENCE_SECONDS", 0.01)
    lines = Queue()
    told = Narrator(SimpleNamespace(print=lambda line, **_: lines.put(line)), Path("out/logs"))
    told.note_step("gateway is not ready: no cluster is live")

    with told:
        printed = [lines.get(timeout=60) for _ in range(2)]

    expected = "still starting: gateway is not ready: no cluster is live (logs: out/logs)"
    assert all(line.endswith(expected) for line in printed)
