"""Runs the first cluster's offering until the cluster is live.

Each step is signed by the party that would sign it in reality. The steps advance the chain's clock
by OFFERING_SECONDS in total.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import replace

from rackstream.chain.explain import explain
from rackstream.domain.errors import ContractReverted, Incoherent
from rackstream.domain.formatting import dollars
from rackstream.domain.types import Address
from rackstream.finance.offerings import plans
from rackstream.finance.offerings.contract import Offering, OfferingTotals, Vehicle
from rackstream.library.shortcuts.offering_setup import DELIVERY_NOTE, open_offering, plain_charter
from rackstream.library.shortcuts.role_play import Planner
from rackstream.own.clusters import plans as cluster_plans
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.offering_terms import (
    ALLOTMENT_SECONDS,
    CharterTerms,
    LoanLimits,
    OfferingPlan,
    SaleTerms,
)
from rackstream.simulate.localnet import dev_accounts, local_financing
from rackstream.simulate.localnet.dev_accounts import DEPLOYER, ISSUER, REGISTRAR, TRUSTEE, Account
from rackstream.simulate.localnet.local_financing import (
    REFUNDED_SHARES,
    SUBSCRIPTIONS,
    LocalFinancing,
)
from rackstream.simulate.localnet.setup.actors import Actors

_EXCLUDED_COUNTRY = 900
"""The country that the offering excludes. No real country has this code, so no user is refused."""


FIRST_PROSPECTUS = b"""Rackstream Cluster 1: prospectus

This offering is an example on a local chain. Its GPUs, its dollars and its parties are not real.

The cluster has H100 GPUs in eu-north-1. Shares pay nine tenths of their price. A loan pays the
rest, and is repaid before the holders earn. The cluster sells inference and leases.
"""


async def offer(actors: Actors, cluster_id: int, cluster: ClusterFile, sponsor: Account) -> None:
    """Register a cluster as `cluster_id`, fix its terms, and open the subscriptions."""
    accounts = [dev_accounts.account(party) for party in (REGISTRAR, sponsor, TRUSTEE)]
    by_address = {account.address: account for account in accounts}

    async def act(sender: Address, planner: Planner, /, *arguments: object) -> None:
        await actors.run(by_address[sender], planner, *arguments)

    registrar, _, trustee = accounts
    await open_offering(
        act,
        cluster_id,
        cluster,
        registrar=registrar.address,
        sponsor=sponsor.address,
        trustee=trustee.address,
    )


def charter_for(
    spec: Mapping[str, bytes | int], operator: Account, test_epochs: int
) -> CharterTerms:
    """Build a plain charter with the local system's transfer agent."""
    transfer_agent = dev_accounts.account(dev_accounts.TRANSFER_AGENT)
    return plain_charter(
        spec,
        operator=operator.address,
        transfer_agent=transfer_agent.address,
        test_epochs=test_epochs,
    )


