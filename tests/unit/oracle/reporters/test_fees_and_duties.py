"""What reporters earn, and what their disputes and bonds ask of the platform's offices."""

from datetime import UTC, datetime

from ape import chain

from rackstream.host.machine.parties import exit_step, reporter_set_steps
from rackstream.oracle.reporters.reader import read_operator
from tests.support.contracts.reporters import key_of, signed


def notices(terminal, account):
    found = terminal.json(f"portfolio notices {account}")["notices"]
    return {notice["kind"]: notice for notice in found}


def forfeit_bond(dispute_setup, operator):
    reports = (
        dispute_setup.report(dispute_setup.figures(busy=busy), dispute_setup.first_epoch)
        for busy in (1, 2)
    )
    evidence = [signed(report, key_of(operator.address)) for report in reports]
    dispute_setup.system.reporter_registry.proveEquivocation(
        *evidence, 0, 0, sender=dispute_setup.challenger
    )


def test_statement__a_blamed_hour_a_pending_one_and_a_lost_bond__pays_the_rest(
    dispute_setup, terminal
):
    cheat, *honest = dispute_setup.operators.accounts
    max_hours = 9

    # All three reporters earn the first hour.
    dispute_setup.post(dispute_setup.figures())

    # Nobody earns the second, for which they are blamed.
    wrong = dispute_setup.post(dispute_setup.figures(), number=1)
    terminal.ok(f"dispute open {wrong} --statement no", dispute_setup.challenger)
    terminal.ok(f"dispute rule {wrong} --figures energyWh=1 --blame", dispute_setup.arbiter)

    # The cheat loses its bond, so only the honest two earn the third.
    forfeit_bond(dispute_setup, cheat)
    dispute_setup.post(dispute_setup.figures(), number=2)
    chain.mine(timestamp=chain.pending_timestamp + 3_600)
    dispute_setup.system.oracle.finalize(1, max_hours, sender=dispute_setup.challenger)

    # The fourth is still pending.
    last = dispute_setup.post(dispute_setup.figures(), number=3)
    # The four hours can lie in two months.
    times = (
        datetime.fromtimestamp(epoch * 3_600, UTC)
        for epoch in (dispute_setup.first_epoch, last.epoch)
    )
    lines = {f"reporter statement --rate 0.333333 --month {time:%Y-%m}" for time in times}

    found = [terminal.json(line) for line in lines]

    fees = [fee for month in found for fee in month["fees"]]
    paid = [
        sum(int(fee["amountUsd6"]) for fee in fees if fee["operator"] == account.address)
        for account in (cheat, *honest)
    ]
    assert paid == [333_333, 666_666, 666_666]
    assert sum(month["blamedHours"] for month in found) == 1
    assert sum(month["pendingHours"] for month in found) == 1

    # The statement of a past block stays the same after the last hour becomes final.
    chain.mine(timestamp=chain.pending_timestamp + 3_600)
    dispute_setup.system.oracle.finalize(1, max_hours, sender=dispute_setup.challenger)
    assert [terminal.json(f"{line} --block {found[0]['block']}") for line in lines] == found


def test_statement__month_without_reports__pays_nothing(dispute_setup, terminal):
    assert "Total: $0.00" in terminal.ok("reporter statement --rate 1 --month 2020-02")


def test_notices__dispute_is_open__ask_the_arbiter_until_it_rules(dispute_setup, terminal):
    subject = dispute_setup.post(dispute_setup.figures())
    terminal.ok(f"dispute open {subject} --statement no", dispute_setup.challenger)

    duty = notices(terminal, dispute_setup.arbiter)["ruling-due"]

    assert duty["text"].endswith("the posted metrics count.")
    (listed,) = terminal.json("dispute list")
    assert (
        duty["deadline"]
        == listed["deadlineAt"]
        == dispute_setup.plan_runner.dispute(subject).deadline_at
    )
    terminal.ok(duty["command"].removeprefix("rackstream") + " --stand", dispute_setup.arbiter)
    assert notices(terminal, dispute_setup.arbiter) == {}
    assert terminal.json("dispute list") == []


