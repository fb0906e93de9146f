"""Starting and stopping a reporter, and the errors that prevent a start."""

import asyncio
import shutil
import tempfile
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain import deployments
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.simulate.localnet import dev_accounts
from tests.support.measuring.reporting import ChainState, ReporterNetwork, ReporterProcess, opened
from tests.support.servers.ports import standing_ports
from tests.support.servers.relay import Forward, Message, Relay, honest


@pytest.fixture
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path: Path
) -> AsyncIterator[ReporterNetwork]:
    """One reporter that is not started yet."""
    async with opened(chain_state, postgres, tmp_path) as network:
        network.prepare_reporters(dev_accounts.REPORTERS[:1])
        yield network


@pytest.fixture
def reporter(network: ReporterNetwork) -> ReporterProcess:
    return network.reporters[0]


async def exit_code_of(reporter: ReporterProcess) -> int:
    return await asyncio.to_thread(reporter.ended)


async def test_main__no_database_configured__starts_and_stops_its_own(network, reporter):
    # A short path outside pytest's folder: PostgreSQL listens on a Unix socket there, and does not
    # run as root.
    folder = Path(tempfile.mkdtemp(prefix="rackstream-reporter-"))
    try:
        reporter.set(RACKSTREAM_ORACLE_DATABASE_URL=None, RACKSTREAM_ORACLE_DATA_DIR=str(folder))
        reporter.start()
        await network.ready()
        assert (folder / "postgres" / "postmaster.pid").exists()
        assert await asyncio.to_thread(reporter.end) == 0
        assert not (folder / "postgres" / "postmaster.pid").exists()
    finally:
        shutil.rmtree(folder)


async def test_main__started_before_its_chain__waits_for_it(network, reporter):
    await asyncio.to_thread(network.anvil.stop)
    reporter.start()

    async def is_waiting() -> bool:
        answer = await network.get(reporter, "/readyz")
        return answer.status_code == 503 and "not been able to read" in answer.json()["chain"]

    await network.until(is_waiting, "not ready without a chain")
    assert (await network.get(reporter, "/livez")).status_code == 200
    starting = await network.get(reporter, "/v1/clusters")
    assert starting.status_code == 503
    assert starting.json()["code"] == "not-started"
    await asyncio.to_thread(network.anvil.start)
    await network.ready()


async def test_main__started_before_the_node_is_synchronised__waits_for_it(network, reporter):
    async def answer_calls_with_nothing(request: Message, forward: Forward) -> Message:
        answer = await forward(request)
        if b'"eth_call"' in request.body:
            return answer.with_body(b'{"jsonrpc":"2.0","id":1,"result":"0x"}')
        return answer

    relay = Relay(network.anvil.port)
    relay.behaviour = answer_calls_with_nothing
    await relay.start()
    reporter.set(RACKSTREAM_RPC_URL=relay.url)
    reporter.start()

    async def has_decided() -> bool:
        return "start is delayed" in reporter.log() or not reporter.is_alive

    await network.until(has_decided, "the reporter has asked")
    assert reporter.is_alive
    assert "0 bytes as the result of" in reporter.log()
    relay.become(honest)
    await network.ready()
    await relay.close()


async def test_main__first_of_two_nodes_down__uses_the_second(network, reporter):
    (unused_port,) = standing_ports(1)
    reporter.set(
        RACKSTREAM_ORACLE_RPC_URL=f"http://127.0.0.1:{unused_port}/secret-path,{network.anvil.url}"
    )
    reporter.start()
    await network.ready()

    async def metrics_show_switch() -> bool:
        metrics = (await network.get(reporter, "/metrics")).text
        return (
            'rackstream_node_usable{node="1"} 0.0' in metrics
            and 'rackstream_node_usable{node="2"} 1.0' in metrics
            and "rackstream_node_switches_total 1.0" in metrics
        )

    await network.until(metrics_show_switch, "the metrics say which node works")
    assert "node switched" in reporter.log()
    assert f"127.0.0.1:{unused_port}" in reporter.log()
    assert "secret-path" not in reporter.log()


@pytest.mark.parametrize(
    ("variable", "value", "words"),
    [
        ("RACKSTREAM_ORACLE_KEY", None, "either a key"),
        ("RACKSTREAM_RPC_URL", None, "RACKSTREAM_ORACLE_RPC_URL"),
        ("RACKSTREAM_ORACLE_DEPLOYMENTS_DIR", "/nowhere", "not deployed on chain 31337"),
    ],
)
async def test_main__setting_missing_or_invalid__exits_and_names_it(
    reporter, variable, value, words
):
    reporter.set(**{variable: value})
    reporter.start()
    assert await exit_code_of(reporter) == 2
    assert words in reporter.log()


@pytest.mark.parametrize("name", ["RelatedParties", "X402Settler", "the stablecoin"])
async def test_main__deployment_record_incomplete__exits_and_names_the_contract(
    network, reporter, tmp_path, name
):
    deployment = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID)
    left = {other: record for other, record in deployment.contracts.items() if other != name}
    stablecoin = None if name == "the stablecoin" else deployment.stablecoin
    deployments.save(
        tmp_path / "record", replace(deployment, contracts=left, stablecoin=stablecoin)
    )
    reporter.set(RACKSTREAM_ORACLE_DEPLOYMENTS_DIR=str(tmp_path / "record"))
    reporter.start()
    assert await exit_code_of(reporter) == 2
    assert f"not deployed on chain 31337: {name}" in reporter.log()


async def test_main__database_of_another_reporter__exits_and_names_it(network, reporter):
    reporter.start()
    await network.ready()
    reporter.kill()
    other = dev_accounts.REPORTERS[1]
    reporter.set(RACKSTREAM_ORACLE_KEY="0x" + other.key.hex())
    reporter.start()
    assert await exit_code_of(reporter) == 2
    assert f"belongs to account {reporter.account.address}" in reporter.log()
    assert other.key.hex() not in reporter.log()


async def test_main__second_process_on_the_database__exits(network, reporter):
    reporter.start()
    await network.ready()
    second = ReporterProcess(
        reporter.account, 0, dict(reporter.environment), network.folder / "second.log"
    )
    second.set(RACKSTREAM_ORACLE_PORT="0")
    second.start()
    try:
        assert await exit_code_of(second) == 2
        assert "another process uses database" in second.log()
        assert await network.is_ready(reporter)
    finally:
        second.kill()


async def test_main__port_taken__exits_and_names_it(network, reporter):
    reporter.start()
    await network.ready()
    second = ReporterProcess(
        reporter.account, 0, dict(reporter.environment), network.folder / "second.log"
    )
    second.start()
    try:
        assert await exit_code_of(second) == 2
        assert f"cannot listen on 127.0.0.1:{reporter.url.rpartition(':')[2]}" in second.log()
    finally:
        second.kill()
