"""The transactions of operators and lessees. Each is checked before anything is sent."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence
from typing import Final

import httpx
from ape import chain
from ape.api import AccountAPI, ReceiptAPI
from ape.exceptions import ContractLogicError

from rackstream.chain.views import ClusterSpec, cluster_spec
from rackstream.deployment.network import query_chain, simulate
from rackstream.deployment.record import Record
from rackstream.deployment.system import instance
from rackstream.domain.leases.gpu_lease import GpuLease, LeaseSettlement
from rackstream.domain.leases.lease_statement import leases_domain
from rackstream.domain.leases.ssh_key import SshKey
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.errors import ContractReverted, NoStatement, NotFound
from rackstream.features.leases.contract import LeaseOffer, Leases
from rackstream.features.leases.reader.book import LeaseBook, LeaseReader, PostedLeaseOffer
from rackstream.features.leases.reader.statements import AgreedStatement, StatementCollector
from rackstream.operations.events import events_of
from rackstream.operations.income import approve
from rackstream.operations.leasing.lease_refusals import (
    in_words,
    require_cluster_rentable,
    require_within_offer,
)
from rackstream.types import Address, Digest, Epoch, GpuId

OFFER_ID_DIGITS: Final = 12
"""Shown of an offer's id, and required to name one."""


