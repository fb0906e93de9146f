"""Reads an issuer's description of a cluster from a TOML or JSON file.

`template.py` shows the format. `terms.py` defines the units and limits of the numbers.

If shares are offered before the hardware is bought, the file also has the sections `offering` and
`loans` (see `offering_terms.py`). Such a file needs no GPU manifest, as no GPUs are known yet.
For GPUs that already run, the section `owned` replaces `offering` (`deal/owned_terms.py`).
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from rackstream.base.files.config import (
    Problems,
    as_table,
    check_keys,
    read_json,
    read_table,
    sha256_of,
    text_in,
)
from rackstream.chain.views import ClusterSpec, cluster_spec, text_of, word_of
from rackstream.domain.amounts import parse_millionths
from rackstream.domain.attestation.promise import check_chips, split_name
from rackstream.domain.errors import Incoherent, InvalidInput, Malformed, OutOfRange
from rackstream.domain.formatting import UNIT, is_formula, price, share_count, shares
from rackstream.domain.signing.codec import parse_address, parse_digest, parse_uint, to_hex
from rackstream.domain.signing.hashing import hash_leaf
from rackstream.domain.signing.merkle import MerkleTree
from rackstream.domain.telemetry.gpu_set import MAX_MANIFEST_BYTES, GpuSet
from rackstream.domain.types import MAX_GPUS, NO_REGION, ZERO_DIGEST, Address, Digest
from rackstream.own.clusters import offering_terms
from rackstream.own.clusters.deal import owned_terms
from rackstream.own.clusters.deal.forecast import Forecast, parse_forecast
from rackstream.own.clusters.deal.funding import FundingTerms
from rackstream.own.clusters.deal.owned_terms import OwnedIssue
from rackstream.own.clusters.deal.unusual_terms import CostCaps
from rackstream.own.clusters.offering_terms import OfferingPlan, SaleSize
from rackstream.own.clusters.outlook import (
    Outlook,
    forecast_outlook,
    new_deal,
    offered_outlook,
    with_claim,
)
from rackstream.own.clusters.terms import IDLE_POWER, SPEC_TERMS, parse_flag

MAX_WALLET_SYMBOL_CHARS = 11

TEXT_FIELDS = ("gpuModel", "region")
ROOT_FIELDS = ("gpuSetRoot", "documentsRoot")
SPEC_FIELDS = (*TEXT_FIELDS, *ROOT_FIELDS, "gpuCount", *SPEC_TERMS)
FIELD_OF_KEY = {name: name for name in SPEC_FIELDS} | {
    term.key: name for name, term in SPEC_TERMS.items()
}
"""Maps each key of `[spec]` to the contract's field that it sets."""

_TOP_KEYS = frozenset(
    {
        "name",
        "symbol",
        "issuer",
        "authorisedShares",
        "gpuManifest",
        "documents",
        "payAvailableOnly",
        "spec",
        "forecast",
        "offering",
        "owned",
        "loans",
    }
)
_MAX_SHARES = 2**63 - 1
_USUAL_USD6_PER_GPU = (100 * UNIT, 200_000 * UNIT)

KEYS: Final = frozenset({*_TOP_KEYS, *FIELD_OF_KEY})
"""The keys that a change to a cluster file can name."""


