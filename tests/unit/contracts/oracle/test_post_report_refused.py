"""MetricsOracle.postReport: every report that is refused, with what it is told."""

from dataclasses import dataclass, replace

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from eth_account import Account

from tests.support.contracts.oracle import (
    UINT32_MAX,
    Figures,
    Report,
    ReporterGroup,
    end_of,
    malleated,
    quorum_of,
    reporter_keys,
)
from tests.support.contracts.scenario import EPOCH_SECONDS, travel_to_epoch

ZERO_ADDRESS = "0x" + "00" * 20
QUORUM = 5
"""More than two thirds of the seven reporters."""
SIGNATURE_BYTES = 65


@dataclass(frozen=True)
class RawFigures(Figures):
    """A word that the other fields do not make."""

    raw: int = 0

    @property
    def word(self) -> int:
        return self.raw


@pytest.fixture
def report(reporter_group: ReporterGroup, clusters: list[int], first_epoch: int) -> Report:
    """A report of all clusters that is good as it is; it is time for it."""
    travel_to_epoch(first_epoch + 1)
    return reporter_group.report(first_epoch, *clusters)


@pytest.fixture(params=[0, 3_600], ids=["at once", "window"])
def _with_and_without_a_window(
    request: pytest.FixtureRequest, oracle: ContractInstance, oracle_admin: AccountAPI
) -> None:
    oracle.setDisputeWindow(request.param, sender=oracle_admin)


def test_post_report__one_signature_less_than_quorum__refused(reporter_group, oracle, report):
    with ape.reverts(oracle.MetricsOracle_NoQuorum, signatures=QUORUM - 1, quorum=QUORUM):
        reporter_group.post(report, reporter_group.keys[: QUORUM - 1])


def test_post_report__no_signature__refused(reporter_group, oracle, report):
    with ape.reverts(oracle.MetricsOracle_NoQuorum, signatures=0, quorum=QUORUM):
        reporter_group.post(report, [])


@pytest.mark.parametrize("count", [1, 2, 3, 4, 6, 31])
def test_post_report__sets_of_every_size__quorum_is_more_than_two_thirds(
    reporter_group, oracle, oracle_admin, report, count
):
    keys = reporter_keys(count)
    oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    needed = quorum_of(count)
    signed = replace(report, set_id=oracle.reporterSetId())
    with ape.reverts(oracle.MetricsOracle_NoQuorum, signatures=needed - 1, quorum=needed):
        reporter_group.post(signed, keys[: needed - 1])
    with chain.isolate():
        reporter_group.post(signed, keys[-needed:])
        assert oracle.report(signed.root).postedAt != 0


@pytest.mark.parametrize("position", [1, 4])
def test_post_report__same_signer_twice__refused(reporter_group, oracle, report, position):
    signers = [
        *reporter_group.keys[:position],
        reporter_group.keys[0],
        *reporter_group.keys[position + 1 : QUORUM],
    ]
    with ape.reverts(oracle.MetricsOracle_DuplicateSigner, signer=reporter_group.keys[0].address):
        reporter_group.post(report, signers)


def test_post_report__same_signer_beyond_the_quorum__refused(reporter_group, oracle, report):
    with ape.reverts(oracle.MetricsOracle_DuplicateSigner, signer=reporter_group.keys[2].address):
        reporter_group.post(report, [*reporter_group.keys[:QUORUM], reporter_group.keys[2]])


@pytest.mark.parametrize("position", [0, 4, 5])
def test_post_report__signer_who_is_no_reporter__refused_with_index(
    reporter_group, oracle, report, position
):
    stranger = Account.create()
    signers = [*reporter_group.keys[:position], stranger, *reporter_group.keys[position:QUORUM]]
    with ape.reverts(oracle.MetricsOracle_NotAReporter, index=position, signer=stranger.address):
        reporter_group.post(report, signers)


