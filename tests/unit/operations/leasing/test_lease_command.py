"""`rackstream run lease` as operators and lessees type it."""

from __future__ import annotations

import shlex

import click
import httpx
import pytest
from ape import chain

from rackstream.domain.leases.lease_statement import LeaseStatement, leases_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.errors import NoStatement, RackstreamError
from rackstream.operations.commands.lease import cli
from tests.support.gpu_leases import NOAH, answer_of, public_key
from tests.support.scenario import travel_to_epoch

OPERATOR = "--account TEST::9"
POST = f"{OPERATOR} --post --cluster 1 --hours 48 --gpus 2 --price 2"
PLACE = f"{OPERATOR} --place 1 --host node:2201 --manifest FILES/gpus.json"


@pytest.fixture
def run(records, posted, gpus, capsys, tmp_path):
    """Runs the command as the customer, on the tests' connection; returns what it prints."""
    (tmp_path / "gpus.json").write_text(gpus.to_manifest())
    (tmp_path / "other.json").write_text('{"clusterId": 1, "gpus": []}')
    (tmp_path / "id.pub").write_text(f"{public_key(1).decode()} mira@home\r\n", "utf-16")
    options = [one for one in cli.params if one.name != "network"]
    plain = click.Command("lease", params=options, callback=cli.callback)

    def typed(line):
        line = line.replace("OFFER", posted.offer_id.hex()[:12]).replace("FILES", str(tmp_path))
        words = shlex.split(f"--yes --account TEST::13 --deployments {records} {line}")
        capsys.readouterr()
        plain.main(words, standalone_mode=False)
        return capsys.readouterr().out

    return typed


def test_lease__bad_input__is_refused_with_its_reason_before_any_transaction(run):
    height = chain.blocks.height
    for line, reason in {
        "--end 1 --show 1": "one action",
        "--end 1 --hours 3": "--end does not take --hours",
        "--rent OFFER": "--rent needs --gpus, --hours",
        "--rent 0x --gpus 1 --hours 2": "at least 12 digits",
        "--rent OFFER --gpus 2 --hours 100": "already hold lease 1",
        "--rent OFFER --again --gpus 5 --hours 2": "at most 4 GPUs",
        "--rent OFFER --again --gpus 1 --hours 1": "shortest lease has 2 hours",
        "--rent OFFER --again --gpus 1 --hours 721": "has the 720 hours",
        "--rent OFFER --gpus 1 --hours 2 --ssh-key FILES/none": "readable file",
        "--rent OFFER --gpus 1 --hours 2 --terms FILES/id.pub": "not the document",
        f"--rent OFFER --gpus 1 --hours 2 {OPERATOR}": r"the lease needs \$4.4",
        f"{POST} --account TEST::13": "not the operator of cluster 1",
        f"{POST} --gpus 9": "gpus is 9, must be 1 to 8",
        f"{POST} --price 5000": "at most",
        f"{POST} --end-fee 101": "0 to 100",
        f"{POST} --start 2031-01-01T10:30": "a full hour",
        f"{POST} --start 2001-01-01": "2001-01-03 00:00 UTC, must be",
        f"{PLACE} --uuids a,b,c": "at most 2",
        f"{PLACE} --uuids a,a": "twice",
        f"{PLACE} --uuids a,x": "GPU x",
        f"{PLACE} --uuids a,h": "not in service",
        f"{PLACE} --uuids a --manifest FILES/other.json": "another GPU manifest",
        f"--end 1 {OPERATOR}": "is held by",
        "--cancel OFFER": "was posted by",
        "--settle 1 --overdue": "no hour of lease 1 is overdue",
        "--show 2": "no lease 2",
    }.items():
        with pytest.raises((RackstreamError, click.UsageError), match=reason):
            run(line)
    assert chain.blocks.height == height


