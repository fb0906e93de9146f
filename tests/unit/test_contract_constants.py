"""The package repeats some of the contracts' constants. Each copy equals its original."""

import re
from decimal import Decimal
from math import prod
from pathlib import Path

import pytest

from rackstream.domain.leases.ssh_key import MAX_KEY_BYTES
from rackstream.domain.payments.eip3009 import MAX_SIGNATURE_BYTES, MAX_VALUE_USD6
from rackstream.domain.payments.vouchers import MAX_LOCK_SECONDS, MAX_USD6
from rackstream.domain.revenue.debt_service import PERIOD_SECONDS
from rackstream.domain.revenue.financing_limits import MAX_LOANS, MAX_LTV_BPS, MIN_RAISE_BPS
from rackstream.domain.revenue.prepayments import MAX_DAYS, MIN_USD6
from rackstream.domain.revenue.stream.earned_income import BOUNDARY_SECONDS, MAX_STREAM_DAYS
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS
from rackstream.finance.auctions.schedule import (
    BIDDING_SECONDS,
    CALL_CLOSING_SECONDS,
    CALL_SECONDS,
    CLOSING_SECONDS,
)
from rackstream.finance.loans.contract import MIN_DEFAULT_USD6
from rackstream.finance.offerings.acceptance import EVALUATION_SECONDS, SPEC_NOTICE_SECONDS
from rackstream.finance.offerings.terms import WITHDRAWAL_NOTICE_SECONDS
from rackstream.finance.votes.proposal import CONSENT_SECONDS, EXECUTION_SECONDS, NOTICE_SECONDS
from rackstream.finance.votes.reader import QUORUM_BPS
from rackstream.invest.share_loans.contract import START_MULTIPLE
from rackstream.invest.trades.plans.planner import MAX_HOURS
from rackstream.oracle.reporters.bonds import MINIMUM_BOND_USD6, PENALTY_USD6
from rackstream.own.clusters.offering_terms import (
    ALLOTMENT_SECONDS,
    DEFAULT_TEST_EPOCHS,
    MAX_DELIVERY_SECONDS,
    MAX_OPEN_SECONDS,
    MAX_PRINCIPAL_USD6,
)
from rackstream.own.clusters.reader.operator_pay import KEPT_SECONDS, MAX_TERMS
from rackstream.own.income.reader import FROZEN_WHOLE
from rackstream.own.shares.contract import NEVER, UNTIL_DELIVERY
from rackstream.own.shares.plans import MAX_LOCK_DAY
from rackstream.sell.leases.plans import MAX_LEASE_GPUS, MAX_OFFER_SECONDS
from rackstream.sell.leases.risks import OUTAGE_HOURS

CONTRACTS = Path(__file__).resolve().parents[2] / "contracts"
UNITS = {"hours": 3_600, "days": 86_400, "*": 1}


def solidity_constant(file_and_name):
    """Evaluate a constant that is a type's maximum, or a product of numbers and time units."""
    file, name = file_and_name.split(".")
    (path,) = CONTRACTS.rglob(f"{file}.sol")
    expression = re.search(rf"constant {name} = (.*);", path.read_text())[1]
    if maximum := re.fullmatch(r"type\(uint(\d+)\)\.max", expression):
        return 2 ** int(maximum[1]) - 1
    return prod(UNITS.get(word) or int(Decimal(word)) for word in expression.split())


@pytest.mark.parametrize(
    ("copy", "original"),
    [
        (MAX_KEY_BYTES, "Leases.MAX_KEY_BYTES"),
        (MAX_SIGNATURE_BYTES, "PaymentBatch.MOST_SIGNATURE_BYTES"),
        (MAX_VALUE_USD6, "ChannelWord.MAX_AMOUNT"),
        (MAX_LOCK_SECONDS, "PaymentChannels.MAX_LOCK_SECONDS"),
        (MAX_USD6, "ChannelWord.MAX_AMOUNT"),
        (PERIOD_SECONDS, "Loan.PERIOD_SECONDS"),
        (BOUNDARY_SECONDS, "RevenueStream.BOUNDARY_SECONDS"),
        (MAX_STREAM_DAYS, "Parameters.MAX_STREAM_DAYS"),
        (MAX_LOANS, "WaterfallTranches.MAX_TRANCHES"),
        (MAX_LTV_BPS, "Collateral.MAX_LTV_BPS"),
        (MIN_RAISE_BPS, "Auction.MIN_RAISE_BPS"),
        (MAX_DAYS * DAY_SECONDS, "Prepayments.MAX_SECONDS"),
        (MIN_USD6, "Prepayments.MIN_USD6"),
        (CLOSING_SECONDS, "Parameters.AUCTION_CLOSING_SECONDS"),
        (KEPT_SECONDS, "WaterfallOperators.KEPT_SECONDS"),
        (MAX_TERMS, "ClusterRegistry.MAX_OPERATOR_TERMS"),
        (CALL_SECONDS, "Parameters.AUCTION_EXTENSION_SECONDS"),
        (CALL_CLOSING_SECONDS, "Parameters.CALL_CLOSING_SECONDS"),
        (BIDDING_SECONDS, "Auction.BIDDING_SECONDS"),
        (SPEC_NOTICE_SECONDS, "ClusterRegistry.SPEC_NOTICE_SECONDS"),
        (EVALUATION_SECONDS // EPOCH_SECONDS, "Parameters.MAX_EXTRA_TEST_EPOCHS"),
        (UNTIL_DELIVERY // DAY_SECONDS, "Vehicle.LOCKED"),
        (ALLOTMENT_SECONDS, "Offering.ALLOTMENT_SECONDS"),
        (DEFAULT_TEST_EPOCHS, "Parameters.DEFAULT_TEST_EPOCHS"),
        (MAX_DELIVERY_SECONDS, "Parameters.MAX_DELIVERY_SECONDS"),
        (MAX_OPEN_SECONDS, "Offering.MAX_OPEN_SECONDS"),
        (MAX_PRINCIPAL_USD6, "Facility.MAX_PRINCIPAL_USD6"),
        (FROZEN_WHOLE, "Payees.FROZEN_WHOLE"),
        (MAX_LEASE_GPUS, "Leases.MAX_GPUS"),
        (MAX_OFFER_SECONDS, "OfferBook.MAX_OFFER_SECONDS"),
        (OUTAGE_HOURS, "Leases.OUTAGE_HOURS"),
        (MIN_DEFAULT_USD6, "Auction.MIN_DEFAULT_USD6"),
        (WITHDRAWAL_NOTICE_SECONDS, "Offering.WITHDRAWAL_NOTICE_SECONDS"),
        (MINIMUM_BOND_USD6, "ReporterRegistry.MINIMUM_BOND_USD6"),
        (PENALTY_USD6, "Disputes.PENALTY_USD6"),
        (START_MULTIPLE, "ShareLoans.START_MULTIPLE"),
        (NEVER, "Encumbrances.NEVER"),
        (MAX_LOCK_DAY, "Vehicle.LOCKED"),
        (MAX_HOURS * EPOCH_SECONDS, "OfferBook.MAX_OFFER_SECONDS"),
        (CONSENT_SECONDS, "Parameters.CONSENT_SECONDS"),
        (EXECUTION_SECONDS, "HolderGovernor.EXECUTION_SECONDS"),
        (NOTICE_SECONDS, "Parameters.NOTICE_SECONDS"),
        (QUORUM_BPS, "HolderGovernor.QUORUM_BPS"),
    ],
)
def test_constant__copied_from_a_contract__equals_it(copy, original):
    assert copy == solidity_constant(original)
