"""Reads which operator of a cluster can withdraw which running costs.

Since contract release 0.9.0, each operator is paid for its own hours. Older Waterfalls owe all
running costs to the role, so whoever is in office can withdraw them.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import compress
from typing import Final

from rackstream.chain import roles
from rackstream.chain.abi import record_of
from rackstream.chain.batches import read_each, read_together
from rackstream.chain.contracts import ZERO_ADDRESS, At
from rackstream.chain.platform import Platform
from rackstream.domain.types import DAY_SECONDS, Address

MAX_TERMS: Final = 32
"""The most ended terms that a cluster records. Mirrors ClusterRegistry.MAX_OPERATOR_TERMS."""

KEPT_SECONDS: Final = 180 * DAY_SECONDS
"""How long the Waterfall keeps a former operator's pay for it alone. Mirrors its KEPT_SECONDS."""


@dataclass(frozen=True, slots=True, kw_only=True)
class OperatorAccount:
    """The running cost of one operator's hours (IWaterfall.OperatorAccount).

    Attributes:
        cost_usd6: The cost of its final hours.
        due_usd6: That cost, plus the maximum for its other hours.
        assigned_usd6: The income that is set aside for it.
        kept_until: The Unix time from which an operator in office can withdraw it too.
    """

    operator: Address
    cost_usd6: int
    due_usd6: int
    assigned_usd6: int
    paid_usd6: int
    kept_until: int

    @property
    def ready_usd6(self) -> int:
        """The cost that is final, covered by income, and not withdrawn."""
        return min(self.cost_usd6, self.assigned_usd6) - self.paid_usd6

    @property
    def uncovered_usd6(self) -> int:
        return max(self.due_usd6 - self.assigned_usd6, 0)


@dataclass(frozen=True, slots=True, kw_only=True)
class OperatorPay:
    """A cluster's running costs by operator. `former` has the ended terms, oldest first. All
    operators in office share the account `sitting`."""

    sitting: OperatorAccount
    former: Sequence[OperatorAccount] = ()
    has_terms: bool = True

    @property
    def passes_on(self) -> bool:
        """Whether a successor could withdraw what the operator in office has earned."""
        return not self.has_terms or len(self.former) >= MAX_TERMS

    def of_former(self, account: Address) -> list[OperatorAccount]:
        return [term for term in self.former if term.operator == account]

    def in_office_usd6(self, now: int) -> int:
        """What any operator in office can withdraw, including pay that former ones have left."""
        left = (term.ready_usd6 for term in self.former if term.kept_until <= now)
        return self.sitting.ready_usd6 + sum(left)

    def kept_usd6(self, now: int) -> int:
        """What only former operators can withdraw."""
        return sum(term.ready_usd6 for term in self.former if now < term.kept_until)

    def withdrawable_usd6(self, account: Address, now: int, *, is_in_office: bool) -> int:
        own = self.of_former(account)
        if not is_in_office:
            return sum(term.ready_usd6 for term in own)
        kept = (term.ready_usd6 for term in own if now < term.kept_until)
        return self.in_office_usd6(now) + sum(kept)


async def read_operator_pay(
    platform: Platform, cluster_id: int, block: At = "latest"
) -> OperatorPay:
    waterfall = platform.waterfall
    if not platform.deployment.is_before_0_9:
        accounts = await waterfall.read("operatorAccounts", cluster_id, block=block)
        *former, sitting = (record_of(OperatorAccount, account) for account in accounts)
        return OperatorPay(sitting=sitting, former=former)
    state = await waterfall.state(cluster_id, block=block)
    role = OperatorAccount(
        operator=ZERO_ADDRESS,
        cost_usd6=state.operator_earned,
        due_usd6=state.operator_assigned + state.operator_shortfall,
        assigned_usd6=state.operator_assigned,
        paid_usd6=state.operator_paid,
        kept_until=0,
    )
    return OperatorPay(sitting=role, has_terms=False)


async def read_withdrawable_usd6(
    platform: Platform, cluster_id: int, account: Address, now: int, block: At = "latest"
) -> int:
    """Read the running costs that an account can withdraw, as the operator or as a former one."""
    pay = await read_operator_pay(platform, cluster_id, block)
    is_in_office = await platform.authority.is_operator(account, cluster_id, block=block)
    return pay.withdrawable_usd6(account, now, is_in_office=is_in_office)


async def operated_by(
    platform: Platform, account: Address, cluster_ids: Sequence[int]
) -> list[int]:
    """Select the clusters that an account operates, or in which it has an ended term."""
    offices = {roles.over(roles.OPERATOR, cluster_id): cluster_id for cluster_id in cluster_ids}
    reads = [(platform.authority, "hasRole", role, account) for role in offices]
    memberships = await read_together(platform.client, reads, "latest")
    found = set(compress(offices.values(), (is_member for is_member, _ in memberships)))
    if not platform.deployment.is_before_0_9:
        terms = await read_each(platform.registry, "operatorTerms", of=cluster_ids, block="latest")
        found |= {key for key in terms if any(term.operator == account for term in terms[key])}
    return sorted(found)
