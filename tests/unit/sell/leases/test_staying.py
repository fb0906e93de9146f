"""Free GPUs, extensions and their notices. The customer holds lease 1: two of eight GPUs for 100
hours, from an offer of six at $2.20 with a fee of 12.5 %."""

import re
from unittest.mock import patch

import pytest
from ape import chain

from rackstream.chain.plan import OutOfDate
from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.sell.leases import plans
from rackstream.sell.leases.messages import hour_text
from rackstream.sell.leases.reposting import time_option
from tests.support.contracts.scenario import travel_to_epoch
from tests.support.features.gpu_leases import public_key


@pytest.fixture
def assign(terminal, gpus, operator, tmp_path):
    (tmp_path / "gpus.json").write_text(gpus.to_manifest())

    def run(options):
        result = terminal.run(f"lease assign {options} --manifest {tmp_path}/gpus.json", operator)
        assert result.exit_code == 0, result.stderr
        return result.stderr

    return run


@pytest.fixture
def notices(terminal):
    def kinds(account):
        found = terminal.json(f"portfolio notices {account}")["notices"]
        return [notice["kind"] for notice in found if re.search(r"[Ll]ease \d", notice["text"])]

    return kinds


def test_rent__another_offer_took_the_gpus__is_listed_later_and_refused(
    terminal, record, posted, lease, operator, customer
):
    other = terminal.ok("lease offer 1 --gpus 8 --hours 10 --price 1", operator).split()[-1]
    assert f"offer {other}: 6 ×" in terminal.ok("lease list")
    assert (
        "free GPU" not in terminal.run(f"lease rent {other} --gpus 6 --hours 10", customer).stderr
    )
    free_from = terminal.json("lease view 2")["endsAt"]

    later, sold_out = terminal.json("lease list")["offers"]
    assert (later["gpusLeft"], later["startsAt"]) == (4, free_from)
    assert sold_out["gpusLeft"] == 0
    assert "other leases" in sold_out["holdReason"]

    line = f"lease rent {posted.short_id} --gpus 4 --hours 10 --again"
    refusal = terminal.refused(line, customer)
    assert "the cluster has 0 free GPUs in these hours, not 4" in refusal
    assert f"free from {hour_text(free_from // 3_600)}" in refusal
    terminal.ok(f"{line} --start '{utc(free_from)[:16]}'", customer)


def test_end__without_gpus__says_when_the_fee_is_waived(terminal, contract, lease, customer):
    travel_to_epoch(lease.from_epoch + 2)
    waived_at = hour_text(lease.from_epoch + contract.OUTAGE_HOURS())
    assert f"If the hours until {waived_at}" in terminal.run("lease end 1", customer).stderr


def test_end__hour_turns_before_the_signature__is_out_of_date(record, lease, customer):
    travel_to_epoch(lease.from_epoch)

    async def end_late(platform):
        plan = await plans.plan_end(platform, customer.address, 1)
        await plan.recheck()
        travel_to_epoch(lease.from_epoch + 1)
        await platform.client.catch_up()
        with pytest.raises(OutOfDate, match="a new hour has begun"):
            await plan.recheck()

    record.read(end_late)


def test_end__last_hour_is_next__says_when_it_is_too_late(terminal, lease, customer):
    last = lease.until_epoch - 1
    travel_to_epoch(last - 1)

    review = terminal.run("lease end 1", customer).stderr

    assert f"at {hour_text(last)} or later, it is too late" in review


def test_extend__one_of_two_equal_leases__keeps_its_key_gpus_and_host(
    terminal, record, contract, assign, posted, lease, customer
):
    starts_at = epoch_start(lease.from_epoch)
    record.send(customer, plans.plan_rental, posted.short_id, 2, 100, starts_at=starts_at)
    for lease_id, uuids in ((1, "a, b"), (2, "c, d")):
        contract.setKey(lease_id, public_key(1), sender=customer)
        assert uuids in assign(f"{lease_id} --host node:220{lease_id}")

    done = terminal.json("lease extend 2 --hours 24", customer)

    assert done["paidUsd6"] == str(2 * 24 * 2_200_000)
    assert done["result"]["startsAt"] == epoch_start(lease.until_epoch)
    assert done["result"]["sshKey"] == f"{public_key(1).decode()} renews=2"
    assert "c, d" in assign("3")
    assert terminal.json("lease view 3")["host"] == "node:2202"


