"""Takes the local cluster from its offer to going live, with the planners of the commands.

Each step is signed by its own party. The chain's clock moves on by OFFERING_SECONDS.
"""

from __future__ import annotations

import hashlib
from dataclasses import replace

from ape import accounts, chain
from ape.api import AccountAPI

from rackstream.chain.explain import explain
from rackstream.chain.views import Attestation
from rackstream.deployment.network import newest_time
from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.dev.localnet import dev_accounts, local_financing
from rackstream.dev.localnet.admission import attest
from rackstream.dev.localnet.dev_accounts import Account
from rackstream.dev.localnet.local_financing import REFUNDED_SHARES, SUBSCRIPTIONS, LocalFinancing
from rackstream.dev.localnet.reporter_setup import account_of
from rackstream.errors import ContractReverted, Incoherent
from rackstream.features.clusters import plans as cluster_plans
from rackstream.features.clusters.cluster_file import ClusterFile
from rackstream.features.clusters.offering_terms import (
    ALLOTMENT_SECONDS,
    CharterTerms,
    LoanLimits,
    OfferingPlan,
    SaleTerms,
)
from rackstream.features.loans.plans import borrowing, consents
from rackstream.features.offerings import creation, plans
from rackstream.features.offerings.contract import OfferingTotals
from rackstream.features.offerings.reader.terms import read_offering
from rackstream.features.shares.contract import InvestorClass, investor_id_of
from rackstream.formatting import SECONDS_A_DAY, dollars, percent
from rackstream.types import BPS, Address

_COUNTRY = 528
_EXCLUDED_COUNTRY = 900
"""ISO 3166-1 gives this number to no country, so the rule refuses nobody whom users admit."""

_ATTESTED_SECONDS = 3_650 * SECONDS_A_DAY
_GRACE_DAYS = 60
_GAS_WEI = 10**21


def admit(system: System, investor: Account, country: int = _COUNTRY) -> None:
    """Have the KYC provider attest an investor's wallet."""
    now = newest_time()
    attestation = Attestation(
        investor.address,
        investor_id_of(investor.name, "a demo keeps no secrets"),
        country,
        InvestorClass.INSTITUTION
        if investor == dev_accounts.HOLDERS[0]
        else InvestorClass.PROFESSIONAL,
        now,
        now + _ATTESTED_SECONDS,
    )
    attest(system, attestation, _actor(dev_accounts.KYC_PROVIDER))


def fund(system: System, account: Account, amount_usd6: int) -> AccountAPI:
    """Give an account gas and test dollars; returns it as ape's."""
    chain.provider.set_balance(account.address, _GAS_WEI)
    system.stablecoin.mint(account.address, amount_usd6, sender=_actor(dev_accounts.DEPLOYER))
    return account_of(account)


