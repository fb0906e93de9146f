"""ReporterRegistry: which operators make the set, with which keys, from when."""

import ape
import pytest
from ape import chain
from ape.utils import ZERO_ADDRESS

from tests.support.contracts.reporters import BOND, Operators, key_of
from tests.support.contracts.scenario import travel_to

DAY = 86_400


@pytest.fixture
def active_operators(operators: Operators) -> Operators:
    """All five are registered and make the first set."""
    operators.set_up()
    return operators


def signer_addresses(operators: Operators) -> list[str]:
    return [key_of(address).address for address in operators.addresses]


def test_activate__first_set__applies_at_once(active_operators):
    """The fixture has just scheduled and activated the first set, without waiting."""
    assert active_operators.registry.operators() == active_operators.addresses
    assert active_operators.oracle.reporters() == signer_addresses(active_operators)
    assert active_operators.registry.scheduledSet() == ([], 0)


def test_schedule_set__second_set__can_be_activated_only_after_a_day(active_operators):
    registry = active_operators.registry
    anyone = active_operators.accounts[4]
    chosen = active_operators.addresses[:2][::-1]
    set_id = active_operators.oracle.reporterSetId()
    receipt = registry.scheduleSet(chosen, sender=active_operators.oracle_admin)
    due_at = receipt.timestamp + DAY
    (event,) = receipt.decode_logs(registry.SetScheduled)
    assert event.operators == chosen
    assert event.dueAt == due_at
    assert registry.scheduledSet() == (chosen, due_at)

    chain.pending_timestamp = due_at - 1
    with ape.reverts(registry.ReporterRegistry_NothingDue, time=due_at - 1):
        registry.activate(sender=anyone)
    assert active_operators.oracle.reporterSetId() == set_id

    chain.pending_timestamp = due_at
    receipt = registry.activate(sender=anyone)
    (event,) = receipt.decode_logs(registry.SetActivated)
    assert event.operators == chosen == registry.operators()
    assert active_operators.oracle.reporters() == signer_addresses(active_operators)[:2][::-1]
    assert active_operators.oracle.reporterSetId() == set_id + 1
    with ape.reverts(registry.ReporterRegistry_NothingDue):
        registry.activate(sender=anyone)


def test_schedule_set__one_is_scheduled__refused_until_it_is_withdrawn(active_operators):
    registry = active_operators.registry
    admin = active_operators.oracle_admin
    due_at = registry.scheduleSet(active_operators.addresses[:1], sender=admin).timestamp + DAY
    with ape.reverts(registry.ReporterRegistry_SetPending, dueAt=due_at):
        registry.scheduleSet(active_operators.addresses[:2], sender=admin)

    (event,) = registry.withdrawSet(sender=admin).decode_logs(registry.SetWithdrawn)
    assert event.dueAt == due_at
    with ape.reverts(registry.ReporterRegistry_NoSetPending):
        registry.withdrawSet(sender=admin)
    # No longer reverts.
    registry.scheduleSet(active_operators.addresses[:2], sender=admin)


@pytest.mark.parametrize("count", [0, 32])
def test_schedule_set__too_few_or_many__refused(active_operators, count):
    registry = active_operators.registry
    with ape.reverts(registry.ReporterRegistry_OperatorCount, count=count, minimum=1, maximum=31):
        registry.scheduleSet(
            active_operators.addresses[:1] * count, sender=active_operators.oracle_admin
        )


def test_schedule_set__duplicate_operator__refused(active_operators):
    registry = active_operators.registry
    first, second = active_operators.addresses[:2]
    with ape.reverts(registry.ReporterRegistry_Duplicate, operator=first):
        registry.scheduleSet([first, second, first], sender=active_operators.oracle_admin)


def test_schedule_set__not_registered__refused(operators):
    registry = operators.registry
    operator = operators.addresses[0]
    with ape.reverts(registry.ReporterRegistry_NotRegistered, operator=operator):
        registry.scheduleSet([operator], sender=operators.oracle_admin)


def test_schedule_set__operator_is_exiting__refused(operators):
    registry = operators.registry
    operator = operators.accounts[0]
    operators.register(operator)
    registry.requestExit(sender=operator)
    with ape.reverts(registry.ReporterRegistry_Exiting, operator=operator.address):
        registry.scheduleSet([operator.address], sender=operators.oracle_admin)


def test_request_exit__in_the_set_or_the_scheduled_one__refused(active_operators):
    registry = active_operators.registry
    member, leaver = active_operators.accounts[:2]
    registry.scheduleSet([member.address], sender=active_operators.oracle_admin)
    travel_to(chain.blocks.head.timestamp + DAY)
    registry.activate(sender=leaver)
    with ape.reverts(registry.ReporterRegistry_InSet, operator=member.address):
        registry.requestExit(sender=member)

    registry.scheduleSet([member.address, leaver.address], sender=active_operators.oracle_admin)
    with ape.reverts(registry.ReporterRegistry_InSet, operator=leaver.address):
        registry.requestExit(sender=leaver)

    registry.withdrawSet(sender=active_operators.oracle_admin)
    registry.requestExit(sender=leaver)
    assert registry.reporter(leaver).exitAt > 0


