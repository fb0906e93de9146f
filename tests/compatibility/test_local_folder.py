"""The folder of `rackstream.local` and the state of `watch`, as release 0440f55 left them.

It measured one hour, paid $1,000, skipped 30 hours, and warned TEST::1 of that outage.
"""

import httpx
import pytest
from click.testing import CliRunner

import rackstream
from rackstream.cli.root import rackstream as command
from rackstream.host.machine.postgres import Postgres
from rackstream.host.notify.destinations import Destination
from tests.compatibility.stored import unpack
from tests.support.servers.inboxes import Webhook

MEASURED_EPOCH = 499_644


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    folder = tmp_path_factory.mktemp("user")
    unpack("0440f55-local", folder)
    with Postgres(folder / "my-rack/local-chain/state/postgres").running() as server:
        for dump in folder.glob("db/*.dump"):
            server.load(dump.stem, dump, first_number=10_000)
    return folder


@pytest.fixture(scope="module")
def platform(home):
    with rackstream.local(home / "my-rack", quiet=True) as platform:
        yield platform


def test_watch__with_the_released_state__repeats_no_message(home, platform):
    """The old release's `watch.json` records that it already warned of the outage."""

    def watch(state):
        words = f"watch TEST::1 --once --notify {hook.url} --rpc-url {platform.urls['chain']}"
        files = [f"--state={state}", f"--deployments={platform.deployments}"]
        result = CliRunner().invoke(command, [*words.split(), *files], catch_exceptions=False)
        assert result.exit_code == 0, result.output

    state = home / "watch.json"
    with Webhook() as hook:
        # Make the stored state refer to this test's webhook.
        released = Destination("json://127.0.0.1:24103/hook", number=1)
        state.write_text(state.read_text().replace(released.id, Destination(hook.url, number=1).id))
        watch(state)
        assert "Cluster 1: GPUs are down" not in hook.titles

        # Without that state, the warning is sent.
        watch(home / "empty.json")
        assert "Cluster 1: GPUs are down" in hook.titles


def test_local__folder_of_an_old_release__keeps_its_data_and_reports_a_new_hour(platform):
    """The old release measured one hour and paid $1,000, so repeating the payment sends nothing."""
    url = f"{platform.urls['reporter']}/v1/clusters/1/reports/{MEASURED_EPOCH}?gpu=MINE-0"
    report = httpx.get(url, timeout=60).json()

    # The availability, the samples and the claim follow from what the old release stored.
    assert report["figures"]["availabilityBps"] == 9_375
    assert len(report["samples"]) == 2
    assert platform.pay("MINE", 1_000, ref="invoice-7").transactions == []
    assert "Prepayments" not in (platform.deployments / "31337.json").read_text()
    assert platform.claim("TEST::2").send().details["claims"][0]["amountUsd6"] == 359_272_567
    platform.report_hour("MINE", uptime=0.5)
    assert platform.uptime("MINE").hours[0].uptime == 0.5


def test_add_prepayments__to_the_released_folder__lets_it_prepay(platform):
    platform.add_prepayments().send()
    platform.prepay("MINE", 900, days=90).send()

    assert [row.amount_usd6 for row in platform.prepayments("MINE")] == [900_000_000]