def test_extend__one_of_two_equal_leases_without_a_key__is_refused(
    terminal, record, contract, posted, lease, customer
):
    def terms(options=""):
        return terminal.run(f"lease extend 1 --hours 24 --dry-run {options}", customer).stderr

    assert "may be deleted" not in terms()
    starts_at = epoch_start(lease.from_epoch)
    record.send(customer, plans.plan_rental, posted.short_id, 2, 100, starts_at=starts_at)
    refusal = terminal.refused("lease extend 1 --hours 24", customer)
    assert "First run `rackstream lease set-key 1" in refusal
    contract.setKey(1, public_key(1), sender=customer)
    assert "may be deleted. Ask the operator" in terms(f"--from {customer.address}")
    assert "may be deleted" not in terms()
    assert terminal.json("lease extend 1 --hours 24", customer)["result"]["sshKey"].endswith("=1")


def test_set_key__extended_lease__changes_the_rest_of_the_stay(terminal, contract, customer):
    contract.setKey(1, public_key(1), sender=customer)
    terminal.ok("lease extend 1 --hours 24", customer)

    only_later = terminal.json("lease set-key 2 --revoke --dry-run", customer)
    revoked = terminal.json("lease set-key 1 --revoke", customer)

    assert "the old key still works until" in only_later["terms"][0]
    assert [step["text"] for step in revoked["steps"]] == ["Revoke the SSH key of leases 1, 2."]
    assert terminal.json("lease view 2")["sshKey"] == ""
    assert terminal.json("lease extend 1 --hours 24 --again", customer)["result"]["sshKey"] == ""


@pytest.mark.parametrize("later_key", [public_key(2), b""], ids=["own key", "revoked"])
def test_rent__shift_before_another__leaves_that_key_alone(
    terminal, record, contract, posted, lease, customer, tmp_path, later_key
):
    starts_at = epoch_start(lease.from_epoch + 4)
    record.send(customer, plans.plan_rental, posted.short_id, 1, 24, starts_at=starts_at)
    contract.setKey(2, later_key, sender=customer)
    (tmp_path / "key.pub").write_bytes(public_key(3))
    start = utc(epoch_start(lease.from_epoch)).removesuffix(" UTC")
    order = f"{posted.short_id} --gpus 1 --hours 4 --start '{start}'"

    done = terminal.json(f"lease rent {order} --ssh-key {tmp_path}/key.pub --again", customer)

    assert len(done["steps"]) == len(["approval", "rental", "key"])
    assert terminal.json("lease view 2")["sshKey"] == later_key.decode()


def test_set_key__later_lease_has_a_different_key__warns(terminal, contract, customer):
    contract.setKey(1, public_key(1), sender=customer)
    terminal.ok("lease extend 1 --hours 24", customer)
    contract.setKey(2, public_key(2), sender=customer)

    (term,) = terminal.json("lease set-key 1 --revoke --dry-run", customer)["terms"]

    assert "lease 2 has a different key" in term


def test_transfer__part_of_a_stay__says_what_it_leaves_behind(terminal, customer, operator):
    def terms(lease_id):
        line = f"lease transfer {lease_id} --to {operator.address} --dry-run"
        return " ".join(terminal.json(line, customer)["terms"])

    terminal.ok("lease extend 1 --hours 24", customer)

    assert f"`rackstream lease transfer 2 --to {operator.address}" in terms(1)
    assert "You keep lease 1. Your stay then ends" in terms(2)


