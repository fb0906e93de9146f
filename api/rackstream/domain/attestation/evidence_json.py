"""The JSON in which NVIDIA's tools write attestation reports.

`nvattest collect-evidence --format json` writes an object with a list `evidences`; the SDKs write
the list alone. An entry has `evidence` (the report) and `certificate` (a chain in PEM), both in
base64. Its other fields are not signed, and are ignored.
"""

import re
from base64 import b64decode
from typing import Final

from rackstream.domain.attestation.verifier import Evidence, ReportRefused
from rackstream.domain.errors import InvalidInput

_PEM: Final = re.compile(
    rb"-----BEGIN CERTIFICATE-----([A-Za-z0-9+/=\s]*+)-----END CERTIFICATE-----"
)


def entries_of(document: object) -> list[object]:
    """Return the document's entries, one for each chip. Raises InvalidInput if there are none."""
    entries = document
    if isinstance(document, dict):
        if document.get("result_code"):
            reason = str(document.get("result_message"))[:200]
            raise InvalidInput(f"NVIDIA's tool failed: {reason!r}", value=reason)
        is_entry = "evidence" in document
        entries = (
            [document] if is_entry else document.get("evidences", document.get("evidence_list"))
        )
    if not isinstance(entries, list) or not entries:
        raise InvalidInput(
            "there is no report from a GPU in the input; expected the output of `nvattest"
            " collect-evidence --format json`"
        )
    return entries


def parse_entry(entry: object) -> Evidence:
    """Decode one chip's report and certificates. Raises ReportRefused."""
    report = _field(entry, "evidence")
    chain = _field(entry, "certificate")
    try:
        return Evidence(report, tuple(b64decode(body) for body in _PEM.findall(chain)))
    except ValueError:
        raise ReportRefused("a certificate in the GPU's attestation report is damaged") from None


def _field(entry: object, name: str) -> bytes:
    text = entry.get(name) if isinstance(entry, dict) else None
    if not isinstance(text, str):
        raise ReportRefused(f"the GPU's attestation evidence has no text in the field {name!r}")
    try:
        return b64decode("".join(text.split()), validate=True)
    except ValueError:
        raise ReportRefused(
            f"in the GPU's attestation evidence, the field {name!r} is not base64"
        ) from None
