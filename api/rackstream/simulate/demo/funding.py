"""Reads the final state of the demo's offering and loan from the contracts."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Stablecoin
from rackstream.chain.views import Block
from rackstream.domain.signing.codec import json_integer
from rackstream.domain.types import Address
from rackstream.finance.loans.contract import Facility, LoanState
from rackstream.finance.offerings.contract import Offering, OfferingTotals, Subscription
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.local_financing import RATE_BPS, SUBSCRIPTIONS, LocalFinancing

WITHOUT_SHARES = (dev_accounts.REFUSED_INVESTOR, dev_accounts.REFUNDED_INVESTOR)


@dataclass(frozen=True)
class LoanMovement:
    """A lender's deposit or a loan repayment, with its time in Unix seconds."""

    at: int
    lent_usd6: int = 0
    booked_usd6: int = 0


@dataclass(frozen=True)
class Funding:
    """The final state of the offering and the loan.

    Attributes:
        due_usd6: Interest and principal that have fallen due, paid or not.
        unclaimed: The money that lenders have earned but not claimed, in 2⁻⁷² × 10⁻⁶ dollars.
        balances: Stablecoin balances of contracts, supplier, lenders, and investors with no shares.
    """

    financing: LocalFinancing
    totals: OfferingTotals
    subscriptions: Mapping[Address, Subscription]
    loan: LoanState
    movements: tuple[LoanMovement, ...]
    debt_usd6: int
    due_usd6: int
    unclaimed: int
    balances: Mapping[Address, int]

    @property
    def holders_refunded_usd6(self) -> int:
        """The refunds to shareholders for GPUs that were not accepted."""
        return sum(
            stake.refunded_usd6 for stake in self.subscriptions.values() if stake.is_allotted
        )

    def to_json(self) -> dict[str, Any]:
        totals = self.totals
        loan = self.loan
        price = self.financing.terms.price_usd6
        offering = {
            "sharePriceUsd6": price,
            "issuedWholeShares": totals.issued_shares,
            "subscribedUsd6": totals.subscribed_shares * price,
            "releasedUsd6": totals.released_usd6,
            "refundedUsd6": totals.refunded_usd6,
            "escrowUsd6": totals.escrow_usd6,
            "acceptedGpus": totals.accepted_gpus,
        }
        debt = {
            "rateBps": RATE_BPS,
            "lentUsd6": loan.lent_usd6,
            "interestUsd6": loan.interest_usd6,
            "paidUsd6": loan.booked_usd6,
            "claimedUsd6": loan.claimed_usd6,
            "debtUsd6": self.debt_usd6,
        }
        return {
            name: {key: json_integer(value) for key, value in figures.items()}
            for name, figures in (("offering", offering), ("loan", debt))
        }


async def funding_of(
    client: ChainClient, opened: LocalCluster, financing: LocalFinancing, newest: Block
) -> Funding:
    """Read the state of the offering and the loan at the block `newest`."""
    offering = Offering(client, financing.offering)
    facility = Facility(client, financing.facility)
    stablecoin = Stablecoin(client, opened.stablecoin)
    block = newest.number
    movements = []
    for event in await facility.events(
        ["Lent", "ServiceBooked"], from_block=opened.start_block, to_block=block
    ):
        at = (await client.block(event.log.block_number)).time
        amount = event.fields["amountUsd6"]
        is_lent = event.name == "Lent"
        movements.append(LoanMovement(at, amount if is_lent else 0, 0 if is_lent else amount))
    parties = (dev_accounts.SUPPLIER, *dev_accounts.LENDERS, *WITHOUT_SHARES)
    owners = [financing.offering, financing.vehicle, financing.facility]
    owners += [party.address for party in parties]
    return Funding(
        financing=financing,
        totals=await offering.totals_of(opened.cluster_id, block=block),
        subscriptions={
            party.address: await offering.subscription_of(
                opened.cluster_id, party.address, block=block
            )
            for party in (*SUBSCRIPTIONS, *WITHOUT_SHARES)
        },
        loan=await facility.loan(block=block),
        movements=tuple(movements),
        debt_usd6=await facility.debt_usd6(block=block),
        due_usd6=await facility.service_due_usd6(newest.time, block=block),
        unclaimed=sum(
            [
                await facility.read("earned", lender.address, block=block)
                for lender in dev_accounts.LENDERS
            ]
        ),
        balances={owner: await stablecoin.balance_of(owner, block=block) for owner in owners},
    )