def test_post__repeated_beyond_the_cluster_and_cancelled__says_so(run):
    said = run(f"{POST} --end-fee 2.5 --lessee {NOAH}")
    offer_id = said.split()[-1]
    assert "costs 2.50 %" in said
    assert "warning" not in said
    with pytest.raises(RackstreamError, match=f"{offer_id} has the same terms"):
        run(f"{POST} --end-fee 2.5 --lessee {NOAH}")
    with pytest.raises(RackstreamError, match="reserved"):
        run(f"--rent {offer_id} --gpus 1 --hours 1")
    assert "up to 8 of the cluster's 8 GPUs" in run(POST)
    assert f"offer {offer_id}: 2 × H100" in run("")
    run(f"{OPERATOR} --cancel {offer_id}")
    assert offer_id not in run("")


def test_rent__with_a_key_then_transferred__publishes_no_comment_and_voids_the_key(run, desk):
    said = run("--rent OFFER --again --gpus 3 --hours 24 --ssh-key FILES/id.pub")
    assert "paid $158.40 for lease 2" in said
    assert desk.book().lease(2).ssh_key == public_key(1)
    said = run(f"--transfer 2 --to {NOAH}")
    assert NOAH in said
    assert "SSH key    none" in said


def test_rent__measurements_are_late__is_refused_and_listed_as_on_hold(run, lease):
    travel_to_epoch(lease.from_epoch + 6)
    assert "on hold" in run("")
    with pytest.raises(RackstreamError, match="late or disputed"):
        run("--rent OFFER --again --gpus 1 --hours 2")


def test_place__gpu_of_another_lease__only_for_other_hours(run, desk, posted, lease, customer):
    assert "2 of 2 GPUs at node:2201" in run(f"{PLACE} --uuids 'a\nb'")
    for first in (lease.until_epoch - 1, lease.until_epoch):
        desk.rent(posted, 2, first, first + 2, customer)
    with pytest.raises(RackstreamError, match="a serves lease 1 until"):
        run(f"{PLACE} --place 2 --uuids a,c")
    assert "1 GPU too few: $2.20 an hour" in run(f"{PLACE} --place 3 --uuids a")


def test_show__control_characters_on_chain__are_not_printed(run, desk, customer, operator):
    desk.contract.setKey(1, b"\xff\x1b[2J", sender=customer)
    desk.contract.place(1, [], b"\x1b[2J\nnode", sender=operator)
    said = run("--show 1")
    assert "at ?[2J?node" in said
    assert "SSH key    invalid" in said
    assert "admits no key" in run("--key 1 --revoke")


@pytest.mark.parametrize(
    ("is_retired", "refund", "fee"), [(False, "381.15", "54.45"), (True, "435.60", "0.00")]
)
def test_end__in_the_first_hour__pays_what_it_announced(
    run, desk, lease, issuer, is_retired, refund, fee
):
    travel_to_epoch(lease.from_epoch)
    if is_retired:
        desk.system.registry.retire(1, sender=issuer)
    said = run("--end 1")
    assert f"refunds ${refund}; the fee is ${fee}" in said
    assert f"$440.00 = ${fee} to the cluster + ${refund} refunded + $4.40 not settled" in said
    with pytest.raises(RackstreamError, match="too late"):
        run("--end 1")


def test_settle__a_final_hour__refunds_and_passes_the_rest_once(
    run, desk, books, lease, monkeypatch
):
    travel_to_epoch(lease.from_epoch + 1)
    for hour in (0, 1):
        books.report(hour, 0)
    with pytest.raises(NoStatement, match="UnsupportedProtocol"):
        run("--settle 1 --reporter nowhere")
    statement = LeaseStatement(1, lease.from_epoch, lease.from_epoch + 1, 1_800)
    reporter = Signer(bytes(books.group.keys[0].key))
    answer = answer_of(reporter, statement, leases_domain(31337, desk.contract.address))
    client = httpx.AsyncClient(
        transport=httpx.MockTransport(lambda _: httpx.Response(200, json=answer))
    )
    monkeypatch.setattr(httpx, "AsyncClient", lambda: client)
    assert "$1.10 refunded, $3.30 to the cluster" in run("--settle 1 --reporter http://reporter")
    assert "no unsettled hour" in run("--settle 1 --reporter http://reporter")
    assert books.state.received == 3_300_000
