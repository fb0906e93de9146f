"""`rackstream lease` as operators and lessees type it."""

import asyncio
from unittest.mock import AsyncMock

import httpx
import pytest

from rackstream.chain.leases.book import read_book
from rackstream.chain.plan import OutOfDate
from rackstream.chain.record.reporter_queries import ReporterQueries
from rackstream.domain.leases.lease_statement import LeaseStatement, leases_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.sell.leases import plans
from tests.support.contracts.scenario import travel_to, travel_to_epoch
from tests.support.features.gpu_leases import NOAH, answer_of, public_key

OFFER = "lease offer 1 --hours 48 --gpus 2 --price 2"


@pytest.fixture
def key_file(tmp_path):
    """A public key with a comment, as Windows saves it."""
    (tmp_path / "id.pub").write_text(f"{public_key(1).decode()} mira@home\r\n", "utf-16")
    return tmp_path / "id.pub"


@pytest.fixture
def host_options(gpus, tmp_path):
    """The options of an assignment."""
    (tmp_path / "gpus.json").write_text(gpus.to_manifest())
    return f"--host node:2201 --manifest {tmp_path}/gpus.json"


@pytest.fixture
def rent_command(posted):
    return f"lease rent {posted.short_id}"


def test_lessee__bad_input__is_refused_with_its_reason(
    terminal, rent_command, posted, key_file, customer
):
    for line, reason in {
        "lease rent 0x --gpus 1 --hours 2": "at least 12 digits",
        f"{rent_command} --gpus 2 --hours 100": "already hold lease 1",
        f"{rent_command} --again --gpus 5 --hours 2": "at most 4 GPUs",
        f"{rent_command} --again --gpus 1 --hours 1": "must last at least 2 hours",
        f"{rent_command} --again --gpus 1 --hours 721": "covers the 720 hours",
        f"{rent_command} --gpus 1 --hours 2 --ssh-key {key_file}.none": "must be readable",
        f"{rent_command} --gpus 1 --hours 2 --terms {key_file}": "not the document",
        f"{rent_command} --gpus 1 --hours 2 --ssh-key {key_file} --from {NOAH}": "rent first",
        OFFER: "not the operator of cluster 1",
        f"lease cancel {posted.short_id}": "Only its maker",
        "lease set-key 1": "either --ssh-key or --revoke",
        "lease settle 1 --overdue": "No hour of lease 1 is overdue",
    }.items():
        assert reason in terminal.refused(line, customer)
    assert "no lease 2" in terminal.refused("lease view 2")


def test_operator__bad_input__is_refused_with_its_reason(
    terminal, rent_command, host_options, tmp_path, operator
):
    """The cluster has the GPUs a to h, and h is out of service. A customer holds lease 1, of two
    GPUs. The rent is $2.20 per GPU-hour, which the operator cannot pay."""
    (tmp_path / "other.json").write_text('{"clusterId": 1, "gpus": []}')
    assign = f"lease assign 1 {host_options}"
    for line, reason in {
        f"{rent_command} --gpus 1 --hours 2": "this needs $4.40",
        f"{OFFER} --gpus 9": "gpus is 9. It must be between 1 and 8",
        f"{OFFER} --price 5000": "at most",
        f"{OFFER} --expires 2001-01-01": "a time within 30 days",
        f"{OFFER} --end-fee 101": "0 to 100",
        f"{OFFER} --start 2031-01-01T10:30": "a full hour",
        # The offer lasts 48 hours, and the refusal names its end.
        f"{OFFER} --start 2001-01-01": "2001-01-03 00:00 UTC. It must be",
        f"{assign} --uuids a,b,c": "the limit is 2",
        f"{assign} --uuids a,a": "twice",
        f"{assign} --uuids a,x": "GPU x",
        f"{assign} --uuids a,h": "not in service",
        f"{assign} --uuids a --manifest {tmp_path}/other.json": "not the one registered",
        f"lease assign 1 --uuids a --manifest {tmp_path}/gpus.json": "needs --host",
        "lease end 1": "is held by",
    }.items():
        assert reason in terminal.refused(line, operator)


