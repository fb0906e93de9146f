"""A broken GPU costs the others no proof. NVIDIA's library is a double below the real pynvml."""

import os
from pathlib import Path

import pynvml
import pytest

from rackstream.domain.attestation.verifier import roots_of, verify
from rackstream.domain.errors import SourceUnavailable
from rackstream.oracle.agent.collector import nvattest_collector

NONCE = bytes(range(32))
WANTED = {f"{n:016X}": f"GPU-{n}+{n:016X}" for n in (1, 2)}
NVATTEST = ["sh", "-c", "echo GPU 1 is lost >&2; exit 1"]

DRIVER = """
def _fill(structure, field, content):
    getattr(structure, field)[: len(content)] = content
    setattr(structure, field + "Size", len(content))

def _answer(function, gpu, result):
    import base64
    from rackstream.oracle.recordings.simulated_chips import entry_of, simulated_evidence
    if function == "nvmlDeviceGetConfComputeGpuAttestationReport":
        _answer.entry = entry_of(simulated_evidence("GH100", f"{2:016X}", bytes(result.nonce)))
        _fill(result, "attestationReport", base64.b64decode(_answer.entry["evidence"]))
    else:
        _fill(result, "attestationCertChain", base64.b64decode(_answer.entry["certificate"]))

def _nvmlGetFunctionPointer(function):
    def call(*arguments):
        if function == "nvmlSystemGetConfComputeState":
            arguments[0]._obj.ccFeature = int(os.environ["CONFIDENTIAL"])
        elif function == "nvmlDeviceGetHandleByUUID" and arguments[0].value != b"GPU-2":
            return NVML_ERROR_GPU_IS_LOST
        elif function.startswith("nvmlDeviceGetConfCompute"):
            _answer(function, arguments[0], arguments[1]._obj)
        return NVML_SUCCESS
    return call

def _LoadNvmlLibrary():
    pass
"""


def collector(folder, is_confidential):
    (folder / "pynvml.py").write_text(Path(pynvml.__file__).read_text() + DRIVER)
    driver = {"PYTHONPATH": str(folder), "CONFIDENTIAL": str(int(is_confidential))}
    return nvattest_collector(NVATTEST, os.environ | driver)


async def test_collect__nvattest_fails_for_one_gpu__returns_the_other_gpus_evidence(tmp_path):
    """The driver's double has lost GPU 1. GPU 2 has the device id (PDI) 2."""
    (evidence,) = await collector(tmp_path, is_confidential=True)(NONCE, WANTED)
    assert verify(evidence, NONCE, roots_of(chain_id=31_337)).pdi == f"{2:016X}"


async def test_collect__not_in_confidential_mode__names_the_failure_of_nvattest(tmp_path):
    with pytest.raises(SourceUnavailable, match="GPU 1 is lost"):
        await collector(tmp_path, is_confidential=False)(NONCE, WANTED)
