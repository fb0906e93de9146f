"""`rackstream reporter`: registration, keys, bonds and sets; and proofs of equivocation."""

import json
from dataclasses import replace
from typing import Any

import pytest
from ape import chain

from rackstream.domain.errors import InvalidInput
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.signatures import Signer
from rackstream.oracle.reporters.plans import disputes
from rackstream.oracle.reporters.tasks import ReporterSetTasks
from rackstream.simulate.localnet import dev_accounts
from tests.support.contracts.oracle import Figures
from tests.support.contracts.reporters import BOND, Operators, key_of
from tests.support.contracts.scenario import USD, travel_to
from tests.support.deployments import reporter_setup
from tests.support.features.owners import deployment, run_keeper  # noqa: F401

# ruff: noqa: F811

DAY = 86_400


@pytest.fixture(scope="module")
def operators(record, deployer, holder, customer, oracle_admin) -> Operators:
    """Two accounts with dollars that have approved nothing."""
    system = record.system()
    for account in (holder, customer):
        system.stablecoin.mint(account, 2 * BOND, sender=deployer)
    return Operators(
        system, system.reporter_registry, system.oracle, (holder, customer), oracle_admin
    )


def key_options(operators, account, key_name):
    key = Signer(bytes(key_of(key_name).key))
    proof = key.sign(bytes(operators.registry.possessionDigest(account, key.address)))
    return f"--key {key.address} --possession {to_hex(proof)}"


@pytest.fixture
def register(terminal, operators):
    return lambda account, key_name: terminal.ok(
        f"reporter register {key_options(operators, account, key_name)}", account
    )


def test_register__proved_key__shows_the_risk_and_pays_the_bond_once(terminal, operators, holder):
    """The holder starts with twice the bond."""
    line = f"reporter register {key_options(operators, holder, 'hot')}"
    assert "You lose the whole bond" in terminal.run(line, holder).stderr
    entry = terminal.json("reporter view", holder)
    assert entry["key"] == key_of("hot").address
    assert entry["bondUsd6"] == str(BOND)
    assert not entry["isMember"]
    assert "is already registered" in terminal.ok(line, holder)
    assert "reporter bond add" in terminal.refused(f"{line} --bond 10000", holder)
    assert operators.system.stablecoin.balanceOf(holder) == BOND


def test_register__bad_bond_or_proof__approves_nothing(terminal, operators, holder, customer):
    """The key's proof of possession is made for `holder`, so `customer` cannot use it."""
    line = f"reporter register {key_options(operators, holder, 'hot')}"
    assert "the minimum is $10,000.00" in terminal.refused(f"{line} --bond 5", holder)
    assert "did not sign this proof" in terminal.refused(line, customer)


def test_bond_add__repeated__needs_again(terminal, register, holder):
    """A reporter registers with a bond of $10,000."""
    register(holder, key_name="hot")
    assert "bond $10,005.00; not in the active set" in terminal.ok("reporter bond add 5", holder)
    assert "--again" in terminal.refused("reporter bond add 5", holder)
    assert "bond $10,010.00" in terminal.ok("reporter bond add 5 --again", holder)


def test_view__never_registered__says_so(terminal, attacker):
    assert (
        terminal.ok(f"reporter view {attacker.address}")
        == f"{attacker.address} is not registered\n"
    )


def test_set__from_the_first_to_an_exit__shown_with_times(
    terminal, operators, register, holder, customer, oracle_admin
):
    assert terminal.ok("reporter list") == "no reporter set is active\ndispute window: 0 s\n"

    # The first set, of two reporters, can be activated at once.
    register(holder, key_name="one")
    register(customer, key_name="two")
    first, second = operators.addresses
    scheduled = terminal.ok(f"reporter set schedule {first} {second}", oracle_admin)
    assert "scheduled set, can be activated from " in scheduled
    assert terminal.json("reporter list")["scheduledAt"] == chain.blocks.head.timestamp
    active = terminal.json("reporter set activate", holder)["result"]
    assert [member["address"] for member in active["members"]] == [first, second]
    assert ": 2 reporters, a report needs 2 signatures" in terminal.ok("reporter list")

    # A member can announce a new key, but cannot leave.
    rotated = register(customer, key_name="newer")
    assert f"new key {key_of('newer').address}, can be activated from" in rotated
    assert "is in the active or the scheduled set" in terminal.refused(
        "reporter bond leave", customer
    )

    # A scheduled set can be cancelled.
    terminal.ok(f"reporter set schedule {second}", oracle_admin)
    assert "scheduled set" not in terminal.ok("reporter set cancel", oracle_admin)

    # Dropping the second reporter takes a day.
    without_second = terminal.run(f"reporter set schedule {first}", oracle_admin)
    assert f"{second} is in the active set, and not" in without_second.stderr
    travel_to(chain.blocks.head.timestamp + DAY)
    terminal.ok("reporter set activate", holder)

    # It can then leave, and its bond is free 14 days later.
    assert "leaving, bond can be withdrawn from" in terminal.ok("reporter bond leave", customer)
    assert "can withdraw its bond from" in terminal.refused("reporter bond withdraw", customer)
    travel_to(chain.blocks.head.timestamp + 14 * DAY)
    assert terminal.json("reporter bond withdraw", customer)["amountUsd6"] == str(BOND)


