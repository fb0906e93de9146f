"""Reads a KYC provider's list of investors, and decides whom to admit, renew or skip."""

from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from rackstream.base.countries import country_name, parse_country
from rackstream.base.tables.columns import Column
from rackstream.base.tables.files import table_lines
from rackstream.base.tables.layout import Layout
from rackstream.base.tables.numbers import is_placeholder, is_rounded
from rackstream.base.tables.rows import Rows
from rackstream.chain.platform import Platform
from rackstream.chain.views import Attestation
from rackstream.domain.errors import InvalidInput, Malformed
from rackstream.domain.formatting import counted, utc
from rackstream.domain.signing.codec import parse_hex, to_hex
from rackstream.domain.terms import ordinary_risk
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.own.shares.admissions import Standing, read_standings
from rackstream.own.shares.contract import InvestorClass, investor_id_of
from rackstream.own.shares.contract_holders import NotAWallet, risky_contracts
from rackstream.own.shares.messages import describe_change
from rackstream.own.shares.wallet_lists import WALLET, BadRows, FindSigner, wallet_rows

COLUMNS: Final = (
    WALLET,
    Column("id", ("investor id",), is_required=False),
    Column(
        "reference",
        ("reference", "customer reference", "external user id", "reference id"),
        is_required=False,
    ),
    Column("country", ("country", "country code"), is_required=False),
    Column("class", ("class", "investor class"), is_required=False),
)

_MAX_WALLETS: Final = 32
"""The most wallets of one investor (`IdentityRegistry.MAX_WALLETS_PER_INVESTOR`)."""

_NO_INVESTOR: Final = bytes(16)


@dataclass(frozen=True, slots=True, kw_only=True)
class Applicant:
    """A row of the list. None stands for an empty cell."""

    row: int
    wallet: Address
    investor_id: bytes | None
    country: int | None
    investor_class: int | None


@dataclass(frozen=True, kw_only=True)
class Policy:
    """The command's options. `country` and `investor_class` fill the empty cells of new wallets."""

    days: int
    renew: bool
    country: int | None
    investor_class: int | None
    allows_contracts: bool = False


@dataclass
class Review:
    """The attestations to sign, and the wallets that get none."""

    attestations: list[Attestation] = field(default_factory=list)
    unchanged: list[Address] = field(default_factory=list)
    revoked: list[Applicant] = field(default_factory=list)
    renewals: int = 0
    warnings: list[str] = field(default_factory=list)

    def terms(self) -> list[str]:
        groups = Counter((each.investor_class, each.country) for each in self.attestations)
        return [
            f"You attest who owns {counted(len(self.attestations), 'wallet')}, including"
            f" {counted(self.renewals, 'renewal')}. A wallet can never change its investor.",
            *(
                f"Class {InvestorClass(group).name.lower()}, {country_name(country)}:"
                f" {counted(count, 'wallet')}."
                for (group, country), count in sorted(groups.items())
            ),
            f"The admissions are valid until {utc(self.attestations[0].expires_at)}.",
            *self.warnings,
        ]


def read_applicants(
    path: Path, layout: Layout, *, salt: str | None, find: FindSigner, bad: BadRows
) -> tuple[list[Applicant], list[str], list[str]]:
    """Read the valid rows of a list, and add the others to `bad`. Also return notes on the rows
    that were left out, and terms that describe the other columns. Raises InvalidInput."""
    rows = Rows(table_lines(path, COLUMNS, layout), COLUMNS, layout, is_guarded=True, is_deep=True)
    applicants = []
    terms: list[str] = []
    for row, wallet, cells in wallet_rows(rows, find, bad, terms):
        if wallet is None:
            continue
        given_id, reference, country, group = map(str.strip, cells)
        if reference and not given_id and not salt:
            raise InvalidInput(
                "the list identifies investors by your own references, so --salt is required to"
                " hash them into investor ids. To only renew, add --layout reference=-"
            )
        try:
            applicant = Applicant(
                row=row,
                wallet=wallet,
                investor_id=_investor_id(row, given_id, reference, salt=salt or ""),
                country=parse_country(country, f"country in row {row}") if country else None,
                investor_class=_class(row, group) if group else None,
            )
        except Malformed as error:
            bad.add(row, error)
        else:
            applicants.append(applicant)
    if not applicants:
        bad.require_none()
        raise Malformed("list", str(path), "at least one wallet")
    return applicants, rows.notes(), terms


