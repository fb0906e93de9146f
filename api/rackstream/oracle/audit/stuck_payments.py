"""Finds three kinds of stuck payments, and the calls that free them. Anybody can send the calls.

1. x402 payments that still lie at a cluster's receiving address (`X402Settler.sweep`). A cluster
   has one such address per gateway. The gateways come from past events and from the caller.
2. x402 payments whose gateway has not reported the usage for a day (`X402Settler.passOn`).
3. Income that the waterfall refused at the first attempt (`InferencePayments.forward`).

Events only show where to look. Amounts are read from the contracts' state.
"""

from collections import Counter
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts import (
    DecodedEvent,
    InferencePayments,
    X402Settler,
)
from rackstream.chain.platform import Platform
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address, ClusterId, Digest

_SETTLER_EVENTS: Final = ("Settled", "SettledAhead", "Swept", "Allocated", "PassedOn")
_PAYMENTS_EVENTS: Final = ("IncomeAllocated", "IncomeDeferred", "IncomeForwarded")


@dataclass(frozen=True, slots=True)
class StuckPayment:
    """A payment that has not reached its cluster, and the contract call that forwards it.

    Attributes:
        id: A unique id. A later payment that gets stuck at the same place has another id.
        place: A readable description of where it is stuck.
        contract, function, arguments: The call that forwards the payment.
        open_at: The Unix time from which `passOn` can be called; 0 for the other functions.
    """

    id: str
    amount_usd6: int
    place: str
    contract: str
    function: str
    arguments: tuple[Any, ...]
    open_at: int = 0

    @property
    def calldata(self) -> bytes:
        return contract_abi(self.contract).functions[self.function].encode(self.arguments)


@dataclass(frozen=True, slots=True)
class _Batch:
    """A batch of x402 payments that were settled before their usage was known."""

    gateway: Address
    work: Work
    entries: tuple[int, ...]


class StuckPaymentFinder:
    """Finds payments that have not reached their cluster. Call `follow` before `find`."""

    def __init__(self, platform: Platform) -> None:
        self._client = platform.client
        self._coin = platform.stablecoin
        self._settler = platform.get(X402Settler)
        self._payments = platform.get(InferencePayments)
        contracts = platform.deployment.contracts
        self._next_block = min(contracts["X402Settler"].block, contracts["InferencePayments"].block)
        self._topics = [
            contract.abi.events[name].topic
            for contract, names in (
                (self._settler, _SETTLER_EVENTS),
                (self._payments, _PAYMENTS_EVENTS),
            )
            for name in names
        ]
        # Dictionaries instead of sets keep the order of the events.
        self._gateways: dict[ClusterId, dict[Address, None]] = {}
        self._batches: dict[bytes, _Batch] = {}
        self._deferred: dict[tuple[ClusterId, bytes], None] = {}
        self._sweeps: Counter[tuple[ClusterId, Address]] = Counter()
        self._forwards: Counter[tuple[ClusterId, bytes]] = Counter()

    async def follow(self, to_block: int) -> None:
        """Read new events up to `to_block`. If you will call this again, pass a finalised block.

        Raises Unavailable or ChainError. The next call then continues from the saved progress.
        """
        async for log in self._client.past_logs(
            addresses=[self._settler.address, self._payments.address],
            topics=[self._topics],
            from_block=self._next_block,
            to_block=to_block,
        ):
            for event in (*self._settler.decode_logs([log]), *self._payments.decode_logs([log])):
                self._note(event)
            # A block's events arrive together, so no failure can come between them.
            self._next_block = log.block_number + 1
        self._next_block = max(self._next_block, to_block + 1)

    def _note(self, event: DecodedEvent) -> None:
        fields = event.fields
        if event.name in ("Allocated", "PassedOn"):
            self._batches.pop(fields["batchId"], None)
            return
        cluster_id = ClusterId(fields["clusterId"])
        if event.name == "IncomeDeferred":
            self._deferred[cluster_id, fields["receiptsRoot"]] = None
        elif event.name == "IncomeForwarded":
            self._deferred.pop((cluster_id, fields["receiptsRoot"]), None)
            self._forwards[cluster_id, fields["receiptsRoot"]] += 1
        else:
            gateway = Address(fields["gateway"])
            if gateway != self._settler.address:
                self._gateways.setdefault(cluster_id, {})[gateway] = None
            if event.name == "Swept":
                self._sweeps[cluster_id, gateway] += 1
            elif event.name == "SettledAhead":
                work = Work(cluster_id, Digest(fields["modelId"]))
                self._batches[fields["batchId"]] = _Batch(gateway, work, tuple(fields["entries"]))

    async def find(
        self, cluster_id: ClusterId, gateways: Sequence[Address] = ()
    ) -> list[StuckPayment]:
        """Find a cluster's stuck payments. Checks `gateways` and all gateways seen in events."""
        return [
            *[stuck async for stuck in self._unswept(cluster_id, gateways)],
            *[stuck async for stuck in self._unreported(cluster_id)],
            *[stuck async for stuck in self._refused(cluster_id)],
        ]

    async def _unswept(
        self, cluster_id: ClusterId, gateways: Sequence[Address]
    ) -> AsyncIterator[StuckPayment]:
        for gateway in dict.fromkeys((*gateways, *self._gateways.get(cluster_id, ()))):
            pay_to = await self._settler.pay_to(cluster_id, gateway)
            held = await self._coin.balance_of(pay_to)
            if held:
                yield StuckPayment(
                    id=f"sweep/{cluster_id}/{gateway}/{self._sweeps[cluster_id, gateway]}",
                    amount_usd6=held,
                    place=f"not swept from {pay_to}, the cluster's address at gateway {gateway}",
                    contract="X402Settler",
                    function="sweep",
                    arguments=(cluster_id, gateway),
                )

    async def _unreported(self, cluster_id: ClusterId) -> AsyncIterator[StuckPayment]:
        batches = [item for item in self._batches.items() if item[1].work.cluster_id == cluster_id]
        if not batches:
            return
        patience = int(await self._settler.read("PENDING_SECONDS"))
        paused_until = await self._payments.inflow_paused_until()
        for batch_id, batch in batches:
            amount, settled_at = await self._settler.read("pending", batch_id)
            if amount:
                yield StuckPayment(
                    id=f"pass-on/{to_hex(batch_id)}",
                    amount_usd6=int(amount),
                    place=(
                        f"in batch {to_hex(batch_id)} of gateway {batch.gateway},"
                        " usage not reported"
                    ),
                    contract="X402Settler",
                    function="passOn",
                    arguments=(batch.gateway, batch.work, list(batch.entries)),
                    open_at=max(int(settled_at), paused_until) + patience,
                )

    async def _refused(self, cluster_id: ClusterId) -> AsyncIterator[StuckPayment]:
        for of_cluster, root in list(self._deferred):
            if of_cluster != cluster_id:
                continue
            owed = int(await self._payments.read("owedUsd6", cluster_id, root))
            if owed:
                yield StuckPayment(
                    id=f"forward/{cluster_id}/{to_hex(root)}/{self._forwards[cluster_id, root]}",
                    amount_usd6=owed,
                    place=f"refused by the waterfall, receipts root {to_hex(root)}",
                    contract="InferencePayments",
                    function="forward",
                    arguments=(cluster_id, root),
                )