@dataclass(frozen=True)
class ClusterFile:
    """A parsed cluster file, ready for registration. `spec` uses the contract's field names and
    types. `offering` is None if the issuer distributes the shares itself. `pay_available_only` is
    None if the deployment's default applies. With `owned`, the offering is derived later."""

    name: str
    symbol: str
    issuer: Address | None
    authorised_shares: int
    spec: Mapping[str, bytes | int]
    gpus: GpuSet | None
    offering: OfferingPlan | None = None
    forecast: Forecast = field(default_factory=Forecast)
    pay_available_only: bool | None = None
    owned: OwnedIssue | None = None

    @property
    def typed_spec(self) -> ClusterSpec:
        return cluster_spec([self.spec[name] for name in SPEC_FIELDS])

    def describe(self) -> Iterator[str]:
        """Describe the share, the specification and the expected return, line by line."""
        yield from self.describe_terms()
        if self.owned and self.offering is None:
            yield from self.owned.describe()
        yield from self.outlook().describe()

    def describe_terms(self) -> Iterator[str]:
        said = {term.key: term.unit.show(int(self.spec[name])) for name, term in SPEC_TERMS.items()}
        model, region = (text_of(bytes(self.spec[name])) for name in TEXT_FIELDS)
        where = "" if region == NO_REGION else f" in the region {region}"
        valued = "valued by their owner at" if self.owned else "bought for"
        yield (
            f"The issuer can issue up to {share_count(self.authorised_shares)} named"
            f" “{self.name}” ({self.symbol}). Number, name and symbol cannot be changed."
        )
        yield (
            f"Hardware: {int(self.spec['gpuCount']):,} × {model}{where}, {valued}"
            f" {said['pricePaid']} and written off over {said['life']}."
        )
        yield (
            f"The operator is paid first: {said['tariff']} for measured energy times a PUE of"
            f" {said['pue']}, and {said['contractedRate']} for all other costs."
        )
        yield f"A GPU draws {said['idlePower']} when idle; at most {said['maxPower']} are paid for."
        yield (
            f"After operator and lenders, {said['reserveShare']} of the income goes to the reserve"
            f" until it holds {said['reserveTarget']}. The holders get the rest."
        )
        for name, title in zip(ROOT_FIELDS, ("List of GPUs", "Documents"), strict=True):
            root = bytes(self.spec[name])
            yield f"{title}: {f'root {to_hex(root)}' if any(root) else 'none'}."

    @property
    def share_cost_usd6(self) -> int:
        """The hardware's price divided by the number of authorised shares."""
        return self.typed_spec.price_paid_usd6 * UNIT // self.authorised_shares

    @property
    def funding_terms(self) -> FundingTerms | None:
        offering = self.owned.draft if self.owned else self.offering
        if offering is None:
            return None
        sale = offering.sale
        charter = offering.charter
        return FundingTerms(
            spec=self.typed_spec,
            size=SaleSize(sale.price_usd6, sale.soft_cap, sale.hard_cap),
            loans=offering.loans,
            test_epochs=charter.test_epochs,
            caps=CostCaps(charter.max_tariff, charter.max_contracted_rate),
            is_token_issue=self.owned is not None,
        )

    def outlook(self) -> Outlook:
        """Forecast a share's return, as the offering's subscribers will see it. Without an
        offering, a share costs its part of the hardware."""
        if terms := self.funding_terms:
            return offered_outlook(terms, self.forecast)
        deal = new_deal(self.typed_spec, self.authorised_shares)
        outlook = forecast_outlook(deal, self.share_cost_usd6, self.forecast)
        return with_claim(outlook, self.forecast).with_terms(self.typed_spec, CostCaps())

    def funding_warnings(self) -> list[str]:
        """Warn if the shares and loans raise too little, or if a part of the loans is unused."""
        if (terms := self.funding_terms) is None:
            return []
        unused = terms.unused_credit(terms.on_chain())
        return [*terms.warnings(), *([unused] if unused else [])]

    def warnings(self) -> Iterator[str]:
        """Yield a warning for each value that is valid but probably a mistake."""
        if len(self.symbol) > MAX_WALLET_SYMBOL_CHARS:
            yield (
                f"the symbol {self.symbol!r} has {len(self.symbol)} characters: MetaMask does not"
                f" add a token with more than {MAX_WALLET_SYMBOL_CHARS}"
            )
        for key, text in (("name", self.name), ("symbol", self.symbol)):
            if is_formula(text):
                yield f"spreadsheets take the {key} {text!r} for a formula"
            if text != text.strip() or not text.isprintable():
                yield f"the {key} {text!r} has invisible characters"
        yield from spec_warnings(self.spec)
        yield from self.forecast.warnings()
        if self.owned:
            yield from self.owned.warnings(self.typed_spec.depreciation_life_seconds)
        elif self.offering is not None:
            yield from self.offering.warnings()


def spec_warnings(spec: Mapping[str, bytes | int]) -> Iterator[str]:
    """Yield a warning for each implausible value in a cluster's specification."""
    for name, term in SPEC_TERMS.items():
        yield from term.warnings(int(spec[name]))
    paid = int(spec["pricePaidUsd6"])
    target = int(spec["reserveTargetUsd6"])
    each = paid // int(spec["gpuCount"])
    low, high = _USUAL_USD6_PER_GPU
    if not low <= each <= high:
        yield (
            f"pricePaid is {price(paid)}, or {price(each)} per GPU; the usual range is"
            f" {price(low)} to {price(high)} per GPU"
        )
    elif target and not paid // 1_000 <= target <= 2 * paid:
        yield f"reserveTarget is {price(target)}, for hardware that cost {price(paid)}"


