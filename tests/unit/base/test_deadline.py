"""A time limit grows with the machine's load, and still ends."""

import os
from types import SimpleNamespace

import pytest

from rackstream.base import deadline


@pytest.mark.parametrize(
    ("slowdown", "waited", "has_passed"),
    [(1, 59, False), (1, 61, True), (20, 1_199, False), (20, 1_201, True)],
)
def test_has_passed__a_minute__is_stretched_by_the_slowdown(
    monkeypatch, slowdown, waited, has_passed
):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr(deadline, "time", clock)
    monkeypatch.setattr(deadline, "slowdown", lambda: slowdown)
    minute = deadline.Deadline(60)
    clock.monotonic = lambda: waited
    assert minute.has_passed() is has_passed


def test_slowdown__twenty_processes_for_each_core__is_at_least_twenty(monkeypatch):
    monkeypatch.setattr(os, "getloadavg", lambda: (20 * os.cpu_count(), 0, 0))
    assert deadline.slowdown() >= 20