@pytest.mark.parametrize(
    "change", ["chain", "contract", "set", "epoch", "round", "root", "figures", "order"]
)
def test_post_report__signed_over_other_bytes__refused(reporter_group, oracle, report, change):
    signed = {
        "chain": replace(report, chain_id=report.chain_id + 1),
        "contract": replace(report, oracle=str(reporter_group.transmitter.address)),
        "set": replace(report, set_id=report.set_id + 1),
        "epoch": replace(report, epoch=report.epoch - 1),
        "round": replace(report, round=1),
        "root": replace(report, salt=1),
        "figures": replace(
            report, figures=(replace(report.figures[0], billable=0), *report.figures[1:])
        ),
        "order": replace(report, figures=report.figures[::-1]),
    }[change]
    assert signed.digest != report.digest
    signatures = signed.signatures(reporter_group.quorum)
    recovered = Account._recover_hash(report.digest, signature=signatures[:SIGNATURE_BYTES])
    with ape.reverts(oracle.MetricsOracle_NotAReporter, index=0, signer=recovered):
        oracle.postReport(*report.args(signatures), sender=reporter_group.transmitter)


def test_post_report__figures_changed_after_signing__refused(reporter_group, oracle, report):
    """With other figures, the first signature recovers to an unknown address."""
    signatures = report.signatures(reporter_group.quorum)
    words = report.words
    words[1] += 1 << 128
    with ape.reverts(oracle.MetricsOracle_NotAReporter, index=0):
        oracle.postReport(report.header, words, signatures, sender=reporter_group.transmitter)


@pytest.mark.parametrize("position", [0, 4])
def test_post_report__malleated_signature__refused(reporter_group, oracle, report, position):
    """Plain ECDSA recovers the same reporter from the twin, but the oracle recovers nobody."""
    signatures = [report.signature(key) for key in reporter_group.quorum]
    twin = malleated(signatures[position])
    assert (
        Account._recover_hash(report.digest, signature=twin)
        == reporter_group.keys[position].address
    )
    signatures[position] = twin
    with ape.reverts(oracle.MetricsOracle_NotAReporter, index=position, signer=ZERO_ADDRESS):
        oracle.postReport(*report.args(b"".join(signatures)), sender=reporter_group.transmitter)


def test_post_report__signature_with_its_malleated_twin__refused(reporter_group, oracle, report):
    signatures = [report.signature(key) for key in reporter_group.keys[: QUORUM - 1]]
    signatures.append(malleated(signatures[0]))
    with ape.reverts(oracle.MetricsOracle_NotAReporter, index=QUORUM - 1, signer=ZERO_ADDRESS):
        oracle.postReport(*report.args(b"".join(signatures)), sender=reporter_group.transmitter)


@pytest.mark.parametrize("v", [0, 1, 29])
def test_post_report__recovery_byte_out_of_range__refused(reporter_group, oracle, report, v):
    signatures = bytearray(report.signatures(reporter_group.quorum))
    end_of_third_signature = 3 * SIGNATURE_BYTES - 1
    signatures[end_of_third_signature] = v
    with ape.reverts(oracle.MetricsOracle_NotAReporter, index=2, signer=ZERO_ADDRESS):
        oracle.postReport(*report.args(bytes(signatures)), sender=reporter_group.transmitter)


def test_post_report__signature_of_zeros__refused(reporter_group, oracle, report):
    signatures = report.signatures(reporter_group.keys[: QUORUM - 1]) + bytes(SIGNATURE_BYTES)
    with ape.reverts(oracle.MetricsOracle_NotAReporter, index=QUORUM - 1, signer=ZERO_ADDRESS):
        oracle.postReport(*report.args(signatures), sender=reporter_group.transmitter)


@pytest.mark.parametrize("length", [1, QUORUM * SIGNATURE_BYTES - 1, QUORUM * SIGNATURE_BYTES + 1])
def test_post_report__length_no_multiple_of_a_signature__refused(
    reporter_group, oracle, report, length
):
    signatures = (report.signatures(reporter_group.quorum) + bytes(64))[:length]
    with ape.reverts(oracle.MetricsOracle_SignaturesMalformed, length=len(signatures)):
        oracle.postReport(*report.args(signatures), sender=reporter_group.transmitter)


@pytest.mark.parametrize("difference", [-1, 1])
def test_post_report__other_reporter_set__refused(reporter_group, oracle, report, difference):
    other = replace(report, set_id=report.set_id + difference)
    with ape.reverts(
        oracle.MetricsOracle_WrongReporterSet, reporterSetId=other.set_id, current=report.set_id
    ):
        reporter_group.post(other)


