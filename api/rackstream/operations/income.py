"""A cluster's income: payment, distribution, holders' claims, the operator's withdrawals."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from ape.api import AccountAPI, ReceiptAPI
from ape.contracts import ContractInstance

from rackstream.chain.abi import decode_revert
from rackstream.chain.views import IncomeKind, cluster_spec
from rackstream.deployment.network import newest_time, simulate
from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.errors import DeploymentError
from rackstream.formatting import SECONDS_A_DAY, exact_dollars
from rackstream.operations.clusters import ZERO_ADDRESS, require_cluster, share_of
from rackstream.operations.events import events_of, newest_first

_COST_SCALE: Final = 36 * 10**9
_CENT: Final = 10_000

CLAIMS_AT_ONCE = 32
"""Clusters claimed in one transaction. The limit of HolderDesk is twice as high."""


class ClaimRefused(DeploymentError):
    """A cluster's share refused to pay out income; the other clusters paid."""

    def __init__(self, cluster_id: int, owner: str, reason: bytes) -> None:
        why = decode_revert(reason)
        fields = ", ".join(f"{name}={value}" for name, value in why.arguments.items())
        super().__init__(
            f"cluster {cluster_id} could not pay {owner}: {why.name}({fields}). The other clusters"
            " have paid."
        )


def pay(
    record: Record,
    system: System,
    cluster_id: int,
    amount_usd6: int,
    kind: IncomeKind,
    reference: bytes,
    customer: AccountAPI,
) -> ReceiptAPI | None:
    """Pay income to a cluster; None if this customer has already paid with this reference.

    The zero reference stands for "no reference", so such a payment is always sent.
    """
    require_cluster(system, cluster_id)
    if any(reference) and _was_paid(record, system, cluster_id, reference, customer.address):
        return None
    waterfall = system.waterfall
    approve(system, waterfall, amount_usd6, customer, "payment")
    return waterfall.receiveIncome(cluster_id, amount_usd6, int(kind), reference, sender=customer)


def approve(
    system: System, spender: ContractInstance, amount_usd6: int, payer: AccountAPI, purpose: str
) -> None:
    """Let a contract take dollars from `payer`. Raises DeploymentError if it has too few."""
    coin = system.stablecoin
    held = int(coin.balanceOf(payer))
    if held < amount_usd6:
        raise DeploymentError(
            f"{payer.address} has {exact_dollars(held)}, the {purpose} needs"
            f" {exact_dollars(amount_usd6)}"
        )
    if int(coin.allowance(payer, spender)) < amount_usd6:
        coin.approve(spender, amount_usd6, sender=payer)


def _was_paid(
    record: Record, system: System, cluster_id: int, reference: bytes, customer: str
) -> bool:
    return any(
        event.fields["ref"] == reference and event.fields["payer"] == customer
        for event in newest_first(
            "Waterfall",
            system.waterfall.address,
            ["IncomeReceived"],
            from_block=record.deployment.contracts["Waterfall"].block,
            first_indexed=cluster_id,
        )
    )


def claim(share: ContractInstance, owner: str, sender: AccountAPI) -> int:
    """Pay out `owner`'s income; returns 10⁻⁶ dollars, 0 if there is none."""
    # At the pending block: on a quiet chain the newest block can be old.
    if int(share.claimableUsd6(owner, block_identifier="pending")) == 0:
        return 0
    if sender.address == owner:
        receipt = share.claim(sender=sender)
    else:
        receipt = share.claimFor(owner, sender=sender)
    return sum(int(event.amountUsd6) for event in events_of(share, receipt, "IncomeClaimed"))


@dataclass(frozen=True)
class Claim:
    """Income that one cluster paid out, in 10⁻⁶ dollars."""

    cluster_id: int
    payee: str
    amount_usd6: int


