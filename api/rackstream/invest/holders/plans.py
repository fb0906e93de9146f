"""Plans a payout to all of a cluster's holders whose wallets are safe to pay."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import chain
from typing import Final

from rackstream.chain.batches import read_each
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.networks import coin_of
from rackstream.chain.plan import OutOfDate, Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.sending.plans import Sent
from rackstream.domain.errors import ContractReverted, TransactionRefused
from rackstream.domain.formatting import cents_down, coins, counted, price
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import Address
from rackstream.invest.holders.reader import Due, DueKind, RegisterReader
from rackstream.kit.multicall import bundled
from rackstream.kit.service.transactions.gas_cost import gas_price
from rackstream.own.shares.contract_holders import risky_contracts
from rackstream.own.shares.payment_risks import PaymentRisks

_INCOME_GAS: Final = 120_000
_PROCEEDS_GAS: Final = 150_000

_SAMPLES: Final = 3
"""The number of transactions whose gas is estimated, to show the cost of the whole payout."""

_KINDS: Final = {
    "IncomeClaimed": DueKind.INCOME,
    "AssignedIncomeClaimed": DueKind.ASSIGNED,
    "CapitalClaimed": DueKind.PROCEEDS,
}

_LOST_WALLETS: Final = grave_risk(
    "money sent to a lost wallet cannot be recovered, whereas unclaimed money moves to the"
    " holder’s new wallet. Only losses that were reported are detected."
)


@dataclass(frozen=True, kw_only=True)
class Payout:
    """A plan, the call that it makes for each payment, and the reason for each that it skips."""

    plan: Plan
    calls: Mapping[Due, Step]
    skipped: Mapping[Due, str]
    below_minimum: Sequence[Due]


async def plan_payout(register: RegisterReader, sender: Address, min_usd6: int) -> Payout:
    """Plan to pay each unclaimed amount of at least `min_usd6`, the largest first."""
    platform = register.platform
    if await platform.stablecoin.is_known_paused():
        raise TransactionRefused("the stablecoin is paused, so nobody can be paid now")
    dues = sorted(await register.dues(), key=lambda due: -due.usd6)
    parties = {
        due: (await register.successor(due.owner), due.creditor, due.recipient)
        for due in dues
        if due.usd6 >= min_usd6
    }
    risks = await read_risks(platform, register.share, set(chain(*parties.values())))
    for wallet, borrower in (await register.borrowers()).items():
        risks[wallet] = f"is the loan wallet of {borrower}, so its loan collects the money"
    calls = {}
    skipped = {}
    for due, wallets in parties.items():
        if unsafe := next(filter(risks.get, wallets), None):
            skipped[due] = f"{unsafe} {risks[unsafe]}"
        else:
            calls[due] = _call(register, due)

    async def recheck() -> None:
        paid = {wallet for due in calls for wallet in parties[due]}
        for wallet, risk in (await read_risks(platform, register.share, paid)).items():
            raise OutOfDate(f"a wallet has become unsafe to pay: {wallet} {risk}")
        payees = {due.creditor: due.recipient for due in calls if due.assignee is None}
        if await read_each(register.share, "payeeOf", of=payees, block="latest") != payees:
            raise OutOfDate("a holder has changed its payee (the address that receives its income)")

    plan = Plan()
    if steps := await bundled(platform, list(calls.values()), "payment"):
        terms = [*_amounts(calls), await _cost(platform, sender, steps), _LOST_WALLETS]
        plan = Plan(steps, terms, is_independent=True, recheck=recheck)
    small = [due for due in dues if due not in parties]
    return Payout(plan=plan, calls=calls, skipped=skipped, below_minimum=small)


async def read_risks(
    platform: Platform, share: ClusterShare, wallets: Collection[Address]
) -> dict[Address, str]:
    """Find the wallets that are unsafe to pay. Each reason continues a sentence about a wallet."""
    block = await platform.client.scanned_head()
    unsafe = await PaymentRisks(platform).of_each(block, share, wallets)
    admitted = await read_each(platform.identity, "canReceive", of=wallets, block="latest")
    contracts = await risky_contracts(platform.client, wallets)
    risks: dict[Address, str] = {}
    for wallet in wallets:
        if wallet in unsafe:
            risks[wallet] = unsafe[wallet]
        elif wallet in contracts:
            risks[wallet] = "is a contract that may not pass money on"
        elif not admitted[wallet]:
            risks[wallet] = "has no current admission"
    return risks


def payments_in(register: RegisterReader, payout: Payout, sent: Sent) -> dict[Due, Due]:
    """Map each planned payment that was made to the amount and recipient that its event shows."""
    planned = {(due.kind, due.owner, due.assignee): due for due in payout.calls}
    paid = {}
    for contract in (register.share, register.platform.contract("CapitalProceeds")):
        for event in sent.events(contract, *_KINDS):
            kind = _KINDS[event.name]
            payee = event.fields["payee"]
            is_assigned = kind is DueKind.ASSIGNED
            due = planned[kind, event.fields["owner"], payee if is_assigned else None]
            # The event of assigned income names the assignee, even if its successor was paid.
            recipient = due.recipient if is_assigned else payee
            paid[due] = replace(due, recipient=recipient, usd6=event.fields["amountUsd6"])
    return paid


def _call(register: RegisterReader, due: Due) -> Step:
    text = f"Pay {price(due.usd6)} of {due.kind} to {due.recipient}."
    if due.kind is DueKind.PROCEEDS:
        capital = register.platform.contract("CapitalProceeds")
        step = capital.step("claimCapital", register.cluster_id, due.owner, text=text)
        return replace(step, gas=_PROCEEDS_GAS, skip_on="CapitalProceeds_NothingToClaim")
    if due.kind is DueKind.ASSIGNED:
        step = register.share.step("claimAssigned", due.owner, due.assignee, text=text)
    else:
        step = register.share.step("claimFor", due.owner, text=text)
    return replace(step, gas=_INCOME_GAS, skip_on="ClusterShare_NothingToClaim")


def _amounts(dues: Collection[Due]) -> Iterator[str]:
    by_kind = {kind: sum(due.usd6 for due in dues if due.kind is kind) for kind in DueKind}
    parts = ", ".join(f"{cents_down(usd6)} of {kind}" for kind, usd6 in by_kind.items() if usd6)
    holders = counted(len({due.creditor for due in dues}), "holder")
    yield f"This pays {cents_down(sum(by_kind.values()))} to {holders}: {parts}."
    yield "The money comes from the cluster’s contracts. Income that accrues meanwhile is paid too."


async def _cost(platform: Platform, sender: Address, steps: Sequence[Step]) -> str:
    """Estimate the fees from a few transactions, spread over the whole plan."""
    client = platform.client
    samples = steps[:: -(-len(steps) // _SAMPLES)]
    wei_per_gas = await gas_price(client)
    sampled_wei = 0
    for step in samples:
        assert step.to is not None
        gas = step.gas
        with suppress(ContractReverted):
            gas = await client.estimate_gas(step.to, step.data, sender=sender)
        sampled_wei += gas * wei_per_gas + await client.l1_fee(step.data)
    wei = sampled_wei * sum(step.gas for step in steps) // sum(step.gas for step in samples)
    cost = f"{coins(wei)} {coin_of(platform.chain_id)}"
    return f"You pay the gas: about {cost} for {counted(len(steps), 'transaction')}."
