"""Owners finance GPUs that already run, and GPUs in two clusters are named."""

import json
import re
import shlex
import uuid
from datetime import timedelta
from pathlib import Path

import httpx
import pytest
from click.testing import CliRunner

import rackstream
from rackstream.cli.root import rackstream as command
from rackstream.finance.offerings.owned import OutsiderSubscribed
from rackstream.library.shortcuts import hours
from tests.support.cli.hosting import edit

GUIDE = Path(__file__).parents[2] / "docs/guides/owner.md"
REGISTRAR, OWNER, TRUSTEE, OUTSIDER = (f"TEST::{number}" for number in (0, 4, 7, 8))
GPUS = [f"GPU-{uuid.UUID(int=number)}" for number in range(8)]
USD = 10**6


@pytest.fixture(scope="module")
def system():
    with rackstream.local(quiet=True) as platform:
        for account in (OWNER, OUTSIDER):
            platform.fund(account, 50_000)
        yield platform


@pytest.fixture
def platform(system):
    with system.branch():
        yield system


@pytest.fixture
def file(platform, tmp_path, monkeypatch):
    """The guide's cluster file, with a manifest that names cluster 1."""
    monkeypatch.chdir(tmp_path)
    Path("uuids.txt").write_text("\n".join(GPUS))
    run(platform, f"agent manifest --cluster 1 --agent {hours.AGENT} --list uuids.txt")
    path = tmp_path / "cluster.toml"
    path.write_text(run(platform, "cluster template --owned --value 150000 --age '2 years'"))
    edit(path, '# trustee = "0x…"', f'trustee = "{platform.as_account(TRUSTEE).address}"')
    return path


@pytest.fixture
def take_turn(platform, file, monkeypatch):
    """Makes a party's call as on a public chain, where nobody plays the other parties."""
    monkeypatch.setattr(hours, "local_reporters", lambda _: [])
    dollar = platform.contract("TestUsd").functions
    everything = dollar.transfer(platform.accounts[9], dollar.balanceOf(platform.address).call())
    platform.web3.eth.wait_for_transaction_receipt(everything.transact({"from": platform.address}))
    return lambda party: platform.as_account(party).create_cluster(file=file, issuer=OWNER)


