"""Finances the cluster during a replay: the acceptance test, the supplier's payment, and the loan.

Replayed hours pass too fast for a real keeper, so this module sends the keeper's transactions.
"""

from collections.abc import Callable, Sequence
from functools import partial

from rackstream.chain.contracts import IdentityRegistry
from rackstream.chain.views import TransactionReceipt
from rackstream.domain.formatting import dollars, percent
from rackstream.domain.types import BPS, DAY_SECONDS, EPOCH_SECONDS, Address, ClusterId
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.offerings.contract import Offering, Vehicle
from rackstream.simulate.localnet import dev_accounts, local_financing
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.local_chain import LocalChain
from rackstream.simulate.localnet.local_financing import (
    SUBSCRIPTIONS,
    LocalFinancing,
    commitment_usd6,
)

_GRACE_SECONDS = 60 * DAY_SECONDS


class Financiers:
    """Sends the transactions of keeper, sponsor, trustee and `lenders`. The callback `on_step`
    receives each step's Unix second and description."""

    def __init__(
        self,
        cluster_id: ClusterId,
        financing: LocalFinancing,
        chain: LocalChain,
        lenders: Sequence[Account],
        on_step: Callable[[int, str], None],
    ) -> None:
        self._offering = Offering(chain.client, financing.offering)
        self._vehicle = Vehicle(chain.client, financing.vehicle)
        self._facility = Facility(chain.client, financing.facility)
        self._cluster_id = cluster_id
        self._financing = financing
        self._chain = chain
        self._lenders = lenders
        self._on_step = on_step
        self._is_accepted = False

    async def after_epoch(self) -> None:
        """Advance the financing after an epoch.

        The GPUs' acceptance test is repeated until they pass. Then the supplier is paid and the
        loan is drawn. In later epochs, the loan's payments are booked. Call this only after the
        epoch's income is distributed and Anvil has saved the report.
        """
        if self._is_accepted:
            # This works like `book`, but does not revert if a restarted node lost the income.
            await self._send(self._facility.address, self._facility.encode("repay", 0))
        elif await self._passes_test():
            self._is_accepted = True
            await self._pay_supplier()
            await self._borrow()
        else:
            await self._lift_lock_up()

    async def due_usd6(self, second: int) -> int:
        """Return the total interest and principal that fell due up to the Unix time `second`."""
        return await self._chain.retry(lambda: self._facility.service_due_usd6(second))

    async def pay_out(self) -> None:
        """Pay the lenders, and refund investors for GPUs that were not accepted in time.

        Call this only after Anvil has saved the chain in a checkpoint.
        """
        chain = self._chain
        facility = self._facility
        offering = self._offering
        for lender in self._lenders:
            if amount := await chain.retry(partial(facility.claimable_usd6, lender.address)):
                claim = facility.encode("claim", lender.address)
                await chain.send(lender.signer, facility.address, claim)
                await self._note(f"{lender.name} claims {dollars(amount)}")
        if not self._is_accepted:
            terms = await chain.retry(lambda: offering.terms_of(self._cluster_id))
            await chain.move_to(terms.deliver_by)
        for investor in SUBSCRIPTIONS:
            subscription = self._cluster_id, investor.address
            if amount := await chain.retry(partial(offering.refundable_usd6, *subscription)):
                await self._send(offering.address, offering.encode("refund", *subscription))
                await self._note(f"{investor.name} is refunded {dollars(amount)}")

    async def _passes_test(self) -> bool:
        receipt = await self._send(self._vehicle.address, self._vehicle.encode("accept"))
        events = self._vehicle.decode_logs(receipt.logs)
        (test,) = (event.fields for event in events if event.name == "HardwareTested")
        seconds = test["gpus"] * (test["toEpoch"] - test["fromEpoch"]) * EPOCH_SECONDS
        await self._note(
            f"{test['gpus']:,} GPUs {'pass' if test['passed'] else 'fail'} the acceptance test:"
            f" {percent(test['availableGpuSeconds'], seconds)} available"
        )
        return bool(test["passed"])

    async def _lift_lock_up(self) -> None:
        """Unlock the shares early. Otherwise they stay locked until all GPUs are accepted."""
        chain = self._chain
        vehicle = self._vehicle
        share = await chain.retry(lambda: vehicle.read("share"))
        identities = IdentityRegistry(
            chain.client, await chain.retry(lambda: vehicle.read("IDENTITIES"))
        )
        limits = await chain.retry(lambda: identities.read("limitsOf", share))
        if any(limits.lockedUntilDay):
            unlocked = limits._replace(lockedUntilDay=(0, 0, 0))
            await self._decide(VehicleCall.to(identities, "scheduleLimits", share, unlocked))
            await self._note("Sponsor and trustee lift the lock-up, although no GPU is accepted")

    async def _decide(self, call: VehicleCall) -> None:
        """Approve a call as the sponsor and as the trustee, then have the Vehicle execute it."""
        vehicle = self._vehicle
        for office in (dev_accounts.ISSUER, dev_accounts.TRUSTEE):
            signer = dev_accounts.account(office).signer
            await self._chain.call(signer, vehicle, "consent", call.target, call.data, True)
        await self._send(vehicle.address, vehicle.encode("act", call.target, call.data))

    async def _pay_supplier(self) -> None:
        offering = self._offering
        rest = await self._chain.retry(lambda: offering.releasable_usd6(self._cluster_id))
        await self._send(offering.address, offering.encode("release", self._cluster_id))
        await self._note(f"The supplier is paid the other {dollars(rest)} from escrow")

    async def _borrow(self) -> None:
        facility = self._facility
        rate_bps = local_financing.RATE_BPS
        payee = dev_accounts.SUPPLIER
        agent = dev_accounts.account(dev_accounts.LEAD_AGENT)
        terms = (
            self._financing.principal_usd6,
            rate_bps,
            self._financing.terms.deliver_by,
            _GRACE_SECONDS,
        )
        call = VehicleCall.to(
            facility, "open", (*terms, payee.address, agent.address), local_financing.TABLE
        )
        await self._decide(call)
        await self._note(
            f"Sponsor and trustee agree to borrow {dollars(self._financing.principal_usd6)} at"
            f" {percent(rate_bps, BPS)} over {local_financing.PERIODS} months"
        )
        for lender in self._lenders:
            amount = commitment_usd6(lender, self._financing.principal_usd6)
            deposit = facility.encode("deposit", amount, lender.address)
            await self._chain.send(lender.signer, facility.address, deposit)
            await self._note(f"{lender.name} lends {dollars(amount)}, paid to the supplier")

    async def _send(self, contract: Address, data: bytes) -> TransactionReceipt:
        return await self._chain.send(dev_accounts.keeper(), contract, data)

    async def _note(self, words: str) -> None:
        self._on_step(await self._chain.now(), words)
