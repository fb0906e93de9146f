"""Reads an issuer's description of a cluster from a JSON or TOML file.

```toml
name = "Rackstream Node 1"        # the share's name
symbol = "RACK1"
issuer = "0x…"
authorisedShares = "1000000"      # in shares, up to six decimals
gpuManifest = "gpus.json"         # sets gpuSetRoot, and gpuCount unless it is given
documents = ["title.pdf"]         # sets documentsRoot: Merkle root of the files' SHA-256 digests

[spec]                            # fields and units of ClusterSpec in IClusterRegistry.sol
gpuModel = "H100-SXM5-80GB"
region = "eu-north-1"
gpuMaxPowerWatts = 700
# …
```

If its shares are to be offered before the hardware is bought, the file also has the sections
`offering` and `loans` (`rackstream.features.clusters.offering_terms`). Then `gpuSetRoot` may be
left out: it is zero until the serial numbers are known.

The contract checks the ranges; its errors name the field, the value and the limits.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rackstream.chain.views import word_of
from rackstream.config_files import check_keys, read_json, read_table, sha256_of
from rackstream.domain.amounts import parse_amount
from rackstream.domain.signing.codec import parse_address, parse_digest, parse_uint
from rackstream.domain.signing.hashing import hash_leaf
from rackstream.domain.signing.merkle import MerkleTree
from rackstream.domain.telemetry.gpu_set import MAX_MANIFEST_BYTES, GpuSet
from rackstream.errors import Incoherent, InvalidInput, Malformed
from rackstream.features.clusters import offering_terms
from rackstream.features.clusters.offering_terms import OfferingPlan
from rackstream.formatting import is_formula
from rackstream.types import Address, Digest

MAX_WALLET_SYMBOL_CHARS = 11

TEXT_FIELDS = ("gpuModel", "region")
ROOT_FIELDS = ("gpuSetRoot", "documentsRoot")
NUMBER_FIELDS = (
    "gpuCount",
    "gpuMaxPowerWatts",
    "gpuIdlePowerWatts",
    "pueBps",
    "tariffUsd6PerKwh",
    "contractedRateUsd6PerGpuHour",
    "reserveShareBps",
    "depreciationLifeSeconds",
    "pricePaidUsd6",
    "reserveTargetUsd6",
)
SPEC_FIELDS = (*TEXT_FIELDS, *ROOT_FIELDS, *NUMBER_FIELDS)
_TOP_FIELDS = frozenset(
    {
        "name",
        "symbol",
        "issuer",
        "authorisedShares",
        "gpuManifest",
        "documents",
        "spec",
        "offering",
        "loans",
    }
)


@dataclass(frozen=True)
class ClusterFile:
    """The data to register a cluster. `spec` has the contract's field names and types. `offering`
    is None if the issuer hands out the shares itself."""

    name: str
    symbol: str
    issuer: Address | None
    authorised_shares: int
    spec: Mapping[str, bytes | int]
    gpus: GpuSet | None
    offering: OfferingPlan | None = None

    def warnings(self) -> Iterator[str]:
        """Problems of name and symbol, which cannot be changed after the registration."""
        if len(self.symbol) > MAX_WALLET_SYMBOL_CHARS:
            yield (
                f"the symbol {self.symbol!r} has {len(self.symbol)} characters: MetaMask does not"
                f" add a token with more than {MAX_WALLET_SYMBOL_CHARS}"
            )
        for field, text in (("name", self.name), ("symbol", self.symbol)):
            if is_formula(text):
                yield f"spreadsheets take the {field} {text!r} for a formula"
            if text != text.strip() or not text.isprintable():
                yield f"the {field} {text!r} has invisible characters"


def read(path: Path | None, changes: Sequence[str] = ()) -> ClusterFile:
    """Read a cluster's file and apply `FIELD=VALUE` changes to it, at the top level or in `spec`.

    Raises InvalidInput with the field, or with the file that cannot be read.
    """
    document = read_table(path) if path is not None else {}
    spec = document.setdefault("spec", {})
    if not isinstance(spec, dict):
        raise Malformed("spec", spec, "a table of fields")
    for change in changes:
        name, equals, value = change.partition("=")
        if not equals:
            raise Malformed("change", change, "FIELD=VALUE")
        (spec if name in SPEC_FIELDS else document)[name] = value
    _check_keys(document)
    folder = path.parent if path is not None else Path.cwd()
    gpus = _gpus(document, folder)
    authorised_shares = parse_amount(document.get("authorisedShares"), "authorisedShares")
    is_offered = "offering" in document
    if "loans" in document and not is_offered:
        raise Malformed("offering", None, "a table: loans need an offering")
    if is_offered and gpus is None:
        spec.setdefault("gpuSetRoot", "0x" + bytes(32).hex())
    parsed = _spec(document, gpus, folder)
    return ClusterFile(
        _text(document, "name"),
        _text(document, "symbol"),
        parse_address(document["issuer"], "issuer") if document.get("issuer") else None,
        authorised_shares,
        parsed,
        gpus,
        offering_terms.parse(
            document["offering"], document.get("loans", []), parsed, authorised_shares, folder
        )
        if is_offered
        else None,
    )


def parse_spec_field(field: str, value: object) -> bytes | int:
    """A field of `spec` in the contract's type. Raises Malformed."""
    if field in TEXT_FIELDS:
        return _word(field, value)
    return parse_digest(value, field) if field in ROOT_FIELDS else parse_uint(value, field)