def test_keeper__scheduled_set__is_activated_once_it_is_due(
    terminal, operators, register, run_keeper, holder, customer, oracle_admin
):
    """The second set only drops a member, so there is no new reporter that would activate it."""
    register(holder, key_name="one")
    register(customer, key_name="two")
    first, second = operators.addresses
    terminal.ok(f"reporter set schedule {first} {second}", oracle_admin)
    assert run_keeper(ReporterSetTasks) == (["activate-reporters"], "")

    terminal.ok(f"reporter set schedule {first}", oracle_admin)
    assert run_keeper(ReporterSetTasks) == ([], "")
    travel_to(chain.blocks.head.timestamp + DAY)
    run_keeper(ReporterSetTasks)

    assert operators.registry.operators() == [first]


def test_set_schedule__repeated__is_no_error(terminal, operators, register, holder, oracle_admin):
    """Scheduling the active set again blocks every other set for a day, so it warns."""
    register(holder, key_name="one")
    line = f"reporter set schedule {holder.address}"
    terminal.ok(line, oracle_admin)

    assert "already scheduled" in terminal.ok(line, oracle_admin)
    terminal.ok("reporter set activate", holder)
    assert "already active" in terminal.run(line, oracle_admin).stderr
    assert terminal.json("reporter list")["scheduledAt"]


def test_status__from_no_reporter_to_a_dispute_window__names_the_next_command(
    terminal, register, customer, oracle_admin
):
    def next_step():
        return terminal.json("platform status")["oracle"]["nextStep"]

    assert "`rackstream reporter register`" in next_step()
    register(customer, key_name="hot")
    for line in (
        f"reporter set schedule {customer.address}",
        "reporter set activate",
        "dispute set-window 3600",
    ):
        assert f"`rackstream {line}`" in next_step()
        terminal.ok(line, oracle_admin)
    assert next_step() is None


def equivocation_evidence(operators: Operators) -> dict[str, Any]:
    """What a reporter tells of an operator's two reports."""
    report = operators.report(480_000, 1, 2)
    lie = replace(report, figures=(report.figures[0], Figures(2, billable=0)))

    def as_json(signed: Any) -> dict[str, Any]:
        return {
            "reporterSetId": signed.set_id,
            "epoch": signed.epoch,
            "round": signed.round,
            "root": to_hex(signed.root),
            "figures": [str(word) for word in signed.words],
            "signature": to_hex(signed.signature(key_of("hot"))),
        }

    return {"first": as_json(report), "second": as_json(lie), "firstIndex": 1, "secondIndex": 1}


def test_prove_equivocation__served_entry__bond_lost_and_half_paid(
    terminal, operators, register, holder, customer, keeper, tmp_path
):
    """The holder's key has signed two different reports. Its bond is $10,000."""
    prover = keeper
    register(holder, key_name="hot")
    path = tmp_path / "entry.json"
    path.write_text(json.dumps(equivocation_evidence(operators)))
    fault = terminal.json(f"dispute prove-equivocation {path}", prover)
    assert fault["operator"] == holder.address
    assert fault["forfeitedUsd6"] == str(BOND)
    assert fault["rewardUsd6"] == str(BOND // 2)

    # The same evidence cannot be used twice.
    assert "has no bond left" in terminal.run(f"dispute prove-equivocation {path}", prover).stderr

    # Anybody can have the reward paid to the prover.
    before = operators.system.stablecoin.balanceOf(prover)
    assert "$5,000.00 paid" in terminal.ok(f"dispute pay-rewards {prover.address}", customer)
    assert operators.system.stablecoin.balanceOf(prover) == before + 5_000 * USD


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"first": None}, "first"),
        ({"second": {}}, "reporterSetId"),
        ({"firstIndex": "x"}, "firstIndex"),
    ],
)
def test_prove_equivocation__malformed__names_the_field(record, operators, keeper, change, field):
    entry = json.dumps(equivocation_evidence(operators) | change).encode()
    with pytest.raises(InvalidInput, match=field):
        record.send(keeper, disputes.prove_equivocation, entry)


@pytest.mark.parametrize("body", [b"", b"[]", b"{"])
def test_prove_equivocation__no_object__refused(record, keeper, body):
    with pytest.raises(InvalidInput, match="evidence"):
        record.send(keeper, disputes.prove_equivocation, body)


def test_set_up__again__sends_nothing(operators, deployer):
    accounts = [reporter_setup.account_of(reporter) for reporter in dev_accounts.REPORTERS[:2]]
    for account in accounts:
        deployer.transfer(account, "1 ether")
    reporter_setup.set_up(operators.system, accounts, deployer, operators.oracle_admin)
    assert list(operators.oracle.reporters()) == [str(account.address) for account in accounts]
    height = chain.blocks.height
    reporter_setup.set_up(operators.system, accounts, deployer, operators.oracle_admin)
    assert chain.blocks.height == height
