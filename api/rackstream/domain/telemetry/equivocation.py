"""Equivocation: a reporter signed two different reports of a cluster in one round of an epoch.

An honest reporter signs at most one, so the two signatures are sufficient proof.
`contracts/oracle/ReporterRegistry.sol` verifies it and slashes the reporter's bond.
"""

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
from rackstream.domain.telemetry.figures import clusters_in
from rackstream.domain.telemetry.reports import report_message
from rackstream.domain.types import (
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
    """A report with one reporter's signature. `figures` are packed words, sorted by cluster id."""

    reporter_set_id: int
    epoch: Epoch
    round: int
    root: Digest
    figures: tuple[int, ...]
    signature: Signature

    def digest(self, domain: Eip712Domain) -> Digest:
        """Compute the signed digest. `domain` comes from `oracle_domain`."""
        return report_message(
            domain, self.reporter_set_id, self.epoch, self.round, self.root, self.figures
        ).digest

    def signer(self, domain: Eip712Domain) -> Address:
        """Recover the signer. `domain` comes from `oracle_domain`. Raises BadSignature."""
        return recover(self.digest(domain), self.signature)


def split_signatures(
    set_id: int, epoch: Epoch, round_: int, root: Digest, figures: tuple[int, ...], joined: bytes
) -> list[SignedReport]:
    """Split a posted report into one signed report for each of its concatenated signatures."""
    signatures = (
        joined[at : at + SIGNATURE_BYTES] for at in range(0, len(joined), SIGNATURE_BYTES)
    )
    return [
        SignedReport(
            reporter_set_id=set_id,
            epoch=epoch,
            round=round_,
            root=root,
            figures=figures,
            signature=Signature(it),
        )
        for it in signatures
    ]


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
        reporter_set_id=set_id,
        epoch=Epoch(epoch),
        round=round_,
        root=parse_digest(value.get("root"), "root"),
        figures=tuple(parse_uint(word, "figures", UINT256_MAX) for word in figures),
        signature=Signature(parse_hex(value.get("signature"), "signature", SIGNATURE_BYTES)),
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
        return clusters_in(self.first.figures).index(self.cluster_id)

    @property
    def second_index(self) -> int:
        return clusters_in(self.second.figures).index(self.cluster_id)


def equivocation(
    reporter: Address, first: SignedReport, second: SignedReport
) -> Equivocation | None:
    """Build an equivocation proof from two reports of `reporter`; None if they do not conflict."""
    if first == second or (first.root, first.figures) == (second.root, second.figures):
        return None
    rounds = {(report.reporter_set_id, report.epoch, report.round) for report in (first, second)}
    common = set(clusters_in(first.figures)) & set(clusters_in(second.figures))
    if len(rounds) > 1 or not common:
        return None
    return Equivocation(reporter, min(common), first, second)
