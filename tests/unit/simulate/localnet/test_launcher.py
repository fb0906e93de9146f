"""Forking the services of a local system."""

import os
import signal
import subprocess
import sys

import pytest

from rackstream.simulate.localnet.launcher import _can_fork, _Forked


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux forks")
def test_forking__python_lacks_pidfd_functions__still_watches_and_stops_a_process(monkeypatch):
    monkeypatch.delattr(os, "pidfd_open", raising=False)
    monkeypatch.delattr(signal, "pidfd_send_signal", raising=False)
    assert _can_fork()

    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
        forked = _Forked(child.pid)
        assert forked.poll() is None
        forked.terminate()
        assert forked.wait(60) == 0
    assert child.returncode == -signal.SIGTERM

    # A signal to a process that has ended is no error.
    forked.kill()
