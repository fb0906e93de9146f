"""Prints one GPU's attestation report as `nvattest` does: `python -m … UUID NONCE`.

The module runs in a separate process, because a call to a broken GPU can hang.
"""

import json
import sys
from base64 import b64encode
from ctypes import byref

import pynvml


def main(uuid: str, nonce: str) -> None:
    try:
        pynvml.nvmlInit()
        # As in NVIDIA's tool, a GPU outside confidential mode is not asked.
        mode = pynvml.c_nvmlSystemConfComputeSettings_v1_t()
        pynvml.nvmlSystemGetConfComputeSettings(byref(mode))
        is_protected = mode.multiGpuMode == pynvml.NVML_CC_SYSTEM_MULTIGPU_PROTECTED_PCIE
        if not (is_protected or pynvml.nvmlSystemGetConfComputeState().ccFeature):
            sys.exit("the GPUs are not in confidential mode, which hardware attestation needs")
        gpu = pynvml.nvmlDeviceGetHandleByUUID(uuid)
        report = pynvml.nvmlDeviceGetConfComputeGpuAttestationReport(gpu, bytes.fromhex(nonce))
        chain = pynvml.nvmlDeviceGetConfComputeGpuCertificate(gpu)
    except pynvml.NVMLError as error:
        sys.exit(f"NVML: {error}")
    entry = {
        "evidence": report.attestationReport[: report.attestationReportSize],
        "certificate": chain.attestationCertChain[: chain.attestationCertChainSize],
    }
    print(json.dumps({name: b64encode(bytes(value)).decode() for name, value in entry.items()}))


if __name__ == "__main__":
    main(*sys.argv[1:])