def test_offer__same_terms_again__is_refused(terminal, operator):
    line = f"{OFFER} --end-fee 2.5 --lessee {NOAH}"
    first = terminal.run(line, operator)
    offer_id = first.stdout.split()[-1]
    assert "costs 2.50 %" in first.stderr

    assert f"already posted this as offer {offer_id}" in terminal.refused(line, operator)


def test_offer__more_gpus_than_the_cluster_has__warns(terminal, operator):
    """Six of the cluster's eight GPUs are already offered."""
    fitting = terminal.run(f"{OFFER} --gpus 2 --lessee {NOAH}", operator)
    excessive = terminal.run(f"{OFFER} --gpus 2", operator)

    assert "Warning" not in fitting.stderr
    assert "up to 8 of the cluster's 8 GPUs" in excessive.stderr


def test_offer__reserved__is_closed_to_others_and_listed_until_cancelled(
    terminal, operator, customer
):
    offer_id = terminal.ok(f"{OFFER} --gpus 2 --lessee {NOAH}", operator).split()[-1]

    assert "reserved" in terminal.refused(f"lease rent {offer_id} --gpus 1 --hours 1", customer)
    assert offer_id not in terminal.ok(f"lease list --lessee {customer.address}")
    assert f"offer {offer_id}: 2 × H100" in terminal.ok("lease list")

    terminal.ok(f"lease cancel {offer_id}", operator)
    assert offer_id not in terminal.ok("lease list")


def test_rent__offer_expired_or_cancelled__is_refused(terminal, rent_command, posted, operator):
    line = f"{rent_command} --gpus 1 --hours 2"
    travel_to(posted.offer.expires_at)
    assert "the offer has expired" in terminal.refused(line, operator)
    terminal.ok(f"lease cancel {posted.short_id}", operator)
    assert "has no GPUs left" in terminal.refused(line, operator)


def test_rent__another_offer_takes_the_gpus_after_the_review__is_out_of_date(
    terminal, record, posted, operator, customer
):
    """Two of the cluster's eight GPUs are leased, and the new offer takes another four."""
    other_offer = terminal.ok(f"{OFFER} --gpus 4", operator).split()[-1]

    async def rent_both(platform):
        plan = await plans.plan_rental(platform, customer.address, posted.short_id, 4, 2)
        await plan.recheck()
        line = f"lease rent {other_offer} --gpus 4 --hours 2"
        await asyncio.to_thread(terminal.ok, line, customer)
        with pytest.raises(OutOfDate, match="other leases have taken its GPUs"):
            await plan.recheck()

    record.read(rent_both)


def test_rent__with_a_key_then_transferred__publishes_no_comment_and_voids_the_key(
    terminal, rent_command, key_file, customer
):
    """The offer's price is $2.20. `key_file` holds `public_key(1)` and a comment."""
    done = terminal.json(
        f"{rent_command} --again --gpus 3 --hours 24 --ssh-key {key_file}", customer
    )
    assert done["leaseId"] == 2
    assert done["paidUsd6"] == str(3 * 24 * 2_200_000)
    assert done["result"]["sshKey"] == public_key(1).decode()
    output = terminal.ok(f"lease transfer 2 --to {NOAH}", customer)
    assert NOAH in output
    assert "SSH key    none" in output


def test_rent__the_hour_ends_before_it_is_sent__starts_an_hour_later(
    record, posted, lease, customer
):
    travel_to(epoch_start(lease.from_epoch) - 30)
    plan = record.read(
        lambda platform: plans.plan_rental(
            platform, customer.address, posted.short_id, gpus=1, hours=2
        )
    )
    travel_to_epoch(lease.from_epoch)

    async def stale_plan(*_):
        return plan

    record.send(customer, stale_plan)
    assert record.read(read_book).lease(2).from_epoch == lease.from_epoch + 1


