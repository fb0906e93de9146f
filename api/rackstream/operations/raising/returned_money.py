"""Returns money that an offering paid for hardware, such as the deposit for a cancelled order."""

from __future__ import annotations

from ape.api import AccountAPI

from rackstream.deployment.financing_contracts import offering_of
from rackstream.deployment.record import Record
from rackstream.features.offerings.contract import first_block
from rackstream.formatting import exact_dollars
from rackstream.operations.events import newest_first
from rackstream.operations.income import approve
from rackstream.operations.raising.offering_refusals import OfferingRefused
from rackstream.operations.raising.offering_views import read_offering


def returned_by(record: Record, cluster_id: int, payer: str) -> int:
    """What an account has given back to an offering so far, in 10⁻⁶ dollars."""
    payments = newest_first(
        "Offering",
        str(offering_of(record).address),
        ["MoneyReturned"],
        from_block=first_block(record.deployment),
        first_indexed=cluster_id,
    )
    return sum(int(one.fields["amountUsd6"]) for one in payments if one.fields["payer"] == payer)


def require_returnable(record: Record, cluster_id: int, amount_usd6: int) -> int:
    """What the supplier would keep, in 10⁻⁶ dollars. Raises OfferingRefused if it got less."""
    view = read_offering(record, cluster_id)
    kept = view.released_usd6 - view.returned_usd6
    if amount_usd6 > kept:
        raise OfferingRefused(
            f"{exact_dollars(amount_usd6)} is more than the supplier of cluster {cluster_id} has"
            f" from the offering, {exact_dollars(kept)}",
            value=amount_usd6,
            limit=kept,
        )
    return kept - amount_usd6


def give_back(record: Record, cluster_id: int, amount_usd6: int, payer: AccountAPI) -> None:
    """Pay money back into the escrow. Raises OfferingRefused before anything is sent."""
    require_returnable(record, cluster_id, amount_usd6)
    offering = offering_of(record)
    approve(record.system(), offering, amount_usd6, payer, "payment")
    offering.giveBack(cluster_id, amount_usd6, sender=payer)
