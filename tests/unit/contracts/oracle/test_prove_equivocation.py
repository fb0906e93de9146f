"""ReporterRegistry.proveEquivocation: two reports of one cluster in one round cost the bond."""

from dataclasses import replace

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount
from eth_typing import Hash32

from tests.support.contracts.oracle import Figures, Report
from tests.support.contracts.reporters import BOND, Operators, in_round, key_of, signed
from tests.support.contracts.scenario import travel_to

EPOCH = 480_000
FIRST_CLUSTER_OF_EACH = (0, 0)
"""The index of the disputed figures in each of the two reports."""


@pytest.fixture(scope="module")
def active_operators(operators: Operators) -> Operators:
    operators.set_up()
    return operators


@pytest.fixture
def challenger(attacker: AccountAPI) -> AccountAPI:
    return attacker


@pytest.fixture
def report(active_operators: Operators) -> Report:
    return active_operators.report(EPOCH, 3, 5, 9)


def conflicting_reports(report: Report, signer: LocalAccount) -> tuple[object, object]:
    """The report and one with other samples, both signed."""
    return signed(report, signer), signed(replace(report, salt=1), signer)


def signing_key(active_operators: Operators, number: int) -> LocalAccount:
    return key_of(active_operators.addresses[number])


def test_prove__conflicting_figures__bond_is_split_between_challenger_and_treasury(
    active_operators, report, challenger, stablecoin
):
    registry = active_operators.registry
    operator = active_operators.accounts[0]
    registry.addBond(1, sender=operator)  # The treasury will get this odd unit.

    # Both reports have the same cluster at this index, with different billable time.
    index = 1
    filler = Figures(cluster_id=4)
    conflicting = replace(report, figures=(filler, replace(report.figures[index], billable=0)))
    receipt = registry.proveEquivocation(
        signed(report, signing_key(active_operators, 0)),
        signed(conflicting, signing_key(active_operators, 0)),
        index,
        index,
        sender=challenger,
    )
    (event,) = receipt.decode_logs(registry.EquivocationProved)
    assert event.operator == operator.address
    assert event.signer == signing_key(active_operators, 0).address
    assert event.challenger == challenger.address
    assert event.clusterId == report.figures[index].cluster_id
    assert event.epoch == EPOCH
    assert event.round == 0
    assert event.forfeitedUsd6 == BOND + 1
    assert event.rewardUsd6 == BOND // 2
    treasury = registry.TREASURY()
    assert registry.owedUsd6(challenger) == BOND // 2
    assert registry.owedUsd6(treasury) == BOND // 2 + 1
    assert registry.reporter(operator).bondUsd6 == 0

    for account, owed in ((challenger, BOND // 2), (treasury, BOND // 2 + 1)):
        before = stablecoin.balanceOf(account)
        registry.pay(account, sender=operator)
        assert stablecoin.balanceOf(account) == before + owed
    # What is left is the other four bonds, to the last unit.
    assert stablecoin.balanceOf(registry) == 4 * BOND
    with ape.reverts(registry.ReporterRegistry_NothingOwed, account=challenger.address):
        registry.pay(challenger, sender=operator)


def test_prove__reports_with_different_samples__is_accepted(active_operators, report, challenger):
    registry = active_operators.registry
    first = signed(report, signing_key(active_operators, 0))
    second = signed(replace(report, salt=1), signing_key(active_operators, 0))
    registry.proveEquivocation(first, second, *FIRST_CLUSTER_OF_EACH, sender=challenger)
    assert registry.owedUsd6(challenger) == BOND // 2


def test_prove__different_figures_under_one_root__is_accepted(active_operators, report, challenger):
    registry = active_operators.registry
    first = signed(report, signing_key(active_operators, 0))
    figures = report.figures[0]
    other_words = [replace(figures, energy_wh=figures.energy_wh - 1).word, *report.words[1:]]
    digest = bytes(active_operators.oracle.reportDigest(report.header, other_words))
    signature = signing_key(active_operators, 0).unsafe_sign_hash(Hash32(digest)).signature
    second = (report.header, other_words, bytes(signature))
    registry.proveEquivocation(first, second, *FIRST_CLUSTER_OF_EACH, sender=challenger)
    assert registry.owedUsd6(challenger) == BOND // 2


def test_prove__reports_in_reverse_order__is_accepted(active_operators, report, challenger):
    registry = active_operators.registry
    first, second = conflicting_reports(report, signing_key(active_operators, 0))
    registry.proveEquivocation(second, first, *FIRST_CLUSTER_OF_EACH, sender=challenger)
    assert registry.owedUsd6(challenger) == BOND // 2


def test_prove__same_report_twice__refused(active_operators, report, challenger):
    registry = active_operators.registry
    one = signed(report, signing_key(active_operators, 0))
    with ape.reverts(registry.ReporterRegistry_SameReport, digest=report.digest):
        registry.proveEquivocation(one, one, *FIRST_CLUSTER_OF_EACH, sender=challenger)


@pytest.mark.parametrize(
    "change",
    [
        lambda report: in_round(report, 1),
        lambda report: replace(report, epoch=report.epoch + 1),
        lambda report: replace(report, set_id=report.set_id + 1),
    ],
    ids=["round", "epoch", "set"],
)
def test_prove__of_another_round_epoch_or_set__refused(
    active_operators, report, challenger, change
):
    """An honest reporter may sign both: in a later round there may be more samples."""
    registry = active_operators.registry
    first = signed(report, signing_key(active_operators, 0))
    with_other_samples = replace(report, salt=1)
    second = signed(change(with_other_samples), signing_key(active_operators, 0))
    with ape.reverts(registry.ReporterRegistry_DifferentRounds):
        registry.proveEquivocation(first, second, *FIRST_CLUSTER_OF_EACH, sender=challenger)


def test_prove__reports_of_different_clusters__refused(active_operators, challenger):
    """An honest reporter may sign both: it reports delayed clusters separately."""
    registry = active_operators.registry
    first = signed(active_operators.report(EPOCH, 3, 5, 9), signing_key(active_operators, 0))
    second = signed(active_operators.report(EPOCH, 4, 6), signing_key(active_operators, 0))
    with ape.reverts(registry.ReporterRegistry_DifferentClusters, first=3, second=4):
        registry.proveEquivocation(first, second, *FIRST_CLUSTER_OF_EACH, sender=challenger)


@pytest.mark.parametrize(
    ("indexes", "bad_index", "count"),
    [((3, 0), 3, 3), ((0, 2), 2, 2), ((4, 0), 4, 3)],
    ids=["just past the first", "just past the second", "further past the first"],
)
def test_prove__index_beyond_a_reports_clusters__refused(
    active_operators, challenger, indexes, bad_index, count
):
    registry = active_operators.registry
    three_clusters = signed(
        active_operators.report(EPOCH, 3, 5, 9), signing_key(active_operators, 0)
    )
    two_clusters = signed(active_operators.report(EPOCH, 4, 6), signing_key(active_operators, 0))
    with ape.reverts(registry.ReporterRegistry_NoSuchFigures, index=bad_index, count=count):
        registry.proveEquivocation(three_clusters, two_clusters, *indexes, sender=challenger)


def test_prove__two_signers__refused(active_operators, report, challenger):
    registry = active_operators.registry
    first = signed(report, signing_key(active_operators, 0))
    second = signed(replace(report, salt=1), signing_key(active_operators, 1))
    with ape.reverts(
        registry.ReporterRegistry_DifferentSigners,
        first=signing_key(active_operators, 0).address,
        second=signing_key(active_operators, 1).address,
    ):
        registry.proveEquivocation(first, second, *FIRST_CLUSTER_OF_EACH, sender=challenger)


def test_prove__no_valid_signatures__refused(active_operators, report, challenger):
    registry = active_operators.registry
    first, second = (
        (one.header, one.words, bytes(65)) for one in (report, replace(report, salt=1))
    )
    with ape.reverts(registry.ReporterRegistry_DifferentSigners):
        registry.proveEquivocation(first, second, *FIRST_CLUSTER_OF_EACH, sender=challenger)


def test_prove__unregistered_key__refused(active_operators, report, challenger):
    registry = active_operators.registry
    stranger = key_of("stranger")
    with ape.reverts(registry.ReporterRegistry_UnknownSigner, signer=stranger.address):
        registry.proveEquivocation(
            signed(report, stranger),
            signed(replace(report, salt=1), stranger),
            *FIRST_CLUSTER_OF_EACH,
            sender=challenger,
        )


def test_prove__bond_already_forfeited__refused(active_operators, report, challenger):
    registry = active_operators.registry
    pair = conflicting_reports(report, signing_key(active_operators, 0))
    registry.proveEquivocation(*pair, *FIRST_CLUSTER_OF_EACH, sender=challenger)
    with ape.reverts(registry.ReporterRegistry_NoBond, operator=active_operators.addresses[0]):
        registry.proveEquivocation(*pair, *FIRST_CLUSTER_OF_EACH, sender=challenger)


def test_prove__by_the_offender__still_costs_half(active_operators, report):
    registry = active_operators.registry
    operator = active_operators.accounts[0]
    pair = conflicting_reports(report, signing_key(active_operators, 0))
    registry.proveEquivocation(*pair, *FIRST_CLUSTER_OF_EACH, sender=operator)
    assert registry.owedUsd6(operator) == BOND // 2


def test_prove__old_key_of_an_exiting_operator__still_forfeits_the_bond(
    active_operators, report, challenger
):
    registry = active_operators.registry
    operator = active_operators.accounts[0]
    stays = active_operators.addresses[1]

    # The operator leaves the set, changes its key and waits until it may withdraw.
    registry.scheduleSet([stays], sender=active_operators.oracle_admin)
    travel_to(chain.blocks.head.timestamp + registry.CHANGE_DELAY_SECONDS())
    registry.activate(sender=challenger)
    active_operators.rotate(operator, key_of("newer"))
    free_at = registry.requestExit(sender=operator).timestamp + registry.EXIT_SECONDS()
    travel_to(free_at)

    old_key = signing_key(active_operators, 0)
    pair = conflicting_reports(report, old_key)
    registry.proveEquivocation(*pair, *FIRST_CLUSTER_OF_EACH, sender=challenger)
    assert registry.withdrawBond(sender=operator).return_value == 0


def test_prove__offender_is_in_the_scheduled_set__blocks_it_until_a_new_bond(
    active_operators, report, challenger
):
    registry = active_operators.registry
    operator = active_operators.accounts[0]
    registry.scheduleSet(active_operators.addresses[:2], sender=active_operators.oracle_admin)
    pair = conflicting_reports(report, signing_key(active_operators, 0))
    registry.proveEquivocation(*pair, *FIRST_CLUSTER_OF_EACH, sender=challenger)
    travel_to(chain.blocks.head.timestamp + registry.CHANGE_DELAY_SECONDS())
    with ape.reverts(
        registry.ReporterRegistry_BondTooSmall,
        operator=operator.address,
        bondUsd6=0,
        minimumUsd6=BOND,
    ):
        registry.activate(sender=challenger)

    registry.addBond(BOND, sender=operator)
    registry.activate(sender=challenger)
    assert registry.operators() == active_operators.addresses[:2]


def test_activate__scheduled_member_lost_the_bond__keys_of_the_present_set_are_rotated(
    active_operators, report, challenger
):
    """One member's fault must not keep another member's stolen key in use."""
    registry = active_operators.registry
    rotated = key_of("newer")
    registry.scheduleSet(active_operators.addresses[:2], sender=active_operators.oracle_admin)
    active_operators.rotate(active_operators.accounts[1], rotated)
    pair = conflicting_reports(report, signing_key(active_operators, 0))
    registry.proveEquivocation(*pair, *FIRST_CLUSTER_OF_EACH, sender=challenger)

    # Member 0 has no bond, so the scheduled set waits. Member 1's key changes anyway.
    travel_to(chain.blocks.head.timestamp + registry.CHANGE_DELAY_SECONDS())
    registry.activate(sender=challenger)
    assert registry.operators() == active_operators.addresses
    assert active_operators.oracle.reporters()[1] == rotated.address

    registry.addBond(BOND, sender=active_operators.accounts[0])
    registry.activate(sender=challenger)
    assert registry.operators() == active_operators.addresses[:2]
