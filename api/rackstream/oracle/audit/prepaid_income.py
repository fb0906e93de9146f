"""Finds who paid a release of prepaid revenue, and for which hours. The waterfall's event names
only the Prepayments contract, but its reference leads to both."""

from collections.abc import Sequence

from rackstream.chain.contracts import DecodedEvent
from rackstream.domain.revenue.prepayments import Prepayment, unpack_release
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.epochs import epoch_at


def released_payment(income: DecodedEvent, at: int, prepayments: Sequence[Prepayment]) -> Payment:
    """Convert the IncomeReceived event of a release at the Unix time `at`. `prepayments` are all
    of the cluster's."""
    number, total_usd6 = unpack_release(income.fields["ref"])
    prepayment = prepayments[number - 1]
    usd6 = income.fields["amountUsd6"]
    return Payment(
        epoch_at(at),
        prepayment.payer,
        usd6,
        source=Source.OUTSIDE,
        is_direct=True,
        period=prepayment.epochs_of(usd6=usd6, total_usd6=total_usd6, at=at),
        prepaid_in=epoch_at(prepayment.deposited_at),
    )