def test_rent__measurements_are_late__is_refused_and_listed_as_on_hold(
    terminal, rent_command, lease, customer
):
    travel_to_epoch(lease.from_epoch + 6)
    assert "on hold" in terminal.ok("lease list")
    assert "late or disputed" in terminal.refused(
        f"{rent_command} --again --gpus 1 --hours 2", customer
    )


def test_assign__gpu_of_another_lease__only_for_other_hours(
    terminal, record, host_options, posted, lease, operator, customer
):
    # Lease 1 gets the GPUs a and b.
    output = terminal.ok(f"lease assign 1 {host_options} --uuids 'a\nb'", operator)
    assert "2 of 2 GPUs at node:2201" in output

    # Lease 2 overlaps its last hour, and lease 3 starts after it.
    for first in (lease.until_epoch - 1, lease.until_epoch):
        starts_at = epoch_start(first)
        record.send(
            customer, plans.plan_rental, posted.short_id, gpus=2, hours=2, starts_at=starts_at
        )
    refusal = terminal.refused(f"lease assign 2 {host_options} --uuids a,c", operator)
    assert "GPU a is assigned to lease 1 until" in refusal

    # Lease 3 may have GPU a. It rented two at $2.20, so the missing one causes a warning.
    result = terminal.run(f"lease assign 3 {host_options} --uuids a", operator)
    assert "1 GPU too few: $2.20 an hour" in result.stderr
    assert terminal.json("lease view 3")["host"] == "node:2201"


def test_view__control_characters_on_chain__are_not_printed(terminal, contract, customer, operator):
    contract.setKey(1, b"\xff\x1b[2J", sender=customer)
    contract.place(1, [], b"\x1b[2J\nnode", sender=operator)
    output = terminal.ok("lease view 1")
    assert "at ?[2J?node" in output
    assert "SSH key    invalid" in output
    assert "admits no key" in terminal.ok("lease set-key 1 --revoke", customer)


def test_readers__json__have_the_offer_the_lease_and_the_price(terminal, posted):
    """Six GPUs are offered at $2.20, and two of them are leased for 100 hours."""
    listed = terminal.json("lease list --cluster 1")
    (offer,), (lease,) = listed["offers"], listed["leases"]
    assert offer["offerId"] == f"0x{posted.offer_id.hex()}"
    assert offer["gpusLeft"] == 4
    assert offer["priceUsd6"] == "2200000"
    assert offer["holdReason"] is None
    assert lease["leaseId"] == 1
    assert lease["heldUsd6"] == str(2 * 100 * 2_200_000)
    assert terminal.json("lease view 1").items() >= lease.items()
    (index,) = terminal.json("lease price-index")["prices"]
    assert index["status"] == "too-few"
    assert index["inputs"][0]["gpuHours"] == 200


@pytest.mark.parametrize(
    ("is_retired", "refund", "fee"),
    [(False, "381.15", "54.45"), (True, "435.60", "0.00")],
    ids=["live cluster", "retired cluster"],
)
def test_end__in_the_first_hour__pays_what_it_announced(
    terminal, record, lease, customer, issuer, is_retired, refund, fee
):
    """The lease costs $4.40 an hour for 100 hours. Ending it costs 12.5 % of the other 99, unless
    the cluster is retired."""
    travel_to_epoch(lease.from_epoch)
    if is_retired:
        record.system().registry.retire(1, sender=issuer)
    result = terminal.run("lease end 1", customer)
    assert f"refunds ${refund}; the fee is ${fee}" in result.stderr
    split = f"$440.00 = ${fee} to the cluster + ${refund} refunded + $4.40 not settled"
    assert split in result.stdout
    assert "too late" in terminal.refused("lease end 1", customer)


def test_view__before_during_and_after_the_lease__names_its_phase(terminal, lease):
    phases = [terminal.json("lease view 1")["phase"]]
    for epoch in (lease.from_epoch, lease.until_epoch):
        travel_to_epoch(epoch)
        phases.append(terminal.json("lease view 1")["phase"])

    assert phases == ["upcoming", "running", "over"]