class OfferingSetup:
    """The steps, in their order. The holders must be admitted."""

    def __init__(self, record: Record, cluster: ClusterFile, deliver_by: int) -> None:
        """GPUs are paid for, and money is lent, until the Unix second `deliver_by`."""
        self._record, self._system = record, record.system()
        self._offered_at = newest_time()
        self._plan = _plan(cluster, self._offered_at + local_financing.OPEN_SECONDS, deliver_by)
        self._cluster = replace(cluster, offering=self._plan)
        self._cluster_id = int(self._system.registry.clusterCount()) + 1
        self._sponsor, self._trustee = _actor(dev_accounts.ISSUER), _actor(dev_accounts.TRUSTEE)
        self._anybody = _actor(dev_accounts.DEPLOYER)
        self._steps: list[tuple[int, str]] = []

    def offer(self) -> None:
        """Register the cluster, fix the terms, open the subscriptions."""
        record, cluster, registrar = self._record, self._cluster, _actor(dev_accounts.REGISTRAR)
        record.send(
            registrar, creation.create, cluster, self._sponsor.address, self._trustee.address
        )
        record.send(self._sponsor, creation.finalize, self._cluster_id, cluster)
        record.send(registrar, creation.create, cluster)
        terms = self._plan.sale
        self._note(
            f"The sponsor offers {terms.hard_cap:,} shares at"
            f" {dollars(terms.price_usd6, decimals=4)}"
        )

    def subscribe(self) -> None:
        """Six investors pay into the escrow; a holding rule refuses a seventh."""
        for investor, shares in SUBSCRIPTIONS.items():
            self._subscribe(investor, shares)
        refused = dev_accounts.REFUSED_INVESTOR
        admit(self._system, refused, _EXCLUDED_COUNTRY)
        try:
            self._subscribe(refused, REFUNDED_SHARES)
        except ContractReverted as refusal:
            self._note(f"{refused.name} is refused: {explain(refusal).sentence}")
        else:
            raise Incoherent(f"no holding rule refused {refused.name}", value=refused.address)
        admit(self._system, dev_accounts.REFUNDED_INVESTOR)
        self._subscribe(dev_accounts.REFUNDED_INVESTOR, REFUNDED_SHARES)

    def allot(self) -> None:
        """Issue the shares, refund the investor who may no longer hold any, order the GPUs."""
        record, cluster_id, closes_at = self._record, self._cluster_id, self._plan.sale.closes_at
        investor = dev_accounts.REFUNDED_INVESTOR
        _move_to(closes_at)
        self._system.identity.revokeWallet(investor.address, sender=_actor(dev_accounts.COMPLIANCE))
        self._note(f"The attestation of {investor.name} is revoked")
        record.send(self._anybody, plans.allot, cluster_id)
        issued = self._totals().issued_shares
        self._note(f"{issued:,} shares are issued to {len(SUBSCRIPTIONS)} investors")
        _move_to(closes_at + ALLOTMENT_SECONDS)
        record.send(self._anybody, plans.refund, cluster_id, investor.address)
        refunded = self._totals().refunded_usd6
        self._note(f"{investor.name} got no shares, and is refunded {dollars(refunded)}")
        record.send(self._anybody, plans.pay_supplier, cluster_id)
        self._note(f"The supplier is paid {dollars(self._totals().released_usd6)} on order")

    def go_live(self) -> LocalFinancing:
        """Agree on the loan, which can be drawn once the GPUs are accepted, and go live."""
        record, (ceiling,) = self._record, self._plan.loans
        loan = borrowing.WantedLoan(
            ceiling.principal_usd6,
            ceiling.rate_bps,
            local_financing.PERIODS,
            local_financing.REPAYMENT,
            self._plan.sale.deliver_by,
            _GRACE_DAYS,
            payee=dev_accounts.SUPPLIER.address,
            agent=Address(_actor(dev_accounts.LEAD_AGENT).address),
        )
        opening = record.read(
            lambda platform: borrowing.opening(
                platform, self._cluster_id, 1, loan, before_acceptance=True
            )
        )
        for office in (self._sponsor, self._trustee):
            record.send(office, consents.agree, self._cluster_id, opening)
        record.send(self._anybody, consents.execute, self._cluster_id, opening.id.hex())
        self._note(
            f"Sponsor and trustee agree to borrow {dollars(loan.principal_usd6)} at"
            f" {percent(loan.rate_bps, BPS)} over {loan.periods} months"
        )
        for lender in dev_accounts.LENDERS:
            admit(self._system, lender)
            part = local_financing.commitment_usd6(lender, loan.principal_usd6)
            self._system.stablecoin.approve(
                opening.target, part, sender=fund(self._system, lender, part)
            )
        _move_to(self._offered_at + local_financing.OFFERING_SECONDS)
        record.send(
            self._trustee, cluster_plans.go_live, self._cluster_id, _digest("delivery note")
        )
        self._note("The trustee certifies the GPUs, and the cluster goes live")
        return LocalFinancing(
            record.deployment.address_of("Offering"),
            self._totals().vehicle,
            opening.target,
            self._plan.sale,
            loan.principal_usd6,
            tuple(self._steps),
        )

    def _subscribe(self, investor: Account, shares: int) -> None:
        paid = shares * self._plan.sale.price_usd6
        payer = fund(self._system, investor, paid)
        self._record.send(payer, plans.subscribe, self._cluster_id, shares)
        self._note(f"{investor.name} pays {dollars(paid)} into escrow for {shares:,} shares")

    def _totals(self) -> OfferingTotals:
        return self._record.read(lambda platform: read_offering(platform, self._cluster_id)).totals

    def _note(self, words: str) -> None:
        self._steps.append((newest_time(), words))


def _plan(cluster: ClusterFile, closes_at: int, deliver_by: int) -> OfferingPlan:
    hardware_usd6 = int(cluster.spec["pricePaidUsd6"])
    principal_usd6 = hardware_usd6 * local_financing.LOAN_BPS // BPS
    needed = sum(SUBSCRIPTIONS.values())
    terms = SaleTerms(
        price_usd6=(hardware_usd6 - principal_usd6) // needed,
        soft_cap=needed,
        hard_cap=local_financing.OFFERED_SHARES,
        closes_at=closes_at,
        deliver_by=deliver_by,
        on_order_bps=local_financing.ON_ORDER_BPS,
        payee=dev_accounts.SUPPLIER.address,
        prospectus=_digest("prospectus"),
    )
    charter = CharterTerms(
        operator=dev_accounts.operator().address,
        transfer_agent=Address(_actor(dev_accounts.TRANSFER_AGENT).address),
        max_tariff=int(cluster.spec["tariffUsd6PerKwh"]),
        max_contracted_rate=int(cluster.spec["contractedRateUsd6PerGpuHour"]),
        test_epochs=1,
        min_holding=0,
        max_holding=0,
        max_holders=0,
        locked_until=(0, 0, 0),
        excluded_countries=(_EXCLUDED_COUNTRY,),
    )
    loan = LoanLimits(principal_usd6, local_financing.RATE_BPS)
    return OfferingPlan(terms, charter, (loan,), hardware_usd6)


def _actor(index: int) -> AccountAPI:
    return accounts.test_accounts[index]


def _digest(document: str) -> bytes:
    return hashlib.sha256(document.encode()).digest()


def _move_to(second: int) -> None:
    chain.provider.make_request("evm_setNextBlockTimestamp", [second])
    chain.provider.make_request("evm_mine", [])