class OfferingSetup:
    """Has a method for each step of an offering, in order. Holders must already be admitted."""

    def __init__(
        self, actors: Actors, cluster_id: int, cluster: ClusterFile, now: int, deliver_by: int
    ) -> None:
        """`deliver_by` is the Unix time after which GPUs are not paid for and lending ends."""
        self._actors = actors
        self._chain = actors.chain
        self._offering = actors.platform.get(Offering)
        self._offered_at = now
        self._plan = _plan(cluster, now + local_financing.OPEN_SECONDS, deliver_by)
        self._cluster_id, self._cluster = cluster_id, replace(cluster, offering=self._plan)
        self._steps: list[tuple[int, str]] = []

    async def offer(self) -> None:
        await offer(self._actors, self._cluster_id, self._cluster, dev_accounts.account(ISSUER))
        terms = self._plan.sale
        await self._note(
            f"The sponsor offers {terms.hard_cap:,} shares at"
            f" {dollars(terms.price_usd6, decimals=4)}"
        )

    async def subscribe(self) -> None:
        """Let six investors pay into the escrow. A seventh tries, but breaks a holding rule."""
        for investor, shares in SUBSCRIPTIONS.items():
            await self._subscribe(investor, shares)
        refused = dev_accounts.REFUSED_INVESTOR
        await self._actors.admit(refused, _EXCLUDED_COUNTRY)
        try:
            await self._subscribe(refused, REFUNDED_SHARES)
        except ContractReverted as refusal:
            await self._note(f"{refused.name} is refused: {explain(refusal).sentence}")
        else:
            raise Incoherent(
                f"the holding rules should have refused the subscription of {refused.name}, but"
                f" it was accepted",
                value=refused.address,
            )
        await self._actors.admit(dev_accounts.REFUNDED_INVESTOR)
        await self._subscribe(dev_accounts.REFUNDED_INVESTOR, REFUNDED_SHARES)

    async def allot(self) -> None:
        """Issue shares, refund an investor who lost admission, and pay the supplier's advance."""
        actors = self._actors
        cluster_id = self._cluster_id
        closes_at = self._plan.sale.closes_at
        investor = dev_accounts.REFUNDED_INVESTOR
        await self._chain.move_to(closes_at)
        officer = dev_accounts.account(dev_accounts.COMPLIANCE).signer
        await self._chain.call(officer, actors.platform.identity, "revokeWallet", investor.address)
        await self._note(f"The attestation of {investor.name} is revoked")
        await actors.run(DEPLOYER, plans.allot, cluster_id)
        issued = (await self._totals()).issued_shares
        await self._note(f"{issued:,} shares are issued to {len(SUBSCRIPTIONS)} investors")
        await self._chain.move_to(closes_at + ALLOTMENT_SECONDS)
        await actors.run(DEPLOYER, plans.refund, cluster_id, investor.address)
        refunded = (await self._totals()).refunded_usd6
        await self._note(f"{investor.name} got no shares, and is refunded {dollars(refunded)}")
        await actors.run(DEPLOYER, plans.pay_supplier, cluster_id)
        released = (await self._totals()).released_usd6
        await self._note(f"The supplier is paid {dollars(released)} on order")

    async def go_live(self) -> LocalFinancing:
        """Admit and fund the lenders, approve their deposits, and take the cluster live."""
        actors = self._actors
        (loan,) = self._plan.loans
        vehicle = Vehicle(self._chain.client, (await self._totals()).vehicle)
        (facility,) = await vehicle.facilities()
        for lender in dev_accounts.LENDERS:
            part = local_financing.commitment_usd6(lender, loan.principal_usd6)
            await actors.admit(lender)
            await actors.fund(lender, part)
            coin = actors.platform.stablecoin
            await self._chain.call(lender.signer, coin, "approve", facility, part)
        await self._chain.move_to(self._offered_at + local_financing.OFFERING_SECONDS)
        await actors.run(TRUSTEE, cluster_plans.go_live, self._cluster_id, DELIVERY_NOTE)
        await self._note("The trustee certifies the GPUs, and the cluster goes live")
        return LocalFinancing(
            offering=self._offering.address,
            vehicle=vehicle.address,
            facility=facility,
            terms=self._plan.sale,
            principal_usd6=loan.principal_usd6,
            steps=tuple(self._steps),
        )

    async def _subscribe(self, investor: Account, shares: int) -> None:
        paid = shares * self._plan.sale.price_usd6
        await self._actors.fund(investor, paid)
        await self._actors.run(investor, plans.subscribe, self._cluster_id, shares)
        await self._note(f"{investor.name} pays {dollars(paid)} into escrow for {shares:,} shares")

    async def _totals(self) -> OfferingTotals:
        return await self._offering.totals_of(self._cluster_id)

    async def _note(self, words: str) -> None:
        self._steps.append((await self._chain.now(), words))


def _plan(cluster: ClusterFile, closes_at: int, deliver_by: int) -> OfferingPlan:
    hardware_usd6 = int(cluster.spec["pricePaidUsd6"])
    terms = SaleTerms(
        price_usd6=local_financing.share_price_usd6(hardware_usd6),
        soft_cap=sum(SUBSCRIPTIONS.values()),
        hard_cap=local_financing.OFFERED_SHARES,
        closes_at=closes_at,
        deliver_by=deliver_by,
        on_order_bps=local_financing.ON_ORDER_BPS,
        payee=dev_accounts.SUPPLIER.address,
        prospectus=hashlib.sha256(FIRST_PROSPECTUS).digest(),
    )
    charter = charter_for(cluster.spec, dev_accounts.account(dev_accounts.OPERATOR), test_epochs=1)
    charter = replace(charter, excluded_countries=(_EXCLUDED_COUNTRY,))
    loan = LoanLimits.over(
        local_financing.loan_usd6(hardware_usd6), local_financing.RATE_BPS, local_financing.PERIODS
    )
    return OfferingPlan(terms, charter, (loan,), hardware_usd6)
