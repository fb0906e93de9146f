"""offering_terms.py: the sponsor's terms in a cluster's file, and what is wrong with them."""

import hashlib
import json
import tomllib
from pathlib import Path
from typing import Any

import pytest

from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import parse_utc
from rackstream.domain.types import DAY_SECONDS
from rackstream.own.clusters import cluster_file
from rackstream.own.clusters.offering_terms import LoanLimits, OfferingPlan
from tests.support.features.offered import SPONSORS_FILE

USD = 10**6


@pytest.fixture
def document(tmp_path: Path) -> dict[str, Any]:
    (tmp_path / "prospectus.pdf").write_bytes(b"the prospectus")
    return tomllib.loads(SPONSORS_FILE)


def read_offering(document: dict[str, Any], folder: Path) -> OfferingPlan:
    path = folder / "cluster.json"
    path.write_text(json.dumps(document, default=str))
    plan = cluster_file.read(path).offering
    assert plan is not None
    return plan


def test_read__file_with_an_offering__has_the_contracts_terms(tmp_path):
    """Every expected value is a term of `SPONSORS_FILE`, in the contracts' units."""
    (tmp_path / "prospectus.pdf").write_bytes(b"the prospectus")
    path = tmp_path / "cluster.toml"
    path.write_text(SPONSORS_FILE)

    cluster = cluster_file.read(path)

    assert cluster.spec["gpuSetRoot"] == bytes(32)
    assert cluster.offering is not None
    assert cluster.offering.sale.as_struct() == {
        "priceUsd6": 100 * USD,
        "softCapShares": 750,
        "hardCapShares": 1_500,
        "closesAt": parse_utc("2030-03-01"),
        "deliverBy": parse_utc("2030-09-01 12:00"),
        "onOrderBps": 5_000,
        "payee": "0x15d34AAf54267DB7D7c367839AAf71A00a2C6A65",
        "prospectus": hashlib.sha256(b"the prospectus").digest(),
    }
    charter = cluster.offering.charter.as_struct()
    assert charter["testEpochs"] == 2
    assert charter["maxTariffUsd6PerKwh"] == 100_000
    # What the file leaves out is the registered rate.
    assert charter["maxContractedRateUsd6PerGpuHour"] == 250_000
    assert charter["excludedCountries"] == [408]
    assert charter["limits"] == {
        "minHolding": 10 * USD,
        "maxHolding": 900 * USD,
        "maxHolders": 0,
        "lockedUntilDay": [parse_utc("2031-01-01") // DAY_SECONDS, 0, 0],
        "excludesCountries": True,
    }
    # The default term of 36 periods repays 278 bps in each. 30 days at 12 % add 98 bps.
    assert cluster.offering.loans == (
        LoanLimits(100_000 * USD, 1_200, payment_bps=376),
        LoanLimits(50_000 * USD, 0, payment_bps=278),
    )


@pytest.mark.parametrize(
    ("section", "field", "value", "message"),
    [
        (
            "offering",
            "price",
            "200.01",
            r"price is \$200\.010000, but must be between .* and \$200\.000000",
        ),
        ("offering", "price", "0", r"price is \$0\.000000, but must be between \$0\.000001"),
        ("offering", "price", "1,50", "price is '1,50', expected"),
        ("offering", "hardCap", "1500.5", "hardCap is '1500.5', expected a number of whole"),
        ("offering", "hardCap", 2_001, "hardCap is 2001, but must be between 1 and 2000"),
        ("offering", "softCap", 1_501, "softCap is 1501, but must be between 1 and 1500"),
        ("offering", "softCap", 0, "softCap is 0, but must be between 1 and 1500"),
        ("offering", "onOrderBps", 10_001, "onOrderBps"),
        ("offering", "closesAt", "soon", "closesAt is 'soon', expected a UTC date"),
        ("offering", "closesAt", 7, "closesAt is '7', expected a UTC date"),
        ("offering", "payee", "0x" + "0" * 40, "payee is .*, expected an address other than the"),
        ("offering", "prospectus", "none.pdf", "prospectus is .*none.pdf"),
        ("offering", "testEpochs", 8_761, "testEpochs is 8761, but must be between 1 and 8760"),
        ("offering", "maxTariffUsd6PerKwh", 92_899, "is 92899, but must be between 92900 and"),
        ("offering", "minShares", 901, "minShares is 901, but must be between 0 and 900"),
        (
            "offering",
            "lockRetail",
            "2200-01-01",
            "lockRetail is 2200-01-01 .*, but must be between 1970",
        ),
        ("offering", "excludedCountries", "408", "excludedCountries is '408', expected a list"),
        ("offering", "excludedCountries", [1_000], "excludedCountries"),
        ("offering", "priec", 1, "unknown key 'priec' .*: did you mean 'price'"),
        ("loan", "rank", 3, "rank is 3, but must be between 1 and 2"),
        ("loan", "rank", 1, "rank 1 occurs twice"),
        (
            "loan",
            "maxPrincipal",
            "0.99",
            r"maxPrincipal is \$0\.990000, but must be between \$1\.0",
        ),
        ("loan", "maxRateBps", 10_001, "maxRateBps"),
        ("loan", "rate", 1, "unknown key 'rate' in .loans.: "),
    ],
)
def test_read__absurd_term__is_refused_with_the_limit(
    document, tmp_path, section, field, value, message
):
    """The limits follow from the file: $300,000 of hardware, 2,000 authorised shares, a hard cap of
    1,500, at most 900 shares per holder, a tariff of 92,900, and two loans."""
    table = document["offering"] if section == "offering" else document["loans"][0]
    table[field] = value

    with pytest.raises(InvalidInput, match=message):
        read_offering(document, tmp_path)


def test_read__dollars_percent_and_hours__equal_the_keys_with_integer_units(document, tmp_path):
    before = read_offering(document, tmp_path)
    offering = document["offering"]
    del offering["onOrderBps"], offering["testEpochs"], offering["maxTariffUsd6PerKwh"]
    offering |= {"onOrder": "50%", "acceptanceTest": "2 hours", "maxTariff": "$0.10/kWh"}
    document["loans"] = [
        {"rank": 1, "maxPrincipal": "$100,000", "maxRate": "12%"},
        {"rank": 2, "maxPrincipal": "$50,000", "maxRate": "0%"},
    ]

    assert read_offering(document, tmp_path) == before


def test_warnings__percent_written_as_basis_points__shows_the_rate(document, tmp_path):
    document["loans"][0]["maxRateBps"] = 12

    warnings = list(read_offering(document, tmp_path).warnings())

    assert warnings == ["maxRate is 0.12%; the usual range is 1% to 35%"]


def test_read__mistakes_in_every_section__come_in_one_run(document, tmp_path):
    document["spec"]["pueBps"] = 1
    document["offering"] |= {"hardCap": "many", "closesAt": "soon"}
    document["loans"][0]["rank"] = 9

    with pytest.raises(InvalidInput, match=r"(?s)4 problems.*pueBps.*hardCap.*closesAt.*rank"):
        read_offering(document, tmp_path)


@pytest.mark.parametrize("field", ["price", "closesAt", "payee", "transferAgent"])
def test_read__missing_term__is_named(document, tmp_path, field):
    del document["offering"][field]

    with pytest.raises(InvalidInput, match=rf"{field} is .*, expected a value in \[offering\]"):
        read_offering(document, tmp_path)


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        (
            {"minShares": 1_501, "maxShares": 0},
            "minShares is 1,501, but must be at most hardCap \\(1,500\\)",
        ),
        (
            {"maxHolders": 1, "maxShares": 749},
            "softCap of 750 shares: it allows only 1 investor with 749 shares each",
        ),
        (
            {"deliverBy": "2030-03-14", "testEpochs": 168},
            "deliverBy is 2030-03-14 00:00 UTC, but must be 2030-03-15 00:00 UTC or later",
        ),
    ],
)
def test_read__terms_that_cannot_be_met_together__are_refused(document, tmp_path, changes, message):
    document["offering"] |= changes

    with pytest.raises(InvalidInput, match=message):
        read_offering(document, tmp_path)