# ---------------------------------------------------------------------- keys


def test_schedule_signer__member__new_key_applies_after_a_day_and_old_reports_stay_valid(
    active_operators, cluster_id, first_epoch
):
    registry = active_operators.registry
    member = active_operators.accounts[1]
    new_key = key_of("newer")
    old_key = key_of(str(member.address))
    receipt = active_operators.rotate(member, new_key)
    due_at = receipt.timestamp + DAY
    (event,) = receipt.decode_logs(registry.SignerScheduled)
    assert event.operator == member
    assert event.nextSigner == new_key.address
    assert event.dueAt == due_at
    chain.pending_timestamp = due_at - 1
    with ape.reverts(registry.ReporterRegistry_NothingDue):
        registry.activate(sender=member)

    old_report = active_operators.report(first_epoch, cluster_id)
    chain.pending_timestamp = due_at
    receipt = registry.activate(sender=active_operators.accounts[0])
    (event,) = receipt.decode_logs(registry.SignerChanged)
    assert event.operator == member
    assert event.previousSigner == old_key.address
    assert event.newSigner == new_key.address
    assert active_operators.oracle.reporters()[1] == new_key.address
    assert registry.operators() == active_operators.addresses

    def post(report, member_key):
        quorum = [key_of(address) for address in active_operators.addresses[:4]]
        quorum[1] = member_key
        active_operators.oracle.postReport(*report.args(report.signatures(quorum)), sender=member)

    # A report of the previous set is still accepted. The next one needs the new key.
    post(old_report, old_key)
    new_report = active_operators.report(first_epoch + 1, cluster_id)
    with ape.reverts(
        active_operators.oracle.MetricsOracle_NotAReporter, index=1, signer=old_key.address
    ):
        post(new_report, old_key)
    post(new_report, new_key)


def test_schedule_signer__again_before_it_is_due__replaces_the_key_and_restarts_the_delay(
    active_operators,
):
    registry = active_operators.registry
    member = active_operators.accounts[0]
    first = active_operators.rotate(member, key_of("first"))
    travel_to(first.timestamp + DAY - 10)
    second = active_operators.rotate(member, key_of("second"))
    chain.pending_timestamp = first.timestamp + DAY
    with ape.reverts(registry.ReporterRegistry_NothingDue):
        registry.activate(sender=member)

    chain.pending_timestamp = second.timestamp + DAY
    registry.activate(sender=member)
    assert active_operators.oracle.reporters()[0] == key_of("second").address
    reporter = registry.reporter(member)
    assert reporter.nextSigner == ZERO_ADDRESS
    assert reporter.nextSignerAt == 0


def test_schedule_signer__operator_outside_the_set__applies_at_once_and_clears_the_schedule(
    active_operators,
):
    """Otherwise an older key could take over when its operator comes back into a set."""
    registry = active_operators.registry
    member, leaver = active_operators.accounts[:2]

    # The leaver schedules a key, but is dropped from the set before the key applies.
    active_operators.rotate(leaver, key_of("stale"))
    registry.scheduleSet([member.address], sender=active_operators.oracle_admin)
    travel_to(chain.blocks.head.timestamp + DAY)
    registry.activate(sender=leaver)

    # Outside the set, its next key applies at once.
    older = registry.reporter(leaver).signer
    (event,) = active_operators.rotate(leaver, key_of("fresh")).decode_logs(registry.SignerChanged)
    assert event.operator == leaver
    assert event.previousSigner == older
    reporter = registry.reporter(leaver)
    assert reporter.signer == key_of("fresh").address
    assert reporter.nextSigner == ZERO_ADDRESS
    assert reporter.exitAt == reporter.nextSignerAt == 0
    assert reporter.bondUsd6 == BOND

    # Back in the set, it has the fresh key and not the stale one.
    registry.scheduleSet([member.address, leaver.address], sender=active_operators.oracle_admin)
    travel_to(chain.blocks.head.timestamp + DAY)
    registry.activate(sender=leaver)
    assert active_operators.oracle.reporters()[1] == key_of("fresh").address


def test_schedule_signer__member_of_a_scheduled_set__new_key_still_waits_a_full_day(
    operators, active_operators, deployer
):
    """A set starts with the keys that have been public for a day."""
    registry = active_operators.registry
    member = active_operators.accounts[2]
    registry.scheduleSet([member.address], sender=active_operators.oracle_admin)
    travel_to(chain.blocks.head.timestamp + DAY // 2)
    active_operators.rotate(member, key_of("late"))
    travel_to(chain.blocks.head.timestamp + DAY // 2)
    registry.activate(sender=deployer)
    assert active_operators.oracle.reporters() == [key_of(str(member.address)).address]

    travel_to(chain.blocks.head.timestamp + DAY // 2)
    registry.activate(sender=deployer)
    assert active_operators.oracle.reporters() == [key_of("late").address]


def test_set_reporters__caller_without_the_registrys_role__refused(operators, attacker):
    with ape.reverts(operators.oracle.AccessManagedUnauthorized, caller=attacker.address):
        operators.oracle.setReporters([attacker.address], sender=attacker)
