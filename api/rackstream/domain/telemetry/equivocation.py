"""Equivocation: a reporter signed two different reports of a cluster in one round of an epoch.

An honest reporter signs at most one, so the two signatures are sufficient proof.
`contracts/oracle/ReporterRegistry.sol` verifies it and slashes the reporter's bond.
"""

from __future__ import annotations

from dataclasses import dataclass

from rackstream.domain.signing.codec import (
    parse_digest,
    parse_hex,
    parse_list,
    parse_object,
    parse_uint,
)
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import recover
from rackstream.domain.telemetry.reports import report_digest
from rackstream.types import (
    SIGNATURE_BYTES,
    UINT32_MAX,
    UINT256_MAX,
    Address,
    ClusterId,
    Digest,
    Epoch,
    Signature,
)


@dataclass(frozen=True, slots=True)
class SignedReport:
    """A report with one reporter's signature. `figures` are packed words, ascending by cluster."""

    reporter_set_id: int
    epoch: Epoch
    round: int
    root: Digest
    figures: tuple[int, ...]
    signature: Signature

    def digest(self, domain: Eip712Domain) -> Digest:
        """The signed digest. `domain` comes from `oracle_domain`."""
        return report_digest(
            domain, self.reporter_set_id, self.epoch, self.round, self.root, self.figures
        )

    def signer(self, domain: Eip712Domain) -> Address:
        """The signer's account. `domain` comes from `oracle_domain`. Raises BadSignature."""
        return recover(self.digest(domain), self.signature)


def parse_signed_report(value: object, field: str) -> SignedReport:
    """Parse a signed report from another reporter's JSON; `field` is its name in error messages.

    Raises subclasses of InvalidInput that name the invalid value. The signature is not verified.
    """
    value = parse_object(value, field)
    set_id, epoch, round_ = (
        parse_uint(value.get(name), name, UINT32_MAX)
        for name in ("reporterSetId", "epoch", "round")
    )
    figures = parse_list(value.get("figures"), "figures")
    return SignedReport(
        set_id,
        Epoch(epoch),
        round_,
        parse_digest(value.get("root"), "root"),
        tuple(parse_uint(word, "figures", UINT256_MAX) for word in figures),
        Signature(parse_hex(value.get("signature"), "signature", SIGNATURE_BYTES)),
    )


@dataclass(frozen=True, slots=True)
class Equivocation:
    """Two different reports of `cluster_id` that `reporter` signed in one round."""

    reporter: Address
    cluster_id: ClusterId
    first: SignedReport
    second: SignedReport

    @property
    def first_index(self) -> int:
        return _clusters(self.first).index(self.cluster_id)

    @property
    def second_index(self) -> int:
        return _clusters(self.second).index(self.cluster_id)


def equivocation(
    reporter: Address, first: SignedReport, second: SignedReport
) -> Equivocation | None:
    """Build an equivocation proof from two reports of `reporter`; None if they do not conflict."""
    if first == second or (first.root, first.figures) == (second.root, second.figures):
        return None
    rounds = {(report.reporter_set_id, report.epoch, report.round) for report in (first, second)}
    common = set(_clusters(first)) & set(_clusters(second))
    if len(rounds) > 1 or not common:
        return None
    return Equivocation(reporter, min(common), first, second)


def _clusters(report: SignedReport) -> list[ClusterId]:
    return [ClusterId(word >> 160) for word in report.figures]
