"""`make up`'s own process: everything stands, what dies stands up again, nothing is left behind."""

import asyncio
import json
import os
import re
import signal
import socket
import urllib.request
from functools import partial
from pathlib import Path
from typing import Any

import httpx
import openai
import pytest

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterShare, MetricsOracle, Waterfall
from rackstream.chain.views import IncomeKind, MeterReading
from rackstream.domain.types import LOCAL_CHAIN_ID, ClusterId
from rackstream.kit.processes import is_answering
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import MODEL
from rackstream.simulate.localnet.customers.leases import bill_usd6
from tests.e2e.conftest import Command, stop_and_list_survivors
from tests.e2e.owners import vote_and_enforce
from tests.e2e.visitor import invest_ask_and_claim
from tests.support.servers.forked import run_forked
from tests.support.servers.ports import standing_ports


def _get(url: str) -> dict[str, Any]:
    with urllib.request.urlopen(url, timeout=60) as answer:
        loaded: dict[str, Any] = json.load(answer)
        return loaded


def _has_printed(command: Command, words: str) -> bool:
    return words in command.text()


def _printed(text: str, label: str) -> str:
    """What stands behind a label in the list of what is where."""
    line = next(line for line in text.splitlines() if line.strip().startswith(label))
    return line.strip().removeprefix(label).strip()


def _ask(gateway: str, key: str) -> str:
    """Five tokens, paid with an API key; the receipt's id."""
    with openai.OpenAI(base_url=f"{gateway}/v1", api_key=key) as client:
        answer = client.chat.completions.with_raw_response.create(
            model=MODEL,
            messages=[{"role": "user", "content": "What is a rack?"}],
            max_tokens=5,
            extra_body={"ignore_eos": True},
        )
        assert answer.parse().choices[0].message.content
        return answer.headers["Receipt-Id"]


def _collected(gateway: str, receipt_id: str) -> bool:
    """Whether a receipt is behind a collection that is settled."""
    collection = _get(f"{gateway}/v1/receipts/{receipt_id}").get("collection")
    return collection is not None and collection["transaction"] is not None


def _rackstream(line: str) -> Any:
    done = run_forked("rackstream", *line.split(), "--json", env=os.environ)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def _assert_place_to_try(up: Command, web: str) -> None:
    clusters = _get(f"{web}/v1/clusters")["clusters"]
    assert [cluster["status"] for cluster in clusters] == ["live", "live", "funding"]
    assert len({cluster["region"] for cluster in clusters}) == 3
    assert all(int(cluster["receivedUsd6"]) for cluster in clusters[:2])
    for cluster_id in (1, 2, 3):
        parties = _get(f"{web}/v1/clusters/{cluster_id}/parties")["parties"]
        assert {party["name"].split()[-1] for party in parties} == {"(example)"}
    prospectus = (up.folder / "state" / "documents" / "prospectus-3.txt").read_bytes()
    link = re.search(
        r'href="([^"]+)">\s*<b>Download', httpx.get(f"{web}/cluster/3/offering", timeout=60).text
    )
    assert httpx.get(web + link[1], timeout=60).content == prospectus
    # The operator behind a standing offer serves a new lease by itself.
    offer = _rackstream("lease list --cluster 2")["offers"][0]["offerId"]
    _rackstream(f"lease rent {offer} --gpus 2 --hours 3 --account TEST::16 --yes")
    up.wait_until("GPUs for the lease", lambda: "gpus.example" in str(_rackstream("lease view 1")))