def test_rent__half_of_the_gpus_are_down__warns_if_the_order_needs_them(
    terminal, income_cluster, posted, customer
):
    """Four of the eight GPUs work, and lease 1 has two."""

    def terms(gpus):
        line = f"lease rent {posted.short_id} --gpus {gpus} --hours 2 --again --dry-run"
        return " ".join(terminal.json(line, customer)["terms"])

    travel_to_epoch(income_cluster.first_epoch + 1)
    income_cluster.report(0, 0, available=1_800)

    assert "working GPU" not in terms(2)
    assert "availability was 50.00 %" in terms(3)
    assert "you may get 2 working GPUs, not 3" in terms(3)


def test_assign__a_later_lease_is_in_the_way__names_the_command_that_moves_it(
    terminal, record, assign, posted, lease, operator, customer, tmp_path
):
    """Lease 1 has a and b throughout. Lease 2 has c and d, and later lease 3 has e and f. Lease 4
    overlaps both, and h is out of service, so only g is free."""
    for first, hours in ((0, 4), (8, 4), (2, 8)):
        offer = terminal.ok(f"lease offer 1 --gpus 2 --hours 20 --price {first + 1}", operator)
        starts_at = epoch_start(lease.from_epoch + 1 + first)
        record.send(customer, plans.plan_rental, offer.split()[-1], 2, hours, starts_at=starts_at)
    for lease_id, uuids in ((1, "a,b"), (2, "c,d"), (3, "e,f")):
        assign(f"{lease_id} --uuids {uuids} --host node")

    short = assign("4 --host node")
    assign(re.search(r"`rackstream lease assign (\d --uuids [\w,]+)", short)[1])

    assert "1 GPU too few" in short
    assert "too few" not in assign("4")


def test_list__many_offers_of_one_operator__checks_the_cluster_once(terminal, operator):
    for dollars in (1, 2):
        terminal.ok(f"lease offer 1 --gpus 1 --hours 10 --price {dollars}", operator)

    with patch.object(plans, "hold_reason", wraps=plans.hold_reason) as hold_reason:
        assert len(terminal.json("lease list")["offers"]) == 3

    assert hold_reason.call_count == 1


def test_extend__repeated_or_by_another_account__is_refused(terminal, lease, customer, operator):
    line = "lease extend 1 --hours 24"
    assert "is held by" in terminal.refused(line, operator)
    terminal.ok(line, customer)
    assert "already extended" in terminal.refused(line, customer)
    again = terminal.json(f"{line} --again", customer)
    assert again["result"]["endsAt"] == epoch_start(lease.until_epoch + 48)


def test_end__extended_lease__warns_that_the_extension_stays(terminal, customer):
    terminal.ok("lease extend 1 --hours 24", customer)

    assert "lease 2 still follows" in terminal.run("lease end 1 --dry-run", customer).stderr


def test_extend__no_offer__names_the_command_that_makes_it_possible(terminal, customer, operator):
    refusal = terminal.refused("lease extend 1 --hours 1", customer)
    assert "allows 2 to" in refusal
    terminal.ok(re.search("`rackstream (.*)`", refusal)[1], operator)
    assert "paid $4.40" in terminal.ok("lease extend 1 --hours 1", customer)


def test_extend__repeated_after_using_up_the_offer__says_that_it_is_done(
    terminal, customer, operator
):
    line = "lease extend 1 --hours 1"
    terminal.ok(re.search("`rackstream (.*)`", terminal.refused(line, customer))[1], operator)
    terminal.ok(line, customer)

    assert "Lease 1 is already extended" in terminal.refused(line, customer)


def test_rent__order_uses_up_the_offer__says_that_it_cannot_be_extended(record, posted, customer):
    """Four GPUs are left. An extension needs as many again."""

    def terms(gpus):
        order = customer.address, posted.short_id, gpus, 48
        return " ".join(record.read(lambda platform: plans.plan_rental(platform, *order)).terms)

    assert f"you can order an extension before {utc(posted.offer.expires_at)}" in terms(gpus=2)
    assert "You cannot extend the lease unless the operator makes a new offer" in terms(gpus=3)