def documents_root(paths: Sequence[Path]) -> Digest:
    """Merkle root over keccak256(keccak256(SHA-256 digest)) of each document; zero if none."""
    return MerkleTree(hash_leaf(sha256_of(path)) for path in paths).root


def _check_keys(document: Mapping[str, Any]) -> None:
    # In TOML, a line belongs to the last [section] above it.
    for section in ("spec", "offering"):
        table = document.get(section)
        for key in sorted(_TOP_FIELDS & table.keys()) if isinstance(table, dict) else ():
            raise InvalidInput(f"{key} is in [{section}]: move it above all sections", value=key)
    for key in sorted(document.keys() & SPEC_FIELDS):
        raise InvalidInput(f"{key} belongs in [spec]: move it there", value=key)
    # `--set` puts a misspelt field of `spec` at the top level.
    check_keys(document, {*_TOP_FIELDS, *SPEC_FIELDS}, "the cluster's file")
    check_keys(document["spec"], SPEC_FIELDS, "[spec]")


def _spec(document: Mapping[str, Any], gpus: GpuSet | None, folder: Path) -> dict[str, bytes | int]:
    given = dict(document["spec"])
    if gpus is not None:
        if "gpuSetRoot" in given and parse_digest(given["gpuSetRoot"], "gpuSetRoot") != gpus.root:
            raise Incoherent(
                f"gpuSetRoot is {given['gpuSetRoot']}, but the manifest's root is"
                f" 0x{gpus.root.hex()}: leave gpuSetRoot out, or correct the manifest",
                value=given["gpuSetRoot"],
                limit="0x" + gpus.root.hex(),
            )
        given["gpuSetRoot"] = "0x" + gpus.root.hex()
        given.setdefault("gpuCount", len(gpus))
    names = document.get("documents")
    if names is not None:
        if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
            raise Malformed("documents", names, 'a list of file names, such as ["title.pdf"]')
        root = documents_root([folder / name for name in names])
        given["documentsRoot"] = "0x" + root.hex()
    given.setdefault("documentsRoot", "0x" + bytes(32).hex())
    spec: dict[str, bytes | int] = {}
    for field in SPEC_FIELDS:
        if field not in given:
            raise Malformed(field, None, "a value")
        spec[field] = parse_spec_field(field, given[field])
    return spec


def _gpus(document: Mapping[str, Any], folder: Path) -> GpuSet | None:
    if document.get("gpuManifest") is None:
        return None
    path = folder / _text(document, "gpuManifest")
    try:
        return GpuSet.from_json(read_json(path, MAX_MANIFEST_BYTES))
    except InvalidInput as error:
        raise Malformed("gpuManifest", str(path), f"a manifest: {error}") from error


def _word(field: str, value: object) -> bytes:
    if not isinstance(value, str) or not value:
        raise Malformed(field, value, "a text")
    try:
        return word_of(value)
    except ValueError as error:
        raise Malformed(field, value, f"at most 31 bytes ({error})") from None


def _text(document: Mapping[str, Any], field: str) -> str:
    value = document.get(field)
    if not isinstance(value, str) or not value.strip():
        raise Malformed(field, value, "a text")
    return value
