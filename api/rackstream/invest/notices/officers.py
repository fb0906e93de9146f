"""Builds notices about a cluster's trustee and transfer agent, who together can move shares."""

from collections.abc import Iterator, Sequence
from typing import Final

from rackstream.chain import roles
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.formatting import share_count, utc
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.offerings.promises import has_safeguards
from rackstream.invest.notices.notice import ALERT, INFO, WARNING, Action, Kind, Notice
from rackstream.own.clusters.messages import both_offices
from rackstream.own.platform.known_issues import blocks_everywhere, single_admin_risk
from rackstream.own.platform.reader import RoleReader
from rackstream.own.shares.contract import Order, OrderKind
from rackstream.own.shares.messages import order_conditions
from rackstream.own.shares.reader import OpenOrderReader

_GLOSSARY: Final = "/glossary#legal-order"


class OfficerReader:
    def __init__(
        self, platform: Platform, role_reader: RoleReader, orders: OpenOrderReader
    ) -> None:
        self._platform = platform
        self._orders = orders
        self._has_safeguards = has_safeguards(platform)
        self._blocks_everywhere = blocks_everywhere(platform)
        self._admin_risk = single_admin_risk(platform)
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
        if await self._roles.has_single_key_admin(block):
            notices.append(Notice(Kind.SINGLE_ADMIN, WARNING, cluster_id, self._admin_risk, action))
        if has_vote and not agents:
            notices.append(_warn_no_agent(cluster_id))
        if has_vote and self._has_safeguards:
            transfers = await self._orders.transfers(block, cluster_id)
            notices += _warn_transfers(cluster_id, transfers, block.time)
        return notices

    async def against_buyer(self, block: Block, cluster_id: int, buyer: Address) -> list[Notice]:
        """Warn of legal orders that can take what `buyer` is about to pay for."""
        orders = [
            order
            for order in await self._orders.of(block, buyer)
            if order.cluster_id == cluster_id
            or (order.kind is OrderKind.RECOVERY and self._blocks_everywhere)
        ]
        claimed = sum(order.amount for order in orders)
        if claimed and not self._platform.deployment.is_before_0_9:
            # Forced transfers take no more than the wallet held at their proposal.
            share = await self._platform.share(cluster_id)
            if await share.balance_of(buyer, block=block.number) >= claimed:
                orders = [order for order in orders if order.kind is OrderKind.RECOVERY]
        return [_warn_buyer(order) for order in orders]


def _warn_buyer(order: Order) -> Notice:
    text = (
        f"Legal order {order.order_id} is open against your wallet. From"
        f" {utc(order.executable_at)} on, you can lose what you buy here, without further notice."
    )
    kind = Kind.RECOVERY if order.kind is OrderKind.RECOVERY else Kind.FORCED_TRANSFER
    action = Action("See it", _GLOSSARY, f"rackstream legal-order view {order.order_id}")
    return Notice(kind, ALERT, ClusterId(order.cluster_id), text, action, key=order.order_id)


def _warn_no_agent(cluster_id: ClusterId) -> Notice:
    text = (
        "The transfer agent was dismissed, and has no successor: nobody can freeze a stolen wallet"
        " or recover a lost one."
    )
    command = f"rackstream vote propose {cluster_id} --transfer-agent ADDRESS"
    path = f"/cluster/{cluster_id}/votes"
    action = Action("Propose a transfer agent", path, command, is_proposal=True)
    return Notice(Kind.NO_TRANSFER_AGENT, WARNING, cluster_id, text, action)


def _warn_transfers(cluster_id: ClusterId, orders: Sequence[Order], now: int) -> Iterator[Notice]:
    """Yield a single notice for all open forced transfers, since one vote cancels them all."""
    if not orders:
        return
    at = orders[0].executable_at
    last = orders[-1].order_id
    text = (
        f"Legal orders can move {share_count(sum(order.amount for order in orders))} by force"
        f" from {utc(at)} on, unless the holders cancel them by a vote, which takes up to 12 days."
    )
    command = f"rackstream vote propose {cluster_id} --cancel-transfers {last}"
    path = f"/cluster/{cluster_id}/votes"
    action = Action("Propose to cancel them", path, command, is_proposal=True)
    yield Notice(
        Kind.FORCED_TRANSFER,
        WARNING,
        cluster_id,
        text,
        action,
        deadline=at if now < at else None,
        key=f"all-{last}",
    )


def receivers_notice(order: Order) -> Notice:
    """Tell a wallet of an open order in its favour."""
    return _tell_replacement(order) if order.kind is OrderKind.RECOVERY else _tell_receiver(order)


def _tell_receiver(order: Order) -> Notice:
    text = (
        f"Legal order {order.order_id} moves {share_count(order.amount)} from {order.owner} to this"
        f" wallet{order_conditions(order)}. Anybody can execute it between"
        f" {utc(order.executable_at)} and {utc(order.expires_at)}. You must be admitted then."
    )
    action = Action("See it", _GLOSSARY, f"rackstream legal-order view {order.order_id}")
    cluster_id = ClusterId(order.cluster_id)
    kind = Kind.INCOMING_TRANSFER
    deadline = order.expires_at
    return Notice(kind, INFO, cluster_id, text, action, deadline=deadline, key=order.order_id)


def _tell_replacement(order: Order) -> Notice:
    """Tell the wallet that replaces a lost one when it can execute the recovery order."""
    text = (
        f"This wallet is to replace {order.owner}: execute order {order.order_id} between"
        f" {utc(order.executable_at)} and {utc(order.expires_at)}{order_conditions(order)}."
    )
    command = f"rackstream legal-order execute {order.order_id}"
    action = Action("Execute it", _GLOSSARY, command)
    cluster_id = ClusterId(order.cluster_id)
    return Notice(
        Kind.RECOVERY,
        WARNING,
        cluster_id,
        text,
        action,
        deadline=order.expires_at,
        key=order.order_id,
    )
