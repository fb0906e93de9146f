"""Decides who must act next to recover a lost wallet, and builds their duties. No I/O.

A recovery acts in one cluster, and that cluster's roles may have cheated. So a duty asks for a
check first, and never copies the replacement wallet from the other cluster's order.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.chain import roles
from rackstream.domain.formatting import share_count, shares, utc
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.notices.notice import ALERT, WARNING, Action, Kind, Notice
from rackstream.own.platform.reader import RoleMembers
from rackstream.own.shares.contract import Order, OrderStatus

_GLOSSARY: Final = "/glossary#legal-order"
_REVOKE: Final = "rackstream investor revoke --wallet {} --only-wallet"


@dataclass(frozen=True, slots=True)
class RecoveryStep:
    """A step that any of `accounts` can take. They hold `role`."""

    role: str
    accounts: Sequence[Address]
    text: str
    command: str

    def lines(self) -> Iterator[str]:
        who = f" ({', '.join(self.accounts)})" if self.accounts else ""
        yield f"  {self.role}{who}: {self.text}"
        yield f"    {self.command}"


@dataclass(frozen=True, slots=True)
class Recovery:
    """The progress of a wallet's recovery in one cluster. `order` is its open order. `is_frozen`
    says whether the wallet, or else its successor, is completely frozen. A court may have claimed
    `claimed_shares` of the successor's."""

    cluster_id: ClusterId
    wallet: Address
    is_offered: bool
    is_frozen: bool
    order: Order | None
    successor: Address | None
    claimed_shares: int = 0

    @property
    def awaits_order(self) -> bool:
        return self.order is None and self.successor is None

    def next_step(self, members: RoleMembers) -> RecoveryStep | None:
        cluster_id = self.cluster_id
        agent = roles.over(roles.TRANSFER_AGENT, cluster_id)
        trustee = roles.over(roles.TRUSTEE, cluster_id)
        if self.successor:
            action = _unfreezing(cluster_id, self.successor, self.claimed_shares)
            return _step(members, trustee, action.label, action.command) if self.is_frozen else None
        if self.order is None or not self.is_frozen:
            if not members.of(agent):
                return self._agents_appointment(members)
            action = self._agents_action()
            return _step(members, agent, action.label, action.command)
        if self.order.dismissed_agent:
            if not members.of(agent):
                return self._agents_appointment(members)
            command = f"rackstream legal-order adopt {self.order.order_id}"
            return _step(members, agent, f"Adopt the recovery to {self.order.to}", command)
        if self.order.status is OrderStatus.CONFIRMED:
            text = f"Execute the order, from {utc(self.order.executable_at)} on"
            command = f"rackstream legal-order execute {self.order.order_id}"
            return RecoveryStep("new wallet", [self.order.to], text, command)
        if not members.of(trustee):
            command = f"rackstream cluster appoint {cluster_id} --power trustee --who ADDRESS"
            return _step(members, roles.REGISTRAR_ROLE, "Appoint a trustee", command)
        command = f"rackstream legal-order confirm {self.order.order_id}"
        return _step(members, trustee, f"Confirm the recovery to {self.order.to}", command)

    def duties(self, elsewhere: Order) -> Iterator[Notice]:
        """Yield the transfer agent's duty after the wallet's recovery in another cluster."""
        if self.successor or (self.order and self.is_frozen):
            return
        risk = "They stay there until you recover it too"
        if not self.is_frozen:
            risk = "A thief can take money until you freeze it"
        text = (
            f"{self.wallet} was recovered as lost in cluster {elsewhere.cluster_id}, and has"
            f" holdings here. {risk}, but ask the investor first: that recovery may be false."
        )
        severity = WARNING if self.is_frozen else ALERT
        action = self._agents_action()
        yield Notice(Kind.RECOVERY_DUE, severity, self.cluster_id, text, action, key=self.wallet)

    def _agents_action(self) -> Action:
        if self.is_frozen:
            label = "Propose the recovery"
            command = (
                f"legal-order recover {self.cluster_id} --lost {self.wallet}"
                " --replacement NEW_WALLET"
            )
        else:
            label = "Freeze the wallet"
            command = f"share freeze create {self.cluster_id} --wallet {self.wallet} --whole"
        return Action(label, _GLOSSARY, f"rackstream {command} --reference DOCUMENT")

    def _agents_appointment(self, members: RoleMembers) -> RecoveryStep:
        cluster_id = self.cluster_id
        if self.is_offered:
            command = f"rackstream vote propose {cluster_id} --transfer-agent ADDRESS"
            return RecoveryStep("holders", [], "Vote for a transfer agent", command)
        issuer = roles.over(roles.ISSUER, cluster_id)
        command = f"rackstream cluster appoint {cluster_id} --power transfer-agent --who ADDRESS"
        return _step(members, issuer, "Appoint a transfer agent", command)


def _unfreezing(cluster_id: int, wallet: Address, claimed_shares: int) -> Action:
    """The last step of a recovery."""
    label = "Unfreeze the new wallet"
    command = f"rackstream share freeze lift {cluster_id} --wallet {wallet}"
    if claimed_shares:
        label += f", except for the {share_count(claimed_shares)} that an order claims"
        command += f" --shares {shares(claimed_shares).replace(',', '')}"
    return Action(label, _GLOSSARY, command)


def unfreezing_duty(cluster_id: ClusterId, wallet: Address, claimed_shares: int) -> Notice:
    text = (
        f"{wallet} has replaced a lost wallet, and is still completely frozen. Unless a court"
        " requires that, the trustee lifts the freeze."
    )
    action = _unfreezing(cluster_id, wallet, claimed_shares)
    return Notice(Kind.FREEZE_DUE, WARNING, cluster_id, text, action, key=wallet)


def overtaken_duty(order: Order, wallet: Address) -> Notice:
    """`wallet` has replaced the owner that a forced transfer names."""
    text = (
        f"Legal order {order.order_id} can never be executed, because {wallet} has replaced"
        f" {order.owner}. The transfer agent proposes it again against the new wallet, for"
        f" {share_count(order.amount)} to {order.to}."
    )
    action = Action(
        "Then cancel this order", _GLOSSARY, f"rackstream legal-order cancel {order.order_id}"
    )
    cluster_id = ClusterId(order.cluster_id)
    return Notice(Kind.ORDER_DUE, WARNING, cluster_id, text, action, key=f"{order.order_id}-lost")


def admission(members: RoleMembers) -> RecoveryStep:
    text = "Make sure that the lost wallet and a new one are admitted for the same investor"
    return _step(members, roles.KYC_PROVIDER_ROLE, text, "rackstream investor admit --help")


def revocation(members: RoleMembers, wallet: Address) -> RecoveryStep:
    text = "Revoke the lost wallet, so that it receives no more shares"
    return _step(members, roles.COMPLIANCE_ROLE, text, _REVOKE.format(wallet))


def revocation_duty(order: Order) -> Notice:
    text = (
        f"{order.owner} was recovered as lost in cluster {order.cluster_id}, but is still admitted:"
        " a thief can buy in the investor’s name. If the investor confirms the loss, have the"
        " wallet revoked, and do not admit it again."
    )
    action = Action("Revoke it", _GLOSSARY, _REVOKE.format(order.owner))
    return Notice(Kind.REVOCATION_DUE, WARNING, None, text, action, key=order.owner)


def _step(members: RoleMembers, role: int, text: str, command: str) -> RecoveryStep:
    return RecoveryStep(str(roles.name_of(role)), list(members.of(role)), text, command)
