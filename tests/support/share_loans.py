"""Loans against shares on a Marketplace: Mira lends, Ada borrows, Ben and Cy can buy."""

from __future__ import annotations

import re

from ape import chain
from ape.contracts import ContractInstance

from tests.support.marketplace import Marketplace
from tests.support.revenue import REF
from tests.support.scenario import travel_to

DAY = 86_400
OFFER = "share_loan --cluster 1 --offer 20000 --limit 15 --rate-bps 1100 --notice-days 7"


def loans_of(place: Marketplace) -> ContractInstance:
    return place.scenario.system.share_loans


def of_ada(place: Marketplace, options: str = "") -> str:
    """A command line about Ada's loan."""
    return f"share_loan --cluster 1 --borrower {place.ada.address} {options}"


def post_loan_offer(place: Marketplace, line: str = OFFER, lender=None) -> str:
    """Returns the offer's id."""
    return re.findall(r"Offer (\w+) is posted", place.run(line, lender or place.mira))[0]


def admit_wallet(place: Marketplace) -> str:
    """Returns Ada's loan wallet."""
    place.run(of_ada(place, "--admit"), place.scenario.kyc_provider)
    return loans_of(place).walletOf(1, place.ada)


def lend_to_ada(place: Marketplace) -> str:
    """Ada borrows $7,500 on 600 shares; returns the offer's id."""
    offer = post_loan_offer(place)
    admit_wallet(place)
    place.run(f"share_loan --borrow {offer} --dollars 7500", place.ada)
    return offer


def pass_days(days: float) -> None:
    travel_to(int(chain.pending_timestamp + days * DAY))


def stream_income(place: Marketplace, amount_usd6: int) -> None:
    """Pay income to the cluster, and wait two days until the holders' part has streamed."""
    payer, waterfall = place.scenario.issuer, place.scenario.system.waterfall
    place.scenario.give_usd(payer, amount_usd6)
    place.coin.approve(waterfall, amount_usd6, sender=payer)
    waterfall.receiveIncome(1, amount_usd6, 0, REF, sender=payer)
    waterfall.distribute(1, sender=payer)
    pass_days(2)
