import json
import random

import pytest
from click.testing import CliRunner
from cryptography import x509
from hypothesis import given
from hypothesis import strategies as st

from rackstream.cli.gpu import gpu
from rackstream.domain.attestation.evidence_json import entries_of, parse_entry
from rackstream.domain.attestation.verifier import ReportRefused, nonce_of, roots_of, verify
from rackstream.domain.errors import InvalidInput
from rackstream.oracle.recordings import simulated_chips
from rackstream.oracle.recordings.simulated_chips import entry_of, simulated_evidence
from tests.support.measuring.real_reports import assembled, listed, path_of
from tests.support.search import DEEP, searched

NONCE = bytes(range(32))
PDI = "00000000000000A1"
LOCAL_ROOTS = roots_of(chain_id=31_337)
SIMULATED = simulated_evidence("GH100", PDI, NONCE)
P384_ORDER = 2**384 - 0x389CB27E0BC8D220A7E5F24DB74F58851313E695333AD68D


def _verified(evidence):
    return verify(evidence, nonce_of(evidence.report))


def _damaged(evidence, draw):
    """The evidence with a changed, removed or inserted run of bytes in one of its parts."""
    parts = [evidence.report, *evidence.certificates]
    number = draw.randrange(len(parts))
    part = parts[number]
    offset = draw.randrange(len(parts[number]))
    parts[number] = draw.choice(
        (
            part[:offset] + bytes([part[offset] ^ 1 << draw.randrange(8)]) + part[offset + 1 :],
            part[:offset] + bytes([part[offset] ^ draw.randrange(1, 256)]) + part[offset + 1 :],
            part[:offset] + part[offset + draw.randrange(1, 2_000) :],
            part[:offset] + draw.randbytes(draw.randrange(1, 9)) + part[offset:],
        )
    )
    return evidence._replace(report=parts[0], certificates=tuple(parts[1:]))


def test_verify__real_nodes_of_eight_and_four_gpus__gives_a_distinct_chip_for_each():
    node = [_verified(evidence) for evidence in listed("gpu_evidence.json")]
    assert len({chip.pdi for chip in node}) == 8
    assert {(chip.family, chip.is_simulated) for chip in node} == {("GH100", False)}
    assert len({_verified(evidence).pdi for evidence in listed("multi_gpu_hopper.json")}) == 4


def test_verify__nvidias_example_reports__gives_their_families_and_pdis():
    fsp = assembled(
        "blackwellFspAttestationReport.txt", "fsp_first_two.pem", "blackwellCertChain.txt"
    )
    others = (
        assembled("hopperAttestationReportExpired.txt", "hopperCertChainExpired.txt"),
        assembled("blackwellAttestationReport.txt", "blackwellCertChain.txt"),
        fsp._replace(certificates=fsp.certificates[:2] + fsp.certificates[4:]),
    )
    assert [(chip.family, chip.pdi) for chip in map(_verified, others)] == [
        ("GH100", "E23D711E1C4FBFAC"),
        ("GB100", "E6DE55C3BDC14277"),
        ("GB100", "DC1C611C173DD03E"),
    ]


def test_verify__real_switches__are_refused():
    for switch in listed("switch_evidence.json") + listed("switch_evidence_ls10.json"):
        with pytest.raises(ReportRefused, match="'LS_10 A01 FSP BROM' is not a GPU"):
            _verified(switch)


def test_verify__nvidias_example_of_an_invalid_signature__is_refused():
    invalid = assembled("hopperAttestationReportInvalidSignature.txt", "hopperCertChainExpired.txt")
    with pytest.raises(ReportRefused):
        _verified(invalid)


@pytest.mark.property
@pytest.mark.filterwarnings("ignore::cryptography.utils.CryptographyDeprecationWarning")
@pytest.mark.parametrize("source", ["simulated", "real"])
def test_verify__any_damage__is_refused(source):
    evidence = SIMULATED if source == "simulated" else listed("gpu_evidence.json")[0]
    nonce = nonce_of(evidence.report)
    draw = random.Random(None if DEEP else 0)
    for _ in range(50_000 if DEEP else 1_000):
        with pytest.raises(ReportRefused):
            verify(_damaged(evidence, draw), nonce, LOCAL_ROOTS)


def test_verify__signature_with_unused_bits__is_refused():
    """The byte before a certificate's signature counts its unused bits. The test sets it to 1."""
    own, *others = SIMULATED.certificates
    # DER allows an unused bit only if it is zero, and simulated signatures are the same each time.
    assert own[-1] % 2 == 0
    offset = len(own) - len(x509.load_der_x509_certificate(own).signature) - 1
    altered = own[:offset] + b"\1" + own[offset + 1 :]
    with pytest.raises(ReportRefused, match="not signed"):
        verify(SIMULATED._replace(certificates=(altered, *others)), NONCE, LOCAL_ROOTS)