class LeaseDesk:
    """A deployment's Leases contract. Raises DeploymentMissing if it has none.

    Methods that send raise LeaseRefused or ContractReverted if the contract would refuse.
    """

    def __init__(self, record: Record) -> None:
        self.system = record.system()
        self.contract = instance(Leases.ABI, record.deployment.address_of(Leases.ABI))
        self._deployment = record.deployment

    def now(self) -> int:
        """The Unix second of the next block: on a quiet chain the newest one can be old."""
        return int(chain.pending_timestamp)

    def next_epoch(self) -> Epoch:
        return Epoch(epoch_at(self.now()) + 1)

    def spec(self, cluster_id: int, epoch: Epoch) -> ClusterSpec:
        return cluster_spec(self.system.registry.specAt(cluster_id, epoch)[0])

    def book(self) -> LeaseBook:
        deployment = self._deployment
        return query_chain(
            deployment.chain_id,
            lambda client: LeaseReader(client, deployment).book(),
            origin=deployment.origin,
        )

    def offer(self, id_start: str) -> PostedLeaseOffer:
        """The offer whose id begins with these digits. Raises NotFound."""
        digits = id_start.lower().removeprefix("0x")
        found = [one for id_, one in self.book().offers.items() if id_.hex().startswith(digits)]
        if len(digits) < OFFER_ID_DIGITS or len(found) != 1:
            raise NotFound(
                f"{id_start!r} does not name one offer: use at least {OFFER_ID_DIGITS} digits of an"
                " id that `rackstream run lease` lists",
                value=id_start,
                limit=OFFER_ID_DIGITS,
            )
        return found[0]

    def check(self, function: str, account: AccountAPI, *arguments: object) -> None:
        """Simulate a call of the contract."""
        with in_words():
            simulate(self.contract, function, arguments, str(account.address))

    def _send(self, function: str, account: AccountAPI, *arguments: object) -> ReceiptAPI:
        self.check(function, account, *arguments)
        receipt: ReceiptAPI = getattr(self.contract, function)(*arguments, sender=account)
        return receipt

    def post(self, offer: LeaseOffer, operator: AccountAPI) -> PostedLeaseOffer:
        self._send("post", operator, tuple(offer))
        return self.book().offers[Digest(bytes(self.contract.idOf(tuple(offer))))]

    def cancel(self, posted: PostedLeaseOffer, operator: AccountAPI) -> None:
        self._send("cancel", operator, tuple(posted.offer))

    def price_usd6(
        self, posted: PostedLeaseOffer, gpus: int, from_epoch: int, until_epoch: int, lessee: str
    ) -> int:
        """What a lease costs. Raises LeaseRefused if it cannot be rented."""
        require_within_offer(posted, gpus, range(from_epoch, until_epoch), lessee, self.now())
        require_cluster_rentable(self.system, posted.offer, self.now())
        return gpus * (until_epoch - from_epoch) * posted.offer.price_usd6_per_gpu_hour

    def rent(
        self,
        posted: PostedLeaseOffer,
        gpus: int,
        from_epoch: int,
        until_epoch: int,
        lessee: AccountAPI,
    ) -> GpuLease:
        """Approve the price and pay it."""
        price = self.price_usd6(posted, gpus, from_epoch, until_epoch, str(lessee.address))
        approve(self.system, self.contract, price, lessee, "lease")
        receipt = self._send("rent", lessee, tuple(posted.offer), gpus, from_epoch, until_epoch)
        (rented,) = events_of(self.contract, receipt, "Rented")
        return self.book().lease(int(rented.leaseId))

    def set_key(self, lease_id: int, key: SshKey | None, holder: AccountAPI) -> None:
        """Publish a key; None revokes the last one."""
        self._send("setKey", holder, lease_id, b"" if key is None else key.line.encode())

    def place(
        self, lease_id: int, gpu_ids: Collection[GpuId], host: str, operator: AccountAPI
    ) -> None:
        """Name the GPUs that serve a lease from the next hour on."""
        self._send("place", operator, lease_id, sorted(gpu_ids), host.encode())

    def transfer(self, lease_id: int, to: str, holder: AccountAPI) -> None:
        self._send("safeTransferFrom", holder, holder.address, to, lease_id)

    def end(self, lease_id: int, account: AccountAPI) -> GpuLease:
        self._send("end", account, lease_id)
        return self.book().lease(lease_id)

    def settle(
        self, lease_id: int, reporter_urls: Sequence[str], account: AccountAPI
    ) -> list[LeaseSettlement]:
        """Settle the final hours that the reporters agree on. Raises NoStatement if there are final
        hours, and they agree on none.
        """
        lease = self.book().lease(lease_id)
        before = len(lease.settlements)
        final_until = int(self.system.oracle.reading(lease.cluster_id).epoch) + 1
        while lease.settled_until_epoch < (until := min(final_until, lease.until_epoch)):
            try:
                agreed = self._collect(lease, Epoch(until), reporter_urls)
            except NoStatement:
                if len(lease.settlements) > before:
                    break
                raise
            self._send("settle", account, tuple(agreed.statement), agreed.signatures)
            lease = self.book().lease(lease_id)
        return list(lease.settlements[before:])

    def settle_overdue(self, lease_id: int, account: AccountAPI) -> LeaseSettlement:
        """Count the hours that have waited too long for a statement as delivered."""
        self._send("settleOverdue", account, lease_id)
        return self.book().lease(lease_id).settlements[-1]

    def pass_rent(self, cluster_id: int, account: AccountAPI) -> int:
        """Pay a cluster's earned rent into its waterfall; returns it in 10⁻⁶ dollars."""
        try:
            receipt = self._send("passRent", account, cluster_id)
        except (ContractReverted, ContractLogicError):
            # Checked afterwards, because a keeper can pass it at any moment.
            if self.contract.dueUsd6(cluster_id):
                raise
            return 0
        return int(events_of(self.contract, receipt, "RentPassed")[0].amountUsd6)

    def pay_refund(self, holder: str, account: AccountAPI) -> int:
        """Pay the refunds that the stablecoin refused before; returns them in 10⁻⁶ dollars."""
        owed_usd6 = int(self.contract.owedUsd6(holder))
        if owed_usd6:
            self._send("payRefund", account, holder)
        return owed_usd6

    def _collect(self, lease: GpuLease, until: Epoch, urls: Sequence[str]) -> AgreedStatement:
        reporters = [Address(str(one)) for one in self.system.oracle.reporters()]
        domain = leases_domain(self._deployment.chain_id, Address(str(self.contract.address)))

        async def collect() -> AgreedStatement:
            async with httpx.AsyncClient() as http:
                return await StatementCollector(http, urls, domain).collect(lease, until, reporters)

        return asyncio.run(collect())