async def _seen(port: int, records: Path) -> tuple[MeterReading, int, tuple[int, int]]:
    """The first cluster's meters, its first holder's income, and its lease and wholesale income."""
    client = ChainClient(f"http://127.0.0.1:{port}", chain_id=LOCAL_CHAIN_ID)
    deployment = deployments.load(records, LOCAL_CHAIN_ID)
    oracle = MetricsOracle(client, deployment.address_of("MetricsOracle"))
    share = ClusterShare(client, deployment.share_of(1))
    waterfall = Waterfall(client, deployment.address_of("Waterfall"))
    try:
        reading = await oracle.reading(ClusterId(1))
        income = await waterfall.events(
            ["IncomeReceived"], from_block=0, first_indexed=[(1).to_bytes(32)]
        )
        leases = (event.fields for event in income if event.fields["kind"] == IncomeKind.LEASE)
        invoices = (
            event.fields for event in income if event.fields["ref"].startswith(b"wholesale")
        )
        paid = tuple(sum(fields["amountUsd6"] for fields in kind) for kind in (leases, invoices))
        return reading, await share.earned_usd6(dev_accounts.HOLDERS[0].address), paid
    finally:
        await client.close()


# It starts the whole system three times: ten minutes on a slow machine, beside other tests.
@pytest.mark.timeout(1_800)
@pytest.mark.chaos
def test_up__killed_interrupted_and_started_again__serves_recovers_and_continues(start, tmp_path):
    anvil_port = standing_ports(1)[0]
    reporter_port = standing_ports(4)[0]
    gateway_port = standing_ports(4)[0]
    records = tmp_path / "deployments"
    ports = {
        "anvil": anvil_port,
        "reporter": reporter_port,
        "gateway": gateway_port,
        "web": gateway_port + 2,
    }
    arguments = [f"--{name}-port={port}" for name, port in ports.items()]
    arguments.append(f"--deployments={records}")
    # The node is killed while the three past hours are replayed. Everything still starts.
    up = start("up", arguments)
    up.wait_until("the second hour", lambda: up.text().count("catching up") >= 2)
    os.kill(up.pids("anvil")[0], signal.SIGKILL)
    up.wait_until("everything up", lambda: "everything is running" in up.text())

    asyncio.run(invest_ask_and_claim(f"http://127.0.0.1:{gateway_port + 2}"))

    reporters = [f"http://127.0.0.1:{reporter_port + number}" for number in range(4)]
    for url in (f"{url}/{path}" for url in reporters for path in ("readyz", "docs")):
        up.wait_until(f"an answer of {url}", partial(is_answering, url), 60)
    # One more if an hour has ended meanwhile.
    assert up.text().count("is Final") in (3, 4)
    cluster = _get(f"{reporters[0]}/v1/clusters/1")
    assert cluster
    assert (records / "31337.json").exists()
    up.wait_until("a portfolio", partial(is_answering, _printed(up.text(), "a holder's portfolio")))
    # The loan was taken once, though the node died just after it.
    (loan,) = _get(f"http://127.0.0.1:{gateway_port + 2}/v1/clusters/1/loans")["loans"]
    assert int(loan["lentUsd6"]) == 36_000 * 10**6
    _assert_place_to_try(up, f"http://127.0.0.1:{gateway_port + 2}")

    # OpenAI's own client pays by the API key that is printed.
    assert is_answering(f"http://127.0.0.1:{gateway_port + 3}/livez"), "the admission service"
    gateway = f"http://127.0.0.1:{gateway_port}"
    key = _printed(up.text(), "an API key to try")
    receipt_id = _ask(gateway, key)
    assert _get(f"{gateway}/v1/receipts/{receipt_id}")["receipt"]["outputTokens"] == 5
    # Collected on chain: the customers' own requests run by themselves.
    up.wait_until("a collection", lambda: _collected(gateway, receipt_id), 300)
    hours = _get(_printed(up.text(), "revenue quality"))["hours"]
    assert any(int(hour["paidUsd6"]) for hour in hours)
    assert any(hour["busyGpuSeconds"] for hour in hours)
    # The gateway calls the contracts itself, so that every payer is known; none is declared.
    assert {(hour["relatedUsd6"], hour["unknownUsd6"]) for hour in hours} == {("0", "0")}

    # Each killed service is restarted, and the key and its receipt still work.
    os.kill(up.pids("rackstream.oracle")[0], signal.SIGKILL)
    up.wait_until("the reporter again", lambda: "reporter-1 is running again" in up.text())
    os.kill(up.pids("anvil")[0], signal.SIGKILL)
    up.wait_until("anvil again", lambda: up.text().count("anvil is running again") == 2)
    for name, module in (
        ("gateway", "rackstream.sell.gateway"),
        ("upstream", "rackstream.sell.ngram"),
    ):
        os.kill(up.pids(module)[0], signal.SIGKILL)
        up.wait_until(f"{name} again", partial(_has_printed, up, f"{name} is running again"))
    urls = [*reporters, gateway]
    up.wait_until("all ready", lambda: all(is_answering(f"{url}/readyz") for url in urls))
    again = _ask(gateway, key)
    assert (
        _get(f"{gateway}/v1/receipts/{again}")["receipt"]["payer"]
        == dev_accounts.CUSTOMERS[0].address
    )
    assert _get(f"{gateway}/v1/receipts/{receipt_id}")["isOpen"] is False

    def seen():
        return asyncio.run(_seen(anvil_port, records))

    # The whole system is stopped and started again. It continues, and Ctrl-C leaves no process.
    up = _assert_continues(up, partial(start, "up", arguments), seen, gateway, receipt_id)
    asyncio.run(vote_and_enforce(up, anvil_port, f"http://127.0.0.1:{gateway_port + 2}", records))
    assert stop_and_list_survivors(up, signal.SIGINT) == (0, [])

    # The holders have dismissed the operator who signed the gateway's prices.
    up = start("up", arguments, hours_later=7)
    up.wait_until("everything up", lambda: "everything is running" in up.text(), 300)
    assert "the gateway sells nothing: no cluster is live" in up.text()