def read(path: Path | None, changes: Sequence[str] = (), *, needs_gpus: bool = True) -> ClusterFile:
    """Read a cluster's file. Each `KEY=VALUE` in `changes` overrides a top-level or `spec` key.

    Raises InvalidInput if the file is unreadable or invalid. The error lists all invalid values.
    """
    document = read_table(path) if path is not None else {}
    return read_document(document, path, changes, needs_gpus=needs_gpus)


def read_document(
    document: dict[str, Any], path: Path | None, changes: Sequence[str], *, needs_gpus: bool
) -> ClusterFile:
    """Like `read`, for content that is already loaded. The changes are made in `document`."""
    spec = as_table(document.setdefault("spec", {}), "spec")
    for change in changes:
        key, equals, value = change.partition("=")
        if not equals:
            raise Malformed("change", change, "FIELD=VALUE")
        if key in FIELD_OF_KEY:
            for other in [name for name in spec if FIELD_OF_KEY.get(name) == FIELD_OF_KEY[key]]:
                del spec[other]
            spec[key] = value
        else:
            document[key] = value
    problems = Problems()
    folder = path.parent if path else Path.cwd()
    cluster = parse(document, folder, problems, needs_gpus=needs_gpus)
    problems.raise_any(str(path or "the cluster"))
    assert cluster is not None
    return cluster


def parse(
    document: Mapping[str, Any], folder: Path, problems: Problems, *, needs_gpus: bool = True
) -> ClusterFile | None:
    """Parse a cluster file's content. Adds any errors to `problems`, and then returns None. File
    names are relative to `folder`. If `needs_gpus` is false, the GPU manifest is optional."""
    check = problems.check
    given = check(as_table, document.get("spec", {}), "spec") or {}
    _check_keys(document, given, problems)
    name = check(text_in, document, "name")
    symbol = check(text_in, document, "symbol")
    issuer = check(parse_address, document.get("issuer") or None, "issuer")
    authorised = check(_authorised_shares, document)
    gpus = None if document.get("gpuManifest") is None else check(_gpus, document, folder)
    is_offered = "offering" in document
    spec = _spec(given, document, gpus, folder, problems, needs_gpus and not is_offered)
    forecast = _forecast(document.get("forecast", {}), str(given.get("gpuModel")), problems)
    available_only = check(parse_flag, document, "payAvailableOnly")
    offering = None
    owned = None
    loans = document.get("loans", [])
    if is_offered and "owned" in document:
        problems.add(InvalidInput("[owned] takes the place of [offering]: keep only one of them"))
    elif is_offered:
        offering = offering_terms.parse(
            document["offering"], loans, spec, authorised, folder, problems
        )
    elif "owned" in document:
        owned = owned_terms.parse(document["owned"], loans, spec, authorised, folder, problems)
    elif "loans" in document:
        problems.add(
            Malformed("offering", None, "an [offering] section, because loans need an offering")
        )
    if problems or not (name and symbol and authorised and forecast):
        return None
    return ClusterFile(
        name=name,
        symbol=symbol,
        issuer=issuer,
        authorised_shares=authorised,
        spec=spec,
        gpus=gpus,
        offering=offering,
        forecast=forecast,
        pay_available_only=available_only,
        owned=owned,
    )


def parse_spec_key(key: str, value: object) -> bytes | int:
    """Convert one value of the `[spec]` section to the contract's type. Raises InvalidInput."""
    return _spec_field({key: value}, FIELD_OF_KEY[key])


def documents_root(paths: Sequence[Path]) -> Digest:
    """Compute the documents' Merkle root, or zero if there are none. Each leaf is
    `keccak256(keccak256(sha256(document)))`."""
    return MerkleTree(hash_leaf(sha256_of(path)) for path in paths).root


def _check_keys(document: Mapping[str, Any], spec: Mapping[str, Any], problems: Problems) -> None:
    # In TOML, a line belongs to the last [section] above it.
    for section in ("spec", "forecast", "offering", "owned"):
        table = document.get(section)
        for key in sorted(_TOP_KEYS & table.keys()) if isinstance(table, dict) else ():
            message = f"{key} is in [{section}]: move it above all sections"
            problems.add(InvalidInput(message, value=key))
    for key in sorted(document.keys() & FIELD_OF_KEY.keys()):
        problems.add(InvalidInput(f"{key} belongs in [spec]: move it there", value=key))
    # `--set` puts a misspelt key of `spec` at the top level.
    check_keys(document, KEYS, "the cluster's file", problems.add)
    check_keys((key for key in spec if key not in _TOP_KEYS), FIELD_OF_KEY, "[spec]", problems.add)