def _investor_id(row: int, given_id: str, reference: str, *, salt: str) -> bytes | None:
    if given_id:
        return parse_hex(given_id, f"investor id in row {row}", 16)
    if is_rounded(reference):
        expected = (
            "the exact reference, but a spreadsheet has rounded the number: format the column as"
            " text, and enter it again"
        )
        raise Malformed(f"reference in row {row}", reference, expected)
    # The guard reports error cells.
    if reference and is_placeholder(reference) and not reference.startswith("#"):
        expected = "the investor's own reference. Rows with equal references are one investor"
        raise Malformed(f"reference in row {row}", reference, expected)
    return investor_id_of(reference, salt) if reference else None


def _class(row: int, cell: str) -> int:
    if cell.upper() in InvestorClass.__members__:
        return InvestorClass[cell.upper()]
    raise Malformed(f"class in row {row}", cell, "retail, professional or institution")


async def review_list(
    platform: Platform, applicants: list[Applicant], policy: Policy, bad: BadRows
) -> Review:
    """Compare a list with the registry. Raises InvalidInput with all bad rows."""
    proposed = {each.wallet: each.investor_id or _NO_INVESTOR for each in applicants}
    standings = await read_standings(platform, proposed, await platform.client.block())
    now = await platform.now()
    review = Review()
    added = Counter[bytes]()
    for applicant in applicants:
        standing = standings[applicant.wallet]
        if standing.is_revoked:
            review.revoked.append(applicant)
            continue
        wanted = _attestation(applicant, standing, policy, bad)
        if wanted is None:
            continue
        if standing.known and _is_current(standing.known, wanted, now=now, renew=policy.renew):
            review.unchanged.append(applicant.wallet)
            continue
        review.attestations.append(wanted)
        if standing.known:
            review.renewals += 1
            review.warnings += describe_change(standing.known, wanted)
            continue
        others = len(standing.wallets) + added[wanted.investor_id]
        added[wanted.investor_id] += 1
        if others >= _MAX_WALLETS:
            bad.refuse(applicant.row, f"an investor can have at most {_MAX_WALLETS} wallets")
        elif others:
            review.warnings.append(
                ordinary_risk(
                    f"the investor in row {applicant.row} has another wallet. A recovery can"
                    f" move its shares to {applicant.wallet}."
                )
            )
    wallets = [attestation.wallet for attestation in review.attestations]
    risks = await risky_contracts(platform.client, wallets)
    for applicant in () if policy.allows_contracts else applicants:
        if applicant.wallet in risks and not standings[applicant.wallet].known:
            bad.refuse(applicant.row, NotAWallet(applicant.wallet, risks[applicant.wallet]).message)
    bad.require_none()
    review.warnings += risks.values()
    return review


def _attestation(
    applicant: Applicant, standing: Standing, policy: Policy, bad: BadRows
) -> Attestation | None:
    """Build a row's attestation, or add all its errors to `bad`. Empty cells keep a known wallet's
    values."""
    wallet = applicant.wallet
    defaults = standing.known or policy
    country = applicant.country or defaults.country
    investor_class = applicant.investor_class or defaults.investor_class
    # A missing column's error names no wallet, so that `bad` says it once.
    problems = [
        f"the wallet has no {name}: add --{name}, or fill in the column {name}"
        for name, value in (("country", country), ("class", investor_class))
        if value is None
    ]
    if not int(wallet, 16):
        problems = ["the zero address cannot be admitted"]
    elif standing.investor_id == _NO_INVESTOR:
        problems.append(
            "the wallet was never admitted, so it needs a reference or an investor id: fill it in,"
            " or name its column with --layout reference=NAME"
        )
    elif applicant.investor_id not in (None, standing.investor_id):
        problems.append(
            f"{wallet} belongs to investor {to_hex(standing.investor_id)} permanently, but this row"
            " names another investor: check the reference and --salt"
        )
    for problem in problems:
        bad.refuse(applicant.row, problem)
    if problems or country is None or investor_class is None:
        return None
    return standing.attestation(country, investor_class, policy.days * DAY_SECONDS)


def _is_current(known: Attestation, wanted: Attestation, *, now: int, renew: bool) -> bool:
    """Whether a wallet needs no new attestation. A renewal that would move the expiry by less than
    a day counts as done, so that an interrupted run continues where it stopped."""
    is_same = (known.country, known.investor_class) == (wanted.country, wanted.investor_class)
    is_renewed = abs(wanted.expires_at - known.expires_at) < DAY_SECONDS
    return is_same and known.expires_at > now and (is_renewed or not renew)