def run(platform, line):
    variables = {
        "RACKSTREAM_CHAIN_ID": "31337",
        "RACKSTREAM_RPC_URL": platform.urls["chain"],
        "RACKSTREAM_DEPLOYMENTS_DIR": str(platform.deployments),
    }
    result = CliRunner().invoke(command, shlex.split(line), env=variables, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.output


def open_offering(take_turn):
    """The registrar has no dollar, so the shares wait for the owner."""
    for party in (REGISTRAR, OWNER, REGISTRAR):
        outcome = take_turn(party).send()
    return outcome


def test_guide__story_in_python__pays_everybody_and_never_shows_the_token_price(
    platform, file, capsys
):
    (story,) = re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    body = story.replace("with rackstream.local() as platform:", "if platform:")

    exec(body, {"platform": platform})

    assert len(story.splitlines()) <= 20
    assert len(re.findall(r"\$[1-9][\d.]+ paid", capsys.readouterr().out)) == 3
    assert 39 * USD < platform.outlook(1).price_usd6 < 41 * USD
    owner = platform.accounts[1]
    (own,) = (row for row in platform.returns(1).rows if row.owner == owner)
    assert own.invested_usd6 is None
    assert platform.as_account(owner).statement().trades.usd6 == 24_000 * USD - 1_500 * 666
    assert [party.address for party in platform.parties(1) if party.office == "supplier"] == [owner]
    page = httpx.get(f"{platform.start_pages()}/cluster/1").text
    assert "The seller is also the sponsor, operator and transfer agent" in page
    assert "$0.000666" not in page


def test_create_cluster__each_party_in_turn__goes_live_and_borrows(
    platform, take_turn, monkeypatch
):
    with pytest.raises(rackstream.OtherPartyNeeded, match="The registrar registers"):
        take_turn(OWNER)
    assert "The owner needs $0.999" in repr(open_offering(take_turn))
    assert "The owner has subscribed to all shares" in repr(take_turn(OWNER).send())
    platform.advance(days=1)

    going_live = take_turn(TRUSTEE)

    assert "As trustee, you certify that the listed GPUs are installed." in going_live.terms
    assert "The GPUs are tested until" in repr(going_live.send())
    monkeypatch.undo()
    platform.simulate(1, 1, utilisation=0.7, rent=2)
    run(platform, "offering pay-supplier 1 --yes")
    owner = platform.as_account(OWNER)
    lend_until = platform.advance(seconds=1) + timedelta(days=20)
    proposal = owner.propose_loan(1, 90_000, rate_bps=1_200, periods=30, lend_until=lend_until)
    call_id = proposal.send().details["callId"]
    platform.as_account(TRUSTEE).approve_change(1, call_id).send()
    owner.execute_change(1, call_id).send()
    platform.as_account(OUTSIDER).lend(1, 50_000).send()
    assert owner.balance().balance_usd6 == 100_000 * USD


def test_create_cluster__outsider_has_subscribed__stops_and_warns_the_trustee(platform, take_turn):
    open_offering(take_turn)
    subscription = platform.as_account(OUTSIDER).subscribe(1, 10)
    assert "expect it to be cancelled" in subscription.warnings[0]
    subscription.send()

    with pytest.raises(OutsiderSubscribed, match="10 of the 1,500 shares"):
        take_turn(OWNER)

    platform.as_account(OWNER).subscribe(1, 1_490).send()
    platform.advance(days=1)
    run(platform, "offering allot 1 --yes")
    going_live = run(platform, f"cluster go-live 1 --certificate A --account {TRUSTEE} --dry-run")
    assert "Warning: Cluster 1: An outsider has subscribed." in going_live
    duties = str(platform.notices(TRUSTEE))
    assert "rackstream offering cancel 1" in duties
    assert "go-live" not in duties
    run(platform, f"offering cancel 1 --account {OWNER} --yes")
    assert take_turn(REGISTRAR).send().details["clusterId"] == 2


def test_create_cluster__move_from_a_direct_cluster__names_what_stays_behind(platform, file):
    """The manifest names cluster 1, but its GPUs are in cluster 2."""
    holders = {OWNER: 90, OUTSIDER: 10}
    for symbol, gpus in (("OTHER", 8), ("OLD", GPUS[:6])):
        for party in (REGISTRAR, OWNER):
            platform.as_account(party).create_cluster(
                symbol, symbol, gpus=gpus, model="H100", holders=holders, issuer=OWNER
            ).send()
    offer = platform.as_account(OWNER).offer_gpus(2, 4, 100, 2).send().details["offerId"]
    platform.as_account(OUTSIDER).rent(offer, gpus=2, hours=50).send()
    platform.prepay(2, 300, days=30).send()

    order = platform.create_cluster(file=file, issuer=OWNER)

    shares, leases, prepaid = (term for term in order.warnings if "Left behind" in term)
    assert shares.startswith("Warning: Cluster 2: Left behind by the move. Others hold 10 shares")
    assert "1 lease with $200.00 of rent" in leases
    assert "Customers have prepaid $" in prepaid


def test_shared_gpus__two_clusters__are_named_everywhere_until_one_retires(platform):
    platform.create_cluster("One", "ONE", gpus=GPUS, model="H100").send()
    created = platform.create_cluster("Two", "TWO", gpus=GPUS[:7], model="H100").send()
    platform.create_cluster("Three", "THREE", gpus=8, model="H100").send()
    platform.sell(1, 10, price=100).send()
    warning = "Cluster 2 also lists 7 GPUs of this cluster"

    assert "Cluster 1 also lists 7 GPUs" in repr(created)
    assert warning in platform.as_account(OUTSIDER).buy(1, 1).warnings[0]
    assert warning in str(platform.notices())
    assert warning in httpx.get(f"{platform.start_pages()}/cluster/1").text
    assert "No other cluster here lists" in str(platform.cluster(3)).replace("\n", "")
    audit = json.loads(run(platform, f"audit --reporter {platform.urls['reporter']} --json"))
    assert [found["clusterId"] for found in audit["warnings"]] == [1, 2]

    run(platform, "cluster retire 2 --yes")
    assert warning not in str(platform.notices())


def test_shared_gpus__no_reporter_answers__is_shown_as_not_compared_without_a_warning(
    platform, tmp_path
):
    for symbol, gpus in (("ONE", GPUS), ("TWO", GPUS[:7])):
        platform.create_cluster(symbol, symbol, gpus=gpus, model="H100").send()
    (tmp_path / "31337.json").write_bytes((platform.deployments / "31337.json").read_bytes())

    with rackstream.connect(platform.urls["chain"], deployments=tmp_path) as stranger:
        cluster = stranger.cluster(1)

    (gpus,) = (check for check in cluster.protections if check.topic == "gpus")
    assert gpus.text.endswith("They were not compared with other clusters’ GPUs.")
    assert "also lists" not in str(cluster.notices)