def test_verify__simulated_chip__counts_on_the_local_chain_only():
    chip = verify(parse_entry(entry_of(SIMULATED)), NONCE, LOCAL_ROOTS)
    assert chip.family == "GH100"
    assert chip.pdi == PDI
    assert chip.is_simulated is True
    with pytest.raises(ReportRefused, match="root of simulated chips"):
        verify(SIMULATED, NONCE, roots_of(chain_id=8_453))


def test_verify__other_form_of_s__is_accepted():
    """A report ends with the 48 bytes of `s`. The curve's order minus `s` is valid too."""
    s = P384_ORDER - int.from_bytes(SIMULATED.report[-48:])
    mirrored = SIMULATED._replace(report=SIMULATED.report[:-48] + s.to_bytes(48))
    assert verify(mirrored, NONCE, LOCAL_ROOTS).pdi == PDI


def test_verify__forgeries__name_their_fault():
    other = simulated_evidence("GH100", "00000000000000B2", NONCE)
    # A leaked chip's key certifies an invented chip.
    real = ("GH100 A01 GSP BROM", PDI)
    invented = ("GH100 A01 GSP BROM", "00000000000000B2")
    issued = simulated_chips._certificate(invented, real, 0x4100000000000000B2)
    longer = (other.certificates[0], issued, *SIMULATED.certificates[1:])
    without_root = longer[:-1]
    without_leaked_chip = (*longer[:2], *longer[3:])

    for evidence, reason in (
        (other._replace(certificates=longer), "6 certificates"),
        (other._replace(certificates=without_root), "unknown root"),
        (other._replace(certificates=without_leaked_chip), "damaged|not signed"),
        (SIMULATED._replace(report=other.report), "not signed by the GPU chip"),
        (SIMULATED._replace(report=SIMULATED.report + b"\0"), "fields add up to"),
        (SIMULATED._replace(report=bytes(20_000)), "the limit is 16384"),
        (simulated_evidence("GH100", PDI, bytes(32)), "answers the nonce 0000"),
        (simulated_evidence("LS_10", PDI, NONCE), "is not a GPU"),
    ):
        with pytest.raises(ReportRefused, match=reason):
            verify(evidence, NONCE, LOCAL_ROOTS)


_KEYS = st.sampled_from(["evidence", "certificate", "evidences", "result_code"])
_JSON = st.recursive(
    st.none() | st.integers() | st.text() | st.sampled_from(list(entry_of(SIMULATED).values())),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(_KEYS, inner),
    max_leaves=4,
)


@pytest.mark.property
@searched(100)
@given(_JSON)
def test_parse_entry__any_json__is_refused_by_name(document):
    with pytest.raises(InvalidInput):
        _verified(parse_entry(entries_of(document)[0]))


def _gpu_verify(tmp_path, document, *options):
    (file := tmp_path / "evidence.json").write_text(json.dumps(document))
    return CliRunner(mix_stderr=False).invoke(gpu, ["verify", str(file), *options])


def test_gpu_verify__real_node__lists_its_chips_as_genuine(tmp_path):
    entries = json.loads(path_of("gpu_evidence.json").read_text())
    done = _gpu_verify(
        tmp_path, {"result_code": 0, "evidences": entries}, "--nonce", entries[0]["nonce"]
    )
    assert done.exit_code == 0
    assert done.stderr == ""
    assert done.stdout.startswith("   1  GH100 2921CE551E4EEDA3  genuine\n")


def test_gpu_verify__one_of_eight_chips_repeated__counts_it_once_and_fails(tmp_path):
    entries = json.loads(path_of("gpu_evidence.json").read_text())
    repeated = _gpu_verify(tmp_path, [*entries, entries[0]], "--json")
    result = json.loads(repeated.stdout)

    assert repeated.exit_code == 1
    assert result["genuine"] == 8
    assert result["chips"][8]["reason"] == "chip 2921CE551E4EEDA3 is already number 1"
    assert "may be old" in repeated.stderr  # no nonce was given


def test_gpu_verify__another_nonce__accepts_no_chip(tmp_path):
    entries = json.loads(path_of("gpu_evidence.json").read_text())
    assert "0 of 8" in _gpu_verify(tmp_path, entries, "--nonce", "00" * 32).stdout


def test_gpu_verify__simulated_chip__is_refused(tmp_path):
    simulated = _gpu_verify(tmp_path, [entry_of(SIMULATED)])
    assert simulated.exit_code == 1
    assert "root of simulated chips" in simulated.stdout


def test_gpu_verify__output_of_a_failed_tool__shows_its_message(tmp_path):
    failed = _gpu_verify(
        tmp_path, {"result_code": 5, "result_message": "NVML failed", "evidences": None}
    )
    assert failed.exit_code == 2
    assert "NVML failed" in failed.stderr
