"""Finds what would make a legal order fail once its waiting period has ended."""

from collections.abc import Iterator, Sequence

from rackstream.chain.explain import explain
from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted
from rackstream.domain.formatting import share_count, utc
from rackstream.domain.terms import grave_risk, ordinary_risk
from rackstream.own.shares.contract import WHOLE, Order, OrderKind
from rackstream.own.shares.reader import OpenOrderReader


async def refusal_of(platform: Platform, order: Order) -> str | None:
    """Say why the share would refuse the order's move today. None if it would not."""
    share = await platform.share(order.cluster_id)
    if order.kind is OrderKind.RECOVERY:
        move = share.step("recover", order.owner, order.to, text="")
    else:
        move = share.step("forcedTransfer", order.owner, order.to, order.amount, text="")
    enforcement = platform.deployment.address_of("Enforcement")
    try:
        await platform.client.call(share.address, move.data, sender=enforcement, block=NEXT_BLOCK)
    except ContractReverted as revert:
        return explain(revert).sentence
    return None


async def warnings_of(platform: Platform, order: Order) -> list[str]:
    """Warn of all that stands, or will stand, in the way of an order."""
    warnings: list[str] = []
    if refusal := await refusal_of(platform, order):
        warnings.append(grave_risk(f"as things stand, the order cannot be executed. {refusal}"))
    admission = await platform.identity.attestation_of(order.to)
    if admission and await platform.now() < admission.expires_at <= order.executable_at:
        text = f"{order.to} is admitted only until {utc(admission.expires_at)}."
        warnings.append(grave_risk(f"{text} Unless that is renewed, the order fails."))
    if order.kind is OrderKind.RECOVERY:
        freeze = await platform.contract("Enforcement").read(
            "freezeOf", order.cluster_id, order.owner
        )
        if freeze.amount == WHOLE and 0 < freeze.expiresAt <= order.executable_at:
            text = (
                f"anybody can lift the freeze from {utc(freeze.expiresAt)} on, and the order then"
                " fails. The trustee prevents that by confirming the freeze."
            )
            warnings.append(ordinary_risk(text))
    block = await platform.client.scanned_head()
    others = [
        other
        for other in await OpenOrderReader(platform).of(block, order.owner)
        if other.cluster_id == order.cluster_id and other.order_id != order.order_id
    ]
    return [*warnings, *await _conflicts(platform, order, others)]


async def _conflicts(platform: Platform, order: Order, others: Sequence[Order]) -> list[str]:
    """Compare an order with the other open ones against the same wallet."""
    if order.kind is OrderKind.RECOVERY:
        return [grave_risk(_overtaken(other, order)) for other in _transfers(others)]
    recoveries = (other for other in others if other.kind is OrderKind.RECOVERY)
    warnings: list[str] = [grave_risk(_overtaken(order, recovery)) for recovery in recoveries]
    if claimed := sum(other.amount for other in _transfers(others)):
        account = await (await platform.share(order.cluster_id)).account_state(order.owner)
        if (
            order.amount
            <= (frozen := min(account.frozen, account.balance))
            < claimed + order.amount
        ):
            text = f"other orders already claim {share_count(claimed)}, and only"
            warnings.append(grave_risk(f"{text} {share_count(frozen)} are frozen."))
    return warnings


def _transfers(orders: Sequence[Order]) -> Iterator[Order]:
    return (order for order in orders if order.kind is OrderKind.FORCED_TRANSFER)


def _overtaken(transfer: Order, recovery: Order) -> str:
    return (
        f"once this wallet is recovered, the forced transfer of {share_count(transfer.amount)} to"
        f" {transfer.to} fails. It must then be proposed again, against {recovery.to}."
    )