def test_notices__bond_is_lost__tell_holders_and_the_oracle_admin(
    dispute_setup, terminal, holder, customer, oracle_admin
):
    """`customer` runs one of the three reporters."""
    assert notices(terminal, oracle_admin) == {}

    forfeit_bond(dispute_setup, customer)

    assert "1 of the 3 reporters" in notices(terminal, holder)["unbonded"]["text"]
    command = notices(terminal, oracle_admin)["reporters-due"]["command"]
    terminal.ok(command.removeprefix("rackstream"), oracle_admin)
    assert notices(terminal, oracle_admin) == {}


def follow(terminal, notice, account=None):
    return terminal.ok(notice["command"].removeprefix("rackstream"), account)


def blame(dispute_setup, terminal, subject):
    terminal.ok(f"dispute rule {subject} --figures energyWh=1 --blame", dispute_setup.arbiter)
    terminal.ok(f"dispute penalise {subject}", dispute_setup.challenger)


def test_notices__dispute_ends_in_a_penalty__lead_each_signer_to_a_full_bond(
    dispute_setup, terminal, oracle_admin
):
    short, rich, slow = dispute_setup.operators.accounts
    for account in (short, rich):
        terminal.ok(f"dev mint --to {account} --dollars 5000")
    terminal.ok("reporter bond add 5000", rich)
    subject = dispute_setup.post(dispute_setup.figures())

    terminal.ok(f"dispute open {subject} --statement no", dispute_setup.challenger)
    disputed = notices(terminal, short)["disputed-report"]
    assert "loses $1,000.00 of its bond" in disputed["text"]
    assert "challenged by" in follow(terminal, disputed)

    blame(dispute_setup, terminal, subject)
    assert "$1,000.00 has cut your reporter’s bond to $14,000.00" in str(notices(terminal, rich))
    duty = notices(terminal, short)["bond-due"]
    assert duty["command"] == "rackstream reporter bond add 1000"
    follow(terminal, duty, short)
    assert notices(terminal, short) == {}

    assert notices(terminal, oracle_admin)["short-bond"]["text"] == (
        f"A new set cannot keep all members. {slow} must first add $1,000.00 to its bond."
    )


def test_notices__penalty_blocks_the_scheduled_set__name_its_member(
    dispute_setup, terminal, oracle_admin
):
    member, dropped, _ = dispute_setup.operators.accounts
    subject = dispute_setup.post(dispute_setup.figures())
    terminal.ok(f"reporter set schedule {member}", oracle_admin)
    terminal.ok(f"dispute open {subject} --statement no", dispute_setup.challenger)

    blame(dispute_setup, terminal, subject)

    text = notices(terminal, oracle_admin)["reporters-due"]["text"]
    assert f"cannot start. {member} must first add $1,000.00" in text
    assert str(dropped) not in text
    (step,) = dispute_setup.plan_runner.read(reporter_set_steps)
    assert f"cannot start. {member} must first add $1,000.00" in step


def test_steps__member_was_taken_out_of_the_set__advise_its_exit_and_not_its_return(
    dispute_setup, terminal, oracle_admin
):
    member, dropped, _ = dispute_setup.operators.accounts
    terminal.ok(f"reporter set schedule {member}", oracle_admin)
    chain.mine(deltatime=86_400)
    terminal.ok("reporter set activate")

    async def dropped_step(platform):
        return await exit_step(None, platform, await read_operator(platform, dropped.address))

    assert dispute_setup.plan_runner.read(reporter_set_steps) == []
    assert "`rackstream reporter bond leave`" in dispute_setup.plan_runner.read(dropped_step)


def test_notices__dead_gpus_are_reported__show_one_outage_at_once_until_they_recover(
    dispute_setup, terminal, holder
):
    dead = dispute_setup.figures(available=0, busy=0, billable=0)
    dispute_setup.post(dead)
    first = notices(terminal, holder)["outage"]
    dispute_setup.post(dead, number=1)
    assert notices(terminal, holder)["outage"]["id"] == first["id"]
    dispute_setup.post(dispute_setup.figures(), number=2)
    assert "outage" not in notices(terminal, holder)