@pytest.fixture
def settle_command(contract, income_cluster, lease, monkeypatch):
    """The command that settles a final hour, in which a GPU was missing for half an hour."""
    travel_to_epoch(lease.from_epoch + 1)
    for hour in (0, 1):
        income_cluster.report(hour, 0)
    statement = LeaseStatement(1, lease.from_epoch, lease.from_epoch + 1, 1_800)
    reporter = Signer(bytes(income_cluster.group.keys[0].key))
    answer = answer_of(reporter, statement, leases_domain(31337, contract.address))
    send = httpx.AsyncClient.send

    async def answer_as_reporter(client, request, **options):
        if request.url.host == "reporter":
            return httpx.Response(200, json=answer)
        return await send(client, request, **options)

    monkeypatch.setattr(httpx.AsyncClient, "send", answer_as_reporter)
    return "lease settle 1 --reporter http://reporter"


def test_settle__reporter_is_not_a_url__is_refused(terminal, customer, settle_command):
    assert "UnsupportedProtocol" in terminal.refused("lease settle 1 --reporter nowhere", customer)


def test_settle__a_final_hour__refunds_and_passes_the_rest_once(
    terminal, income_cluster, customer, settle_command
):
    """Two GPUs at $2.20 were leased for the hour, and one was missing for half of it."""
    assert "$1.10 refunded, $3.30 to the cluster" in terminal.ok(settle_command, customer)
    assert "no unsettled hour" in terminal.ok(settle_command, customer)
    assert income_cluster.state.received == 3_300_000


@pytest.mark.parametrize("options", ["", "--overdue"])
def test_settle__published_reporter_proves_downtime__refunds_it(
    terminal, customer, lease, settle_command, monkeypatch, options
):
    monkeypatch.setattr(ReporterQueries, "find_urls", AsyncMock(return_value=["http://reporter"]))
    travel_to_epoch(lease.from_epoch + 15 * 24)

    assert "$1.10 refunded" in terminal.ok(f"lease settle 1 {options}", customer)


def test_settle__no_reporter_is_known__asks_for_their_urls(terminal, customer, settle_command):
    assert "--reporter" in terminal.refused("lease settle 1", customer)


def test_settle__keeper_is_first__succeeds(terminal, income_cluster, customer, settle_command):
    """Two GPUs at $2.20 were leased for the hour, and one was missing for half of it."""
    assert "$1.10 refunded" in terminal.run_behind_keeper(settle_command, customer).stdout
    assert income_cluster.state.received == 3_300_000


@pytest.fixture
def overdue_with_refund(record, lease, customer, deployer):
    stablecoin = record.system().stablecoin
    travel_to_epoch(lease.from_epoch)
    stablecoin.blacklist(customer, sender=deployer)
    record.send(customer, plans.plan_end, 1)
    stablecoin.unBlacklist(customer, sender=deployer)
    travel_to_epoch(lease.from_epoch + 15 * 24)


def test_settle__overdue_and_keeper_is_first__succeeds(
    terminal, contract, customer, overdue_with_refund
):
    """The keeper has already sent all three steps: settlement, rent payout and refund."""
    result = terminal.run_behind_keeper("lease settle 1 --overdue", customer)

    assert result.stderr.count("Skipped") == 3
    assert contract.dueUsd6(1) == 0
    assert contract.owedUsd6(customer) == 0


def test_settle__overdue_with_a_deferred_refund__pays_rent_and_refund(
    terminal, customer, overdue_with_refund
):
    """A lease of $440 ended in its first hour. The cluster gets that hour's $4.40 and a fee of
    $54.45, and the lessee gets the rest."""
    shown = terminal.json("lease settle 1 --overdue --dry-run", customer)
    done = terminal.json("lease settle 1 --overdue", customer)
    assert len(done["steps"]) == len(shown["steps"]) + len(shown["later"])
    assert [hours["isStated"] for hours in done["settlements"]] == [False]
    assert done["passedUsd6"] == str(4_400_000 + 54_450_000)
    assert done["earlierRefundsUsd6"] == str(440_000_000 - 4_400_000 - 54_450_000)
