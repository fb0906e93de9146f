"""Simulates customers who pay for leased GPU time after the oracle has measured it."""

from rackstream.chain.contracts import DecodedEvent, Waterfall
from rackstream.chain.views import IncomeKind
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import EPOCH_SECONDS, ClusterId
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.local_chain import LocalChain

CUSTOMER_PARTS = (50, 30, 20)
"""Each customer's part of the billable time, in per cent."""


def bill_usd6(billable_gpu_seconds: int, price_usd6: int) -> int:
    """Return the price of the billable time at `price_usd6` per GPU-hour, rounded down."""
    return billable_gpu_seconds * price_usd6 // EPOCH_SECONDS


class LeaseCustomers:
    """The lease customers of one cluster. After each hour they pay `price_usd6` per billable
    GPU-hour.
    """

    def __init__(
        self,
        opened: LocalCluster,
        chain: LocalChain,
        price_usd6: int,
        cluster_id: ClusterId | None = None,
    ) -> None:
        """Set up customers who lease from `cluster_id`, or by default from the cluster `opened`."""
        self.cluster_id = cluster_id or opened.cluster_id
        self.price_usd6 = price_usd6
        self._opened = opened
        self._chain = chain
        self._waterfall = Waterfall(chain.client, opened.waterfall)
        self._paid = [0] * len(dev_accounts.CUSTOMERS)

    @property
    def paid_usd6(self) -> int:
        return sum(self._paid)

    async def resume(self) -> None:
        """Restore the totals of earlier payments from the chain."""
        events = await self._income_events()
        for number, customer in enumerate(dev_accounts.CUSTOMERS):
            self._paid[number] = sum(
                event.fields["amountUsd6"]
                for event in events
                if event.fields["kind"] == IncomeKind.LEASE
                and event.fields["payer"] == customer.address
            )

    async def income_usd6(self, kind: IncomeKind) -> int:
        """Return the total income of one kind that the cluster has received."""
        events = await self._income_events()
        return sum(event.fields["amountUsd6"] for event in events if event.fields["kind"] == kind)

    async def _income_events(self) -> list[DecodedEvent]:
        return await self._chain.retry(
            lambda: self._waterfall.events(
                ["IncomeReceived"],
                from_block=self._opened.start_block,
                first_indexed=[self.cluster_id.to_bytes(32, "big")],
            )
        )

    async def pay(self, epoch: int, gpu_seconds: int) -> None:
        """Let each customer pay what it still owes for its part of all `gpu_seconds` so far.

        Each part is rounded down, except that the last customer pays the remainder.
        """
        due = bill_usd6(gpu_seconds, self.price_usd6)
        parts = [due * part // 100 for part in CUSTOMER_PARTS[:-1]]
        parts.append(due - sum(parts))
        for number, (customer, part) in enumerate(zip(dev_accounts.CUSTOMERS, parts, strict=True)):
            amount = part - self._paid[number]
            if amount <= 0:
                continue
            reference = keccak256(f"{customer.name}, epoch {epoch}".encode())
            data = self._waterfall.encode(
                "receiveIncome",
                self.cluster_id,
                amount,
                int(IncomeKind.LEASE),
                reference,
            )
            await self._chain.send(customer.signer, self._opened.waterfall, data)
            self._paid[number] += amount

    async def distribute(self) -> None:
        data = self._waterfall.encode("distribute", self.cluster_id)
        await self._chain.send(dev_accounts.keeper(), self._opened.waterfall, data)