def _assert_continues(up, start_again, seen, gateway, receipt_id):
    """After an interruption of some hours, and after a crash. Returns the last run."""
    key, (before, earned, _) = _printed(up.text(), "an API key to try"), seen()
    assert stop_and_list_survivors(up, signal.SIGINT) == (0, [])
    assert "all processes have ended" in up.text()

    # Hours later: nobody measured anything, and that is what is reported.
    up = start_again(hours_later=6)
    up.wait_until("everything up", lambda: "everything is running" in up.text(), 300)
    assert "continuing the last run: cluster 1" in up.text()
    assert "missed hours count as downtime" in up.text()
    assert _get(f"{gateway}/v1/receipts/{receipt_id}")["receipt"]["outputTokens"] == 5
    _ask(gateway, key)
    # The first is the hour in which the last run ended, the second the last of those missed.
    up.wait_until(
        "the missed hours", lambda: up.text().count("is Final; customers have paid") >= 2, 300
    )
    after, earned_later, (leases, wholesale) = seen()
    assert after.epoch >= before.epoch + 5
    silent = after.contracted_gpu_seconds - after.available_gpu_seconds
    assert silent > 1 / 2 * (after.contracted_gpu_seconds - before.contracted_gpu_seconds)
    assert earned_later > earned
    # What was paid for before is not paid for again.
    assert 0 < leases <= bill_usd6(after.billable_gpu_seconds * 15 // 100, 2_350_000)
    assert leases < wholesale <= bill_usd6(after.billable_gpu_seconds * 65 // 100, 3_888_000)

    up.process.kill()
    up.process.wait()
    up = start_again(hours_later=7)
    up.wait_until("everything up", lambda: "everything is running" in up.text(), 300)
    _ask(gateway, key)
    # The crash undid the blocks after the last checkpoint; their income is paid again.
    up.wait_until("the income again", lambda: seen()[1] >= earned_later)
    return up


def test_up__broken_state__is_refused_and_kept(start, tmp_path):
    state = tmp_path / "up-out" / "state"
    state.mkdir(parents=True)
    (state / "run.json").write_text('{"format": 0}')
    up = start("up", [])
    assert up.wait(60) == 1
    assert "saved in format 0, but this version reads format 1" in up.text()
    assert "--fresh" in up.text()
    assert [entry.name for entry in state.iterdir()] == ["run.json"]


def test_up__port_taken__says_which_and_what_to_do(start):
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        up = start("up", ["--anvil-port", str(port)])
        assert up.wait(60) == 1
        assert f"port {port} for anvil is used by another program" in up.text()
        assert "ANVIL_PORT" in up.text()