def test_post_report__reporters_replaced__old_set_is_valid_for_exactly_one_more_hour(
    reporter_group, oracle, oracle_admin, report
):
    others = tuple(reporter_keys(9))[4:]
    replaced = oracle.setReporters([key.address for key in others], sender=oracle_admin)
    until = replaced.timestamp + oracle.OVERLAP_SECONDS()
    assert oracle.reporterSetUntil(report.set_id) == until
    with chain.isolate():
        reporter_group.post_at(until - 1, report)
        assert oracle.report(report.root).reporterSetId == report.set_id
    with ape.reverts(
        oracle.MetricsOracle_WrongReporterSet,
        reporterSetId=report.set_id,
        current=report.set_id + 1,
    ):
        reporter_group.post_at(until, report)


def test_post_report__reporters_replaced__neither_set_can_sign_for_the_other(
    reporter_group, oracle, oracle_admin, report
):
    newcomer = Account.create()
    oracle.setReporters([newcomer.address], sender=oracle_admin)
    with ape.reverts(
        oracle.MetricsOracle_NoQuorum, signatures=1, quorum=len(reporter_group.quorum)
    ):
        reporter_group.post(report, [newcomer])
    newer = replace(report, set_id=report.set_id + 1)
    with ape.reverts(
        oracle.MetricsOracle_NotAReporter, index=0, signer=reporter_group.keys[0].address
    ):
        reporter_group.post(newer)


def test_post_report__reporters_replaced_twice__oldest_set_is_refused_at_once(
    reporter_group, oracle, oracle_admin, report
):
    keys = [key.address for key in reporter_group.keys]
    oracle.setReporters(keys, sender=oracle_admin)
    oracle.setReporters(keys, sender=oracle_admin)
    with ape.reverts(oracle.MetricsOracle_WrongReporterSet):
        reporter_group.post(report)

    previous = report.set_id + 1
    reporter_group.post(replace(report, set_id=previous))  # Does not revert.


def test_reporter_set_until__replaced_twice__is_zero_for_oldest_and_unknown_sets(
    reporter_group, oracle, oracle_admin, report
):
    keys = [key.address for key in reporter_group.keys]
    oracle.setReporters(keys, sender=oracle_admin)
    oracle.setReporters(keys, sender=oracle_admin)

    oldest, _previous, current, future = range(report.set_id, report.set_id + 4)
    forever = 2**256 - 1
    assert oracle.reporterSetUntil(oldest) == 0
    assert oracle.reporterSetUntil(current) == forever
    assert oracle.reporterSetUntil(future) == 0
    assert oracle.reporterSetUntil(0) == 0


@pytest.mark.parametrize("epoch_ahead", [1, 1_000])
def test_post_report__future_epoch__refused(reporter_group, oracle, report, epoch_ahead):
    epoch = report.epoch + epoch_ahead
    with ape.reverts(oracle.MetricsOracle_EpochNotOver, epoch=epoch, endsAt=end_of(epoch)):
        reporter_group.post(replace(report, epoch=epoch))


def test_post_report__maximum_epoch_number__refused(reporter_group, oracle, report):
    with ape.reverts(
        oracle.MetricsOracle_EpochNotOver,
        epoch=UINT32_MAX,
        endsAt=(UINT32_MAX + 1) * EPOCH_SECONDS,
    ):
        reporter_group.post(replace(report, epoch=UINT32_MAX))


def test_post_report__last_second_of_the_epoch__refused(
    reporter_group, oracle, clusters, first_epoch
):
    ends_at = end_of(first_epoch)
    report = reporter_group.report(first_epoch, *clusters)
    with ape.reverts(oracle.MetricsOracle_EpochNotOver, epoch=first_epoch, endsAt=ends_at):
        reporter_group.post_at(ends_at - 1, report)
    assert oracle.report(report.root).postedAt == 0

    reporter_group.post_at(ends_at, report)
    assert oracle.report(report.root).postedAt == ends_at