def _spec(
    table: Mapping[str, Any],
    document: Mapping[str, Any],
    gpus: GpuSet | None,
    folder: Path,
    problems: Problems,
    needs_gpus: bool,
) -> dict[str, bytes | int]:
    given = {"documentsRoot": to_hex(ZERO_DIGEST), **table}
    if root := problems.check(_documents_root, document.get("documents"), folder):
        given["documentsRoot"] = to_hex(root)
    if gpus is not None:
        problems.check(_require_root, given.get("gpuSetRoot"), gpus)
        if split_name(str(given.get("gpuModel"))).family:
            problems.check(check_chips, gpus)
        given = {"gpuCount": len(gpus), **given, "gpuSetRoot": to_hex(gpus.root)}
    elif document.get("gpuManifest") is not None:
        # The manifest's error is already recorded; errors in these fields would repeat it.
        given = {"gpuCount": 1, "gpuSetRoot": to_hex(ZERO_DIGEST), **given}
    elif "gpuSetRoot" not in given:
        given["gpuSetRoot"] = to_hex(ZERO_DIGEST)
        if needs_gpus:
            expected = "the path of the file that `rackstream agent manifest` writes"
            problems.add(Malformed("gpuManifest", None, expected))
    values = {name: problems.check(_spec_field, given, name) for name in SPEC_FIELDS}
    spec = {name: value for name, value in values.items() if value is not None}
    if spec.keys() >= {"gpuMaxPowerWatts", "gpuIdlePowerWatts"}:
        problems.check(IDLE_POWER.read, given, 0, (0, spec["gpuMaxPowerWatts"]))
    return spec


def _spec_field(given: Mapping[str, Any], name: str) -> bytes | int:
    if name in SPEC_TERMS:
        return SPEC_TERMS[name].read(given)
    if name in TEXT_FIELDS:
        return _word(name, given.get(name))
    if name in ROOT_FIELDS:
        return parse_digest(given.get(name), name)
    count = parse_uint(given.get(name), name)
    if not 1 <= count <= MAX_GPUS:
        raise OutOfRange(name, count, 1, MAX_GPUS)
    return count


def _forecast(section: object, gpu_model: str, problems: Problems) -> Forecast | None:
    table = problems.check(as_table, section, "forecast") or {}
    own = {key: value for key, value in table.items() if key not in _TOP_KEYS}
    return parse_forecast(own, gpu_model, problems)


def _authorised_shares(document: Mapping[str, Any]) -> int:
    amount = parse_millionths(document.get("authorisedShares"), "authorisedShares")
    if not UNIT <= amount <= _MAX_SHARES:
        raise Incoherent(
            f"authorisedShares is {shares(amount)}, but must be between 1 and"
            f" {shares(_MAX_SHARES)}",
            value=amount,
            limit=[UNIT, _MAX_SHARES],
        )
    return amount


def _require_root(stated: object, gpus: GpuSet) -> None:
    if parse_digest(stated, "gpuSetRoot") != gpus.root:
        raise Incoherent(
            f"gpuSetRoot is {stated}, but the manifest's root is {to_hex(gpus.root)}: leave"
            " gpuSetRoot out, or correct the manifest",
            value=stated,
            limit=to_hex(gpus.root),
        )


def _documents_root(names: object, folder: Path) -> Digest:
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise Malformed("documents", names, 'a list of file names, such as ["title.pdf"]')
    return documents_root([folder / name for name in names])


def _gpus(document: Mapping[str, Any], folder: Path) -> GpuSet:
    path = folder / text_in(document, "gpuManifest")
    try:
        return GpuSet.from_json(read_json(path, MAX_MANIFEST_BYTES))
    except InvalidInput as error:
        raise Malformed("gpuManifest", str(path), f"a valid GPU manifest ({error})") from error


def _word(key: str, value: object) -> bytes:
    if not isinstance(value, str) or not value:
        raise Malformed(key, value, "a non-empty string")
    try:
        word = word_of(value)
    except ValueError as error:
        raise Malformed(key, value, f"at most 31 bytes ({error})") from None
    if not (value.isascii() and value.isprintable()):
        raise Malformed(key, value, "printable ASCII characters")
    return word