def test_notices__short_lease_of_a_long_offer__advise_a_command_that_offers_the_rest(
    terminal, posted, lease, operator
):
    def duties():
        found = terminal.json(f"portfolio notices {operator}")["notices"]
        return [notice for notice in found if notice["kind"] == "repost-due"]

    (duty,) = duties()
    terminal.ok(duty["command"].removeprefix("rackstream "), operator)

    first, again = terminal.json("lease list")["offers"]
    assert (again["gpusLeft"], again["startsAt"]) == (lease.gpus, epoch_start(lease.until_epoch))
    for term in ("endsAt", "priceUsd6", "minHours", "endFeeBps"):
        assert again[term] == first[term]
    assert duties() == []


def test_notices__second_offer_expires_unused__advise_it_again(terminal, posted, lease, operator):
    def duties():
        found = terminal.json(f"portfolio notices {operator}")["notices"]
        return [notice["command"] for notice in found if notice["kind"] == "repost-due"]

    (command,) = duties()
    line, _, _ = command.removeprefix("rackstream ").partition(" --expires ")
    soon = chain.pending_timestamp + 600
    terminal.ok(f"{line} --expires {time_option(soon)}", operator)
    assert duties() == []

    chain.mine(timestamp=soon + 1)

    assert duties() == [command]


def test_notices__life_of_a_lease__tell_both_sides_what_is_due(
    terminal, record, notices, assign, posted, lease, customer, operator
):
    def lessees_steps():
        found = terminal.json(f"portfolio notices {customer}")["notices"]
        return [notice["action"] for notice in found if notice["kind"] == "lease-ending"]

    assert notices(operator) == ["assignment-due"]
    assert notices(customer) == ["unassigned-lease"]
    assign("1 --host node:2201")
    assert notices(operator) == notices(customer) == []

    # The offer expired after a day.
    travel_to_epoch(lease.until_epoch - 72)
    assert notices(operator) == ["renewal-due"]
    assert notices(customer) == ["lease-ending"]
    assert lessees_steps() == ["Get a request for the operator"]
    record.send(operator, plans.plan_offer, 1, gpus=2, price_usd6=1, hours=100)
    assert notices(operator) == []
    assert lessees_steps() == ["Extend it"]


def test_notices__renewal_without_the_key__warns_instead_of_the_end(
    record, contract, notices, assign, posted, lease, customer
):
    contract.setKey(1, public_key(1), sender=customer)
    record.send(
        customer, plans.plan_rental, posted.short_id, 2, 2, starts_at=epoch_start(lease.until_epoch)
    )
    assign("1 --host node:2201")
    assign("2")
    travel_to_epoch(lease.until_epoch - 1)
    assert notices(customer) == ["keyless-renewal"]


def test_curtailment__announced_for_leased_hours__reaches_lessee_renter_and_holders(
    terminal, contract, income_cluster, notices, assign, posted, lease, customer, operator, issuer
):
    """All GPUs are off in the lease's fourth and fifth hour."""
    first = lease.from_epoch + 3
    named = f"curtailment of 8 GPUs for the power grid, from {hour_text(first)} until"
    named += f" {hour_text(first + 2)}"

    def rent_warns(hours):
        line = f"lease rent {posted.short_id} --gpus 1 --hours {hours} --again --dry-run"
        terms = terminal.json(line, customer)["terms"]
        return any(term.startswith("Warning") and named in term for term in terms)

    def holders_notices():
        found = terminal.json(f"portfolio notices {issuer}")["notices"]
        return [notice["kind"] for notice in found if named in notice["text"]]

    assign("1 --host node:2201")
    contract.announceCurtailment(1, first, first + 2, 8, sender=operator)

    assert notices(customer) == ["curtailed-lease"]
    assert named in terminal.ok("lease view 1")
    assert [rent_warns(hours) for hours in (2, 5)] == [False, True]
    assert holders_notices() == ["curtailment"]

    travel_to_epoch(first + 2)
    for epoch in range(income_cluster.first_epoch, first + 2):
        available = 3_600 if epoch < first else 0
        income_cluster.report(epoch - income_cluster.first_epoch, 0, available=available)

    assert "curtailed-lease" not in notices(customer)
    assert holders_notices() == ["outage"]
    assert "Curtailment of 2 hours" in terminal.ok("cluster history 1")
