"""Plans: the transactions that an action needs, checked and described before anybody signs.

A planner reads the chain and returns a `Plan`; it sends nothing. Commands, the console, web pages
and the keeper differ only in who signs the steps.
"""

from collections.abc import Awaitable, Callable, Coroutine, Sequence
from dataclasses import dataclass, field, replace
from functools import partial, wraps
from itertools import accumulate
from typing import Any, Final, Literal

from rackstream.domain.errors import Conflict
from rackstream.domain.types import Address

NEXT_BLOCK: Final = "pending"
"""Plans are checked against the pending block. On a quiet chain, the newest mined block can be so
old that an attestation or a lock-up which has since expired still looks valid in it."""

SENDING_SECONDS: Final = 120
"""The time that a user may take to review and sign a plan, plus the time to mine it. A planner that
picks a start hour must pick one that is still valid this much later."""

BATCH_GAS: Final = 12_000_000
"""The most `Step.gas` in one transaction. With a margin, it stays below the cap of EIP-7825."""


@dataclass(frozen=True, slots=True)
class Step:
    """One transaction, with a sentence that describes it. `to` is None for a deployment."""

    to: Address | None
    data: bytes
    text: str
    is_approval: bool = False
    is_recorded: bool = False
    """Whether the contract that this step creates belongs in the deployment record."""

    wei: int = 0
    """The amount of the chain's coin to send. Only CLI commands support this."""

    nonce: int | None = None
    """The transaction's fixed nonce, if any. The step fails if the account has already used it."""

    skip_on: str | None = None
    """The contract's error when this step has nothing left to do. The sender then skips the step.
    Set it only on a step that is due, and that a keeper or anybody else could send first."""

    gas: int = 0
    """A generous estimate of the gas, for a step of a long list. Its gas limit is at least this."""

    @property
    def approved_amount(self) -> int:
        """The allowance that an approval sets: the last word of `approve(spender, amount)`."""
        return int.from_bytes(self.data[-32:])


def first_batch(steps: Sequence[Step]) -> Sequence[Step]:
    """Return as many of the first steps as fit into one transaction, but at least one."""
    for count, gas in enumerate(accumulate(step.gas for step in steps)):
        if count and gas > BATCH_GAS:
            return steps[:count]
    return steps


Party = Literal["holders", "lenders"]

Recheck = Callable[[], Awaitable[None]]


class OutOfDate(Conflict):
    """A plan was computed from something that has changed since."""

    code = "out-of-date"

    def __init__(self, change: str) -> None:
        super().__init__(f"Since this order was planned, {change}. It was not sent: plan it again.")


@dataclass(frozen=True, slots=True)
class Summary:
    """A short summary of an order, shown before signing.

    Attributes:
        verb: The title's first word, which also labels the button that signs.
        subject: The words between the verb and the cluster, such as "shares of".
        facts: Pairs of label and value.
        cluster_id: The cluster that ends the title, if any. Pages show its name instead.
    """

    verb: str
    subject: str
    usd6: int
    facts: Sequence[tuple[str, str]] = ()
    cluster_id: int | None = None

    @property
    def title(self) -> str:
        cluster = f"cluster {self.cluster_id}" if self.cluster_id else ""
        return " ".join(filter(None, (self.verb, self.subject, cluster)))


@dataclass(frozen=True, slots=True)
class Plan:
    """The transactions of one action, in sending order, with the terms to show before signing. A
    plan without steps means that there is nothing to do."""

    steps: Sequence[Step] = ()

    terms: Sequence[str] = ()
    """Sentences that the signer must see first: prices, deadlines, risks."""

    note: str | None = None
    """The reason why the plan has no steps, if it has none."""

    done_before: str | None = None
    """A sentence that warns the user, if the account has already done this action once."""

    later: Sequence[str] = ()
    """Descriptions of further steps, which can be built only after `steps` are mined."""

    is_independent: bool = False
    """Whether the other steps are still sent after one has failed."""

    invests_in: Sequence[int] = ()
    """The clusters that the steps put money into. Their notices are shown with the terms."""

    party: Party | None = None
    """The signer's role, such as lender. The terms then list how that role is protected."""

    title: str = ""
    """The plan's purpose in a few words, without ids. A summary has its own title."""

    summary: Summary | None = None
    """If set, the review shows the summary first and collapses all terms except warnings."""

    recheck: Recheck | None = field(default=None, compare=False)
    """Raises OutOfDate if the steps have become wrong, although the contracts would accept them.
    It is called after the plan has waited for its confirmation, or was overtaken by another run."""

    replan: Planner | None = field(default=None, compare=False)
    """Plans the same again, without finished work. See `rechecked`."""

    find_repeat: Callable[[], Awaitable[str | None]] | None = field(default=None, compare=False)
    """Returns what `done_before` would be now. See `unrepeated` and `sending/repeats.py`."""

    @property
    def is_bound(self) -> bool:
        """Whether another transaction of the same account can make this plan wrong."""
        return any((self.recheck, self.replan, self.find_repeat))

    @classmethod
    def of(cls, *steps: Step | None, **fields: Any) -> Plan:
        """Build a plan from these steps, skipping any that are None."""
        return cls(tuple(step for step in steps if step is not None), **fields)


Planner = Callable[[], Awaitable[Plan]]


def rechecked[**Parameters](
    planner: Callable[Parameters, Awaitable[Plan]],
) -> Callable[Parameters, Coroutine[None, None, Plan]]:
    """Decorate a planner that skips finished work. Its plan is sent only if planning again gives
    the same calls. Otherwise two plans that await confirmation at once would both pay."""

    @wraps(planner)
    async def plan_with_recheck(*values: Parameters.args, **named: Parameters.kwargs) -> Plan:
        replan = partial(planner, *values, **named)
        plan = await replan()

        async def recheck() -> None:
            require_same_calls(await replan(), plan.steps)

        return replace(plan, recheck=recheck, replan=replan)

    return plan_with_recheck


def unrepeated[**Parameters](
    planner: Callable[Parameters, Awaitable[Plan]],
) -> Callable[Parameters, Coroutine[None, None, Plan]]:
    """Decorate a planner that sets `done_before` from the chain's state. Its plan is not sent if
    another run of the same account does the same first."""

    @wraps(planner)
    async def plan_once(*values: Parameters.args, **named: Parameters.kwargs) -> Plan:
        async def find_repeat() -> str | None:
            return (await planner(*values, **named)).done_before

        plan = await planner(*values, **named)
        return plan if plan.done_before else replace(plan, find_repeat=find_repeat)

    return plan_once


def require_same_calls(fresh: Plan, unsent: Sequence[Step]) -> None:
    if _calls(fresh.steps) != _calls(unsent):
        raise OutOfDate("another transaction has done all or part of it")


def _calls(steps: Sequence[Step]) -> list[tuple[Address | None, bytes]]:
    return [(step.to, step.data) for step in steps if not step.is_approval]
