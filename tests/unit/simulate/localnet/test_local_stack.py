"""What a continued run does with the time since the last one."""

import time
from typing import cast
from unittest.mock import Mock

import pytest

from rackstream.domain.telemetry.epochs import epoch_at, epoch_end
from rackstream.domain.types import CLOSE_SECONDS, Epoch
from rackstream.simulate.localnet.local_chain import LocalChain
from rackstream.simulate.localnet.workspace import Workspace
from rackstream.simulate.up import local_stack, saved_run
from rackstream.simulate.up.catching_up import pass_downtime
from rackstream.simulate.up.local_stack import Options
from rackstream.simulate.up.saved_run import StateRefused
from tests.support.servers.ports import standing_ports

LAST_EPOCH = Epoch(480_000)
"""In which the last run ended, half an hour before its end."""


class Chain:
    """A clock, and reporters that report an hour once it is closed."""

    def __init__(self, reported_epoch: int) -> None:
        self.time = epoch_end(LAST_EPOCH) - 1_800
        self.reported_epoch = reported_epoch
        self.moves: list[int] = []

    async def now(self) -> int:
        return self.time

    async def move_to(self, at: int) -> None:
        self.time = max(self.time, at)
        self.moves.append(at)

    async def checkpoint(self) -> None:
        """Nothing is lost here."""

    async def settle(self) -> None:
        if self.time >= epoch_end(Epoch(self.reported_epoch + 1)) + CLOSE_SECONDS:
            self.reported_epoch += 1


async def resume_after(
    chain: Chain, hours_later: int, monkeypatch: pytest.MonkeyPatch
) -> tuple[int, list[str]]:
    """When it is now, and what was said."""
    now = chain.time + hours_later * 3_600
    monkeypatch.setattr(time, "time", lambda: float(now))
    messages: list[str] = []
    local = cast(LocalChain, chain)
    await pass_downtime(local, chain.settle, lambda: chain.reported_epoch, messages.append)
    return now, messages


async def test_pass_downtime__days__the_last_hour_is_reported_before_the_clock_jumps(monkeypatch):
    """The previous run ended in the middle of LAST_EPOCH, which is not reported yet."""
    chain = Chain(reported_epoch=LAST_EPOCH - 1)
    now, messages = await resume_after(chain, hours_later=120, monkeypatch=monkeypatch)
    assert chain.moves[0] == epoch_end(LAST_EPOCH) + CLOSE_SECONDS
    assert chain.reported_epoch == LAST_EPOCH
    assert chain.time == now
    assert messages == ["119 missed hours count as downtime; they are reported in the background"]


async def test_pass_downtime__same_hour__only_the_clock_moves(monkeypatch):
    chain = Chain(reported_epoch=LAST_EPOCH - 1)
    now, messages = await resume_after(chain, hours_later=0, monkeypatch=monkeypatch)
    assert chain.moves == [now]
    assert chain.reported_epoch == LAST_EPOCH - 1
    assert messages == []


async def test_pass_downtime__ended_amid_thousands_of_missed_hours__none_is_waited_for(monkeypatch):
    chain = Chain(reported_epoch=LAST_EPOCH - 3_000)
    now, messages = await resume_after(chain, hours_later=24, monkeypatch=monkeypatch)
    assert chain.moves == [now]
    missed = epoch_at(now) - 1 - (LAST_EPOCH - 3_000)
    assert messages == [
        f"{missed:,} missed hours count as downtime; they are reported in the background"
    ]


def test_saved__another_chain_is_named__the_run_is_kept(tmp_path, monkeypatch):
    workspace = Workspace(tmp_path)
    saved_run.begin(workspace)
    run = saved_run.SavedRun(1, LAST_EPOCH, "0x", 1)
    monkeypatch.setattr(saved_run, "load", lambda _: run)
    reporter, gateway, web = standing_ports(3)
    options = Options(
        trace=None,
        requests=None,
        rpc_url="http://127.0.0.1:8545",
        database_url=None,
        anvil_port=1,
        reporter_port=reporter,
        gateway_port=gateway,
        web_port=web,
        price_usd6=1,
        workspace=workspace,
        deployments=tmp_path,
        is_fresh=False,
    )
    with pytest.raises(StateRefused, match="--rpc-url and --database-url cannot be used"):
        local_stack._saved(options)

    assert (workspace.state / "run.json").exists()


def test_admissions_port__after_the_pages__is_taken_unless_another_service_needs_it():
    reporter, web, following = standing_ports(3)
    ports = {"anvil_port": 1, "reporter_port": reporter, "web_port": web}

    assert local_stack._admissions_port(Mock(**ports, gateway_port=2)) == following
    assert local_stack._admissions_port(Mock(**ports, gateway_port=following)) != following
