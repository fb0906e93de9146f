"""Wraps the Leases contract in typed methods."""

from typing import NamedTuple

from rackstream.chain.contracts import Contract
from rackstream.chain.plan import Step
from rackstream.domain.leases.lease_statement import LeaseStatement
from rackstream.domain.types import Address, ClusterId, Epoch


class LeaseOffer(NamedTuple):
    """An offer to rent out GPUs (ILeases.LeaseOffer). A zero `taker` means anybody may rent."""

    maker: Address
    taker: Address
    cluster_id: ClusterId
    gpus: int
    price_usd6_per_gpu_hour: int
    from_epoch: Epoch
    until_epoch: Epoch
    min_hours: int
    end_fee_bps: int
    terms_hash: bytes
    expires_at: int
    salt: int


class Leases(Contract):
    """Client for the contract that rents out GPUs and holds the rent (ILeases.sol)."""

    ABI = "Leases"

    def settle(self, statement: LeaseStatement, signatures: bytes) -> Step:
        text = f"Settle lease {statement.lease_id}."
        return self.step("settle", statement, signatures, text=text, skip_on="Leases_WrongStart")

    def settle_overdue(self, lease_id: int) -> Step:
        text = f"Settle the overdue hours of lease {lease_id}."
        return self.step("settleOverdue", lease_id, text=text, skip_on="Leases_NothingOverdue")

    def pass_rent(self, cluster_id: int) -> Step:
        text = f"Pass the rent of cluster {cluster_id} to its waterfall."
        return self.step("passRent", cluster_id, text=text, skip_on="Leases_NothingDue")

    def pay_refund(self, holder: Address) -> Step:
        text = f"Pay the refund of {holder}."
        return self.step("payRefund", holder, text=text, skip_on="Leases_NothingOwed")
