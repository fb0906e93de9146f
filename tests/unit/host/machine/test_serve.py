"""Files that change while `serve` runs."""

import asyncio
import time
from dataclasses import replace
from unittest.mock import Mock

from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.host.machine import config, programs, serve
from rackstream.host.machine.keystores import ensure_key
from rackstream.own.clusters import gpu_manifests
from tests.support.cli.hosting import run


def test_agent_set_up__reloaded__changes_only_with_the_agents_settings(path, deployer, monkeypatch):
    deployer.transfer(ensure_key(path.with_name("keys"), "owner"), 10**19)
    assert run("apply --yes").exit_code == 0
    file = replace(
        config.read(path),
        services={"agent": {"source": "push"}},
        platform="http://127.0.0.1/platform.json",
    )
    file.data.mkdir(exist_ok=True)
    # After a restore, the agent's first sequence number depends on the clock.
    (file.data / programs.RESTORED_FILE).write_text("1")
    before = serve._agent_set_up(file)

    other_gpus = GpuSet(file.gpus.cluster_id, [replace(gpu, uuid="GPU-b") for gpu in file.gpus])
    assert serve._agent_set_up(replace(file, listed=other_gpus)) != before
    assert serve._agent_set_up(replace(file, rpc_url="http://127.0.0.1:1")) != before
    assert serve._agent_set_up(replace(file, services={})) != before

    # Neither the clock nor a setting that is not the agent's counts as a change.
    tomorrow = time.time() + 86_400
    monkeypatch.setattr(programs, "time", Mock(time=lambda: tomorrow))
    assert serve._agent_set_up(replace(file, weekly_cap_wei=1)) == before


def test_watch__manifest_is_briefly_missing__submits_it_afterwards(path, monkeypatch):
    file = replace(config.read(path), services={"reporter": {}})
    saved = file.manifest.rename(path.with_name("saved"))
    submitted = []
    monkeypatch.setattr(serve, "_POLL_SECONDS", 0)
    monkeypatch.setattr(serve, "_is_pause_requested", lambda _: bool(submitted))
    monkeypatch.setattr(gpu_manifests, "submit", lambda _url, gpus, _: submitted.append(gpus.root))

    async def watch():
        # The file returns after the first round.
        asyncio.get_running_loop().call_soon(saved.rename, file.manifest)
        await serve._watch(file, [], print)

    asyncio.run(watch())

    assert submitted == [file.gpus.root]
