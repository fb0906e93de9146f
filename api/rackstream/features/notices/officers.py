"""Builds notices about a cluster's trustee and transfer agent, who together can move shares."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from rackstream.chain import roles
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.features.clusters.messages import both_offices
from rackstream.features.notices.notice import WARNING, Action, Kind, Notice
from rackstream.features.offerings.promises import has_safeguards
from rackstream.features.platform.reader import RoleReader
from rackstream.features.shares.contract import Order
from rackstream.features.shares.reader import OpenOrderReader
from rackstream.formatting import shares, utc
from rackstream.types import ClusterId

_GLOSSARY: Final = "/glossary#legal-order"


class OfficerReader:
    def __init__(self, platform: Platform, role_reader: RoleReader) -> None:
        self._orders = OpenOrderReader(platform) if has_safeguards(platform) else None
        self._roles = role_reader

    async def notices(self, block: Block, cluster_id: ClusterId, has_vote: bool) -> list[Notice]:
        members = await self._roles.members(block)
        trustees, agents = (
            members.of(roles.over(power, cluster_id)).keys()
            for power in (roles.TRUSTEE, roles.TRANSFER_AGENT)
        )
        action = Action("See what they can do", _GLOSSARY, "rackstream legal-order list")
        notices = [
            Notice(
                Kind.BOTH_OFFICES, WARNING, cluster_id, both_offices(account), action, key=account
            )
            for account in sorted(trustees & agents)
        ]
        if has_vote and self._orders:
            notices += _warn_transfers(cluster_id, await self._orders.transfers(block, cluster_id))
        return notices


def _warn_transfers(cluster_id: ClusterId, orders: Sequence[Order]) -> Iterator[Notice]:
    """Yield a single notice for all open forced transfers, since one vote cancels them all."""
    if not orders:
        return
    at, last = orders[0].executable_at, orders[-1].order_id
    text = (
        f"Legal orders can move {shares(sum(order.amount for order in orders))} shares by force"
        f" from {utc(at)} on, unless the holders cancel them by a vote, which takes up to 12 days."
    )
    command = f"rackstream vote propose {cluster_id} --cancel-transfers {last}"
    action = Action("Propose to cancel them", f"/cluster/{cluster_id}/votes", command)
    yield Notice(
        Kind.FORCED_TRANSFER, WARNING, cluster_id, text, action, deadline=at, key=f"all-{last}"
    )


def recovery_notice(order: Order) -> Notice:
    """Tell the wallet that replaces a lost one when it can execute the recovery order."""
    text = (
        f"This wallet is to replace {order.owner}: once the trustee has confirmed it, execute order"
        f" {order.order_id} between {utc(order.executable_at)} and {utc(order.expires_at)}."
    )
    command = f"rackstream legal-order execute {order.order_id}"
    action, cluster_id = Action("Execute it", _GLOSSARY, command), ClusterId(order.cluster_id)
    return Notice(
        Kind.RECOVERY,
        WARNING,
        cluster_id,
        text,
        action,
        deadline=order.expires_at,
        key=order.order_id,
    )