def claim_many(
    system: System, cluster_ids: Sequence[int], owner: str, sender: AccountAPI
) -> list[Claim]:
    """Pay out `owner`'s income from several clusters, CLAIMS_AT_ONCE in each transaction.

    Clusters with nothing to claim are skipped. If clusters refuse to pay, raises ClaimRefused for
    the first of them after all others have paid.
    """
    # At the pending block: on a quiet chain the newest block can be old.
    due = [
        cluster_id
        for cluster_id in cluster_ids
        if int(share_of(system, cluster_id).claimableUsd6(owner, block_identifier="pending"))
    ]
    paid: list[Claim] = []
    skipped: list[Any] = []
    for first in range(0, len(due), CLAIMS_AT_ONCE):
        part = due[first : first + CLAIMS_AT_ONCE]
        receipt = system.desk.claimMany(owner, part, sender=sender)
        for cluster_id in part:
            for event in events_of(share_of(system, cluster_id), receipt, "IncomeClaimed"):
                paid.append(Claim(cluster_id, str(event.payee), int(event.amountUsd6)))
        skipped += events_of(system.desk, receipt, "ClaimSkipped")
    if skipped:
        raise ClaimRefused(int(skipped[0].clusterId), owner, bytes(skipped[0].reason))
    return paid


def distribute(system: System, cluster_id: int, sender: AccountAPI) -> Any:
    """Distribute a cluster's income; returns the IncomeDistributed event."""
    require_cluster(system, cluster_id)
    receipt = system.waterfall.distribute(cluster_id, sender=sender)
    return events_of(system.waterfall, receipt, "IncomeDistributed")[0]


def holders_part(system: System, cluster_id: int) -> int:
    """What a distribution now would assign to the holders, in 10⁻⁶ dollars. Sends nothing."""
    require_cluster(system, cluster_id)
    returned = simulate(system.waterfall, "distribute", [cluster_id], ZERO_ADDRESS)
    return int.from_bytes(returned, "big")


def daily_cost(system: System, cluster_id: int) -> int:
    """The most that a cluster's operation can cost in a day now, in 10⁻⁶ dollars, rounded up
    to a cent.

    The formula is that of OperatingCost.sol.
    """
    require_cluster(system, cluster_id)
    spec = cluster_spec(system.registry.specAt(cluster_id, epoch_at(newest_time()))[0])
    energy = spec.gpu_max_power_watts * spec.pue_bps * spec.tariff_usd6_per_kwh
    rate = energy + spec.contracted_rate_usd6_per_gpu_hour * 10**7
    return -(-spec.gpu_count * SECONDS_A_DAY * rate // (_COST_SCALE * _CENT)) * _CENT


def withdraw_operating_cost(
    system: System, cluster_id: int, payee: str, operator: AccountAPI
) -> int:
    """Pay the operator its final, covered cost; returns 10⁻⁶ dollars, 0 if there is none."""
    require_cluster(system, cluster_id)
    state = system.waterfall.state(cluster_id)
    if int(state.operatorEarned) == int(state.operatorPaid):
        return 0
    receipt = system.waterfall.withdrawOperatingCost(cluster_id, payee, sender=operator)
    events = events_of(system.waterfall, receipt, "OperatingCostWithdrawn")
    return sum(int(event.amountUsd6) for event in events)


def draw_reserve(
    record: Record,
    cluster_id: int,
    amount_usd6: int,
    payee: str,
    document: bytes,
    trustee: AccountAPI,
) -> bool:
    """Pay from a cluster's reserve; False if this was already paid for the same document."""
    system = record.system()
    require_cluster(system, cluster_id)
    for event in newest_first(
        "Waterfall",
        system.waterfall.address,
        ["ReserveDrawn"],
        from_block=record.deployment.contracts["Waterfall"].block,
        first_indexed=cluster_id,
    ):
        fields = event.fields
        if (fields["payee"], fields["amountUsd6"], fields["documentHash"]) == (
            payee,
            amount_usd6,
            document,
        ):
            return False
    system.waterfall.drawReserve(cluster_id, amount_usd6, payee, document, sender=trustee)
    return True


def reserve_of(system: System, cluster_id: int) -> int:
    """What a cluster's reserve holds, in 10⁻⁶ dollars."""
    require_cluster(system, cluster_id)
    state = system.waterfall.state(cluster_id)
    return int(state.reserveAssigned) - int(state.reserveDrawn)


def apply_spec(system: System, cluster_id: int, sender: AccountAPI) -> Any:
    """Book costs up to the newest specification and apply its reserve terms.

    Returns the newest SpecApplied event: a cluster without any income or distribution so far
    applies its first specification in the same transaction.
    """
    require_cluster(system, cluster_id)
    receipt = system.waterfall.applySpec(cluster_id, sender=sender)
    return events_of(system.waterfall, receipt, "SpecApplied")[-1]