def test_read__loans_without_an_offering__are_refused(document, tmp_path):
    del document["offering"]

    with pytest.raises(InvalidInput, match="loans need an offering"):
        read_offering(document, tmp_path)


@pytest.mark.parametrize(
    ("now", "message"),
    [
        (
            "2030-03-01",
            "closesAt is 2030-03-01 00:00 UTC, but must be between 2030-03-01 00:00 UTC and"
            " 2031-03",
        ),
        ("2029-02-28", "closesAt is 2030-03-01 00:00 UTC, but must be between .* and 2030-02-28"),
    ],
)
def test_check__date_out_of_range__is_refused_with_the_limit(document, tmp_path, now, message):
    sale = read_offering(document, tmp_path).sale
    sale.check(parse_utc("2030-02-28"))  # The day before it closes is accepted.

    with pytest.raises(InvalidInput, match=message):
        sale.check(parse_utc(now))


def test_check__delivery_before_the_shares_are_allotted__is_refused(document, tmp_path):
    """The offering closes on 1 March 2030, and allotting the shares can take seven days."""
    document["offering"]["deliverBy"] = "2030-03-08"

    with pytest.raises(InvalidInput, match=r"deliverBy is 2030-03-08 .*, but must be 2030-03-08"):
        read_offering(document, tmp_path).sale.check(parse_utc("2030-02-01"))
