"""Reads customers' inference balances, registered models and stuck payments."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Final

from rackstream.chain.contracts import DecodedEvent, InferencePayments
from rackstream.chain.explain import explain
from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted, NotFound
from rackstream.domain.formatting import utc
from rackstream.domain.payments.model_statement import model_domain
from rackstream.domain.payments.work import model_id_of
from rackstream.domain.revenue.payment_trace import PaymentTrace, ProvenReceipt
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.oracle.audit.payment_tracer import PaymentTracer
from rackstream.oracle.audit.stuck_payments import StuckPayment, StuckPaymentFinder

_SESSION_EVENTS: Final = ("SessionAuthorised", "Locked")
_WITHDRAWAL_EVENTS: Final = ("WithdrawalRequested", "Withdrawn")


@dataclass(frozen=True, slots=True)
class Session:
    """A key that can sign for a payer at one gateway. `expires_at` is 0 if it is revoked."""

    key: Address
    gateway: Address
    limit_usd6: int
    expires_at: int
    collected_usd6: int
    locked_usd6: int
    locked_until: int


@dataclass(frozen=True, slots=True)
class Balance:
    """A payer's money for inference. The `withdrawable` times are 0 unless the payer has asked to
    withdraw. `lapsed_at` is 0 unless its last request has lapsed."""

    payer: Address
    balance_usd6: int
    requested_usd6: int
    withdrawable_at: int
    withdrawable_until: int
    sessions: Sequence[Session]
    lapsed_at: int = 0


@dataclass(frozen=True, slots=True)
class RegisteredModel:
    """A model in the registry. From `next_from` on, its royalty is `next_royalty_bps`."""

    model_id: Digest
    name: str
    owner: Address
    pay_to: Address
    royalty_bps: int
    next_royalty_bps: int
    next_from: int
    weights_hash: Digest


@dataclass(frozen=True, slots=True)
class Royalties:
    """The royalties that one model has earned, and those owed to its payee for all models."""

    earned_usd6: int
    owed_usd6: int


@dataclass(frozen=True, slots=True)
class Sweep:
    """A payment that never reached its cluster. `obstacle` says why it cannot be forwarded yet."""

    payment: StuckPayment
    obstacle: str | None = None


async def read_balance(platform: Platform, payer: Address) -> Balance:
    payments = platform.get(InferencePayments)
    account = await payments.account(payer)
    events = await _events_of(platform, payer, [*_SESSION_EVENTS, *_WITHDRAWAL_EVENTS])
    # The contract reports a lapsed request as none, so only its event shows it.
    last = next((event for event in events if event.name in _WITHDRAWAL_EVENTS), None)
    due_at = account.withdrawable_at or (last.fields.get("withdrawableAt", 0) if last else 0)
    until = due_at and due_at + await payments.read("WITHDRAWAL_WINDOW_SECONDS")
    is_open = bool(account.withdrawable_at)
    has_lapsed = not is_open and account.balance_usd6 and until and until <= await platform.now()
    return Balance(
        payer=payer,
        balance_usd6=account.balance_usd6,
        requested_usd6=account.requested_usd6,
        withdrawable_at=account.withdrawable_at,
        withdrawable_until=until if is_open else 0,
        sessions=await _sessions_in(payments, payer, events),
        lapsed_at=until if has_lapsed else 0,
    )


async def read_sessions(platform: Platform, payer: Address) -> list[Session]:
    """Read the current state of every session key that the payer ever authorised, newest first.

    If the payer's own key signed a lock for a gateway, that key is listed too, once per gateway.
    """
    events = await _events_of(platform, payer, _SESSION_EVENTS)
    return await _sessions_in(platform.get(InferencePayments), payer, events)


async def _events_of(
    platform: Platform, payer: Address, names: Sequence[str]
) -> list[DecodedEvent]:
    events = platform.get(InferencePayments).newest_first(
        names, from_block=platform.block_of("InferencePayments"), first_indexed=payer
    )
    return [event async for event in events]


async def _sessions_in(
    payments: InferencePayments, payer: Address, events: Sequence[DecodedEvent]
) -> list[Session]:
    channels = [
        (event.fields["key"], event.fields["gateway"])
        for event in events
        if event.name in _SESSION_EVENTS
    ]
    return [
        Session(key, gateway, **asdict(await payments.channel(payer, key, gateway)))
        for key, gateway in dict.fromkeys(channels)
    ]


async def find_model(platform: Platform, owner: Address, name: str) -> RegisteredModel | None:
    model_id = model_id_of(owner, name)
    try:
        model = await platform.contract("ModelRegistry").read("model", model_id, block=NEXT_BLOCK)
    except ContractReverted:
        return None
    return RegisteredModel(model_id, name, *model)


async def read_model(platform: Platform, owner: Address, name: str) -> RegisteredModel:
    """Read the model that `owner` registered under this name. Raises NotFound."""
    model = await find_model(platform, owner, name)
    if model is None:
        raise NotFound(f"{owner} has not registered the model {name!r}", value=name)
    return model


async def read_royalties(platform: Platform, model: RegisteredModel) -> Royalties:
    payments = platform.get(InferencePayments)
    earned = 0
    async for event in payments.newest_first(
        ["RoyaltyAllocated"],
        from_block=platform.block_of("InferencePayments"),
        first_indexed=int.from_bytes(model.model_id),
    ):
        earned += event.fields["amountUsd6"]
    return Royalties(earned, await payments.royalty_owed_usd6(model.pay_to))


def statement_domain(platform: Platform) -> Eip712Domain:
    """Return the EIP-712 domain in which owners sign statements about their models."""
    return model_domain(platform.chain_id, platform.deployment.address_of("ModelRegistry"))


async def trace_payment(platform: Platform, proven: ProvenReceipt) -> PaymentTrace:
    """Trace a receipt's payment up to the newest block. See `PaymentTracer.trace` for errors."""
    return await PaymentTracer(platform).trace(proven)


async def find_stuck(
    platform: Platform, cluster_id: int, gateways: Sequence[Address] = (), min_usd6: int = 1
) -> list[Sweep]:
    """Find payments of `min_usd6` or more that never reached a cluster. Raises UnknownCluster."""
    await platform.cluster(cluster_id)
    finder = StuckPaymentFinder(platform)
    await finder.follow((await platform.client.block()).number)
    now = await platform.now()
    return [
        Sweep(payment, await _obstacle(platform, payment, now))
        for payment in await finder.find(ClusterId(cluster_id), gateways)
        if payment.amount_usd6 >= min_usd6
    ]


async def find_fees(platform: Platform) -> list[Sweep]:
    payments = platform.get(InferencePayments)
    owed = await payments.read("treasuryOwedUsd6")
    place = f"platform fees for the treasury {await payments.read('TREASURY')}"
    fees = StuckPayment(
        id="fees",
        amount_usd6=owed,
        place=place,
        contract="InferencePayments",
        function="payTreasury",
        arguments=(),
    )
    return [Sweep(fees)] if owed else []


async def _obstacle(platform: Platform, payment: StuckPayment, now: int) -> str | None:
    if payment.open_at > now:
        return f"its gateway can still report its usage until {utc(payment.open_at)}"
    if payment.function != "forward":
        return None
    contract = platform.deployment.address_of(payment.contract)
    try:
        await platform.client.call(contract, payment.calldata, block=NEXT_BLOCK)
    except ContractReverted as revert:
        return f"still refused. {explain(revert).sentence}"
    return None