@pytest.mark.parametrize("signers", [slice(0, 5), slice(2, 7)])
def test_post_report__replayed__refused_whoever_signs(reporter_group, oracle, report, signers):
    """The second post has the same five signers, or another five of the seven reporters."""
    with chain.isolate():
        reporter_group.post(report)
        with ape.reverts(oracle.MetricsOracle_Replayed, root=report.root):
            reporter_group.post(report, reporter_group.keys[signers])


def test_post_report__no_figures__refused(reporter_group, oracle, report):
    with ape.reverts(oracle.MetricsOracle_NoFigures):
        oracle.postReport(
            report.header,
            [],
            report.signatures(reporter_group.quorum),
            sender=reporter_group.transmitter,
        )


def test_post_report__zero_root__refused(reporter_group, oracle, report):
    with ape.reverts(oracle.MetricsOracle_ZeroRoot):
        oracle.postReport(
            (report.set_id, report.epoch, report.round, bytes(32)),
            report.words,
            report.signatures(reporter_group.quorum),
            sender=reporter_group.transmitter,
        )


def test_post_report__epoch_zero__refused(reporter_group, oracle, scenario):
    proposed = scenario.register_cluster()
    with ape.reverts(oracle.MetricsOracle_ZeroEpoch):
        reporter_group.post(reporter_group.report(0, proposed))


@pytest.mark.usefixtures("_with_and_without_a_window")
@pytest.mark.parametrize(
    "fault",
    [
        {"billable": 101, "busy": 100, "available": 200, "contracted": 300},
        {"billable": 100, "busy": 201, "available": 200, "contracted": 300},
        {"billable": 100, "busy": 200, "available": 301, "contracted": 300},
        {"billable": 1, "busy": 0, "available": 0, "contracted": 0},
        {"billable": 0, "busy": 0, "available": UINT32_MAX, "contracted": UINT32_MAX - 1},
        {"billable": UINT32_MAX, "busy": 0, "available": UINT32_MAX, "contracted": UINT32_MAX},
    ],
)
def test_post_report__figures_that_contradict_themselves__refused_with_index(
    reporter_group, oracle, report, fault
):
    """The third cluster breaks the rule billable ≤ busy ≤ available ≤ contracted."""
    *first, last = report.figures
    bad = replace(report, figures=(*first, replace(last, **fault)))
    with ape.reverts(oracle.MetricsOracle_Incoherent, index=2, figures=bad.words[2]):
        reporter_group.post(bad)


@pytest.mark.usefixtures("_with_and_without_a_window")
@pytest.mark.parametrize("bit", [192, 224, 255])
def test_post_report__unused_bit_set__refused(reporter_group, oracle, report, bit):
    """Packed figures use only bits 0 to 191."""
    figures = list(report.figures)
    figures[1] = RawFigures(figures[1].cluster_id, raw=figures[1].word | 1 << bit)
    bad = replace(report, figures=tuple(figures))
    with ape.reverts(oracle.MetricsOracle_Incoherent, index=1, figures=bad.words[1]):
        reporter_group.post(bad)


@pytest.mark.usefixtures("_with_and_without_a_window")
@pytest.mark.parametrize("bits_above", [0, 1 << 192])
def test_post_report__cluster_id_zero__refused(reporter_group, oracle, report, bits_above):
    word = Figures(0).word | bits_above
    bad = replace(report, figures=(RawFigures(0, raw=word),))
    with ape.reverts(oracle.MetricsOracle_Incoherent, index=0, figures=word):
        reporter_group.post(bad)


@pytest.mark.usefixtures("_with_and_without_a_window")
@pytest.mark.parametrize(
    ("order", "first_bad_index"),
    [((1, 0), 1), ((0, 0), 1), ((0, 2, 1), 2), ((0, 1, 1), 2), ((2, 0), 1)],
)
def test_post_report__clusters_not_ascending__refused_with_index(
    reporter_group, oracle, report, clusters, order, first_bad_index
):
    figures = tuple(Figures(clusters[place]) for place in order)
    with ape.reverts(
        oracle.MetricsOracle_NotAscending,
        index=first_bad_index,
        clusterId=clusters[order[first_bad_index]],
    ):
        reporter_group.post(replace(report, figures=figures))
