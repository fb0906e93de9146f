"""Plans transactions for inference balances, session keys, models and stuck payments. It also
builds the price quotes and model statements that operators and model owners sign."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final

from rackstream.base.files.config import check_keys
from rackstream.chain.contracts import InferencePayments
from rackstream.chain.plan import Plan, Step, Summary
from rackstream.chain.platform import Platform
from rackstream.chain.sending.deposits import same_deposit
from rackstream.chain.sending.repeats import once
from rackstream.domain.errors import Conflict, Malformed
from rackstream.domain.formatting import duration, price, utc
from rackstream.domain.payments.model_statement import ModelStatement
from rackstream.domain.payments.prices import Quote, gateway_domain
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import TypedMessage
from rackstream.domain.types import ZERO_DIGEST, Address
from rackstream.oracle.audit.stuck_payments import StuckPayment
from rackstream.own.shares.lost_payees import require_reachable
from rackstream.sell.payments.messages import royalty
from rackstream.sell.payments.reader import Sweep, read_balance, read_model, read_sessions

_SLOW_CLOCK_SECONDS: Final = 60
_STATED: Final = {"files", "revision", "licence", "trainingData", "evaluations"}
"""The fields that a model's owner may write in a statement about the model."""

_FORWARDED_ERRORS: Final = {
    "sweep": "X402Settler_NothingToSweep",
    "passOn": "X402Settler_NotPending",
    "forward": "InferencePayments_NothingOwed",
    "payTreasury": "InferencePayments_ZeroAmount",
}
"""For each function that forwards a stuck payment, its error once the payment is forwarded."""


async def deposit(
    platform: Platform, sender: Address, usd6: int, payer: Address | None = None
) -> Plan:
    """Plan a deposit to the inference balance of `payer`, by default the sender."""
    payer = payer or sender
    history = same_deposit(platform.get(InferencePayments), sender, payer, usd6)
    return await once(platform, _deposit(platform, sender, usd6, payer), history)


async def _deposit(platform: Platform, sender: Address, usd6: int, payer: Address) -> Plan:
    await require_reachable(platform, sender, payer)
    payments = platform.get(InferencePayments)
    whose = "your balance" if payer == sender else f"the balance of {payer}"
    gift = f"The money then belongs to {payer}. You cannot take it back."
    return Plan.of(
        await platform.approval(sender, payments, usd6),
        payments.step("depositFor", payer, usd6, text=f"Deposit {price(usd6)} to {whose}."),
        terms=[await _withdrawal_rule(payments) if payer == sender else gift],
    )


async def request_withdrawal(platform: Platform, sender: Address, usd6: int) -> Plan:
    """Plan a withdrawal request, which replaces any earlier one. An amount of 0 only cancels."""
    payments = platform.get(InferencePayments)
    requested = (await payments.account(sender)).requested_usd6
    if not (usd6 or requested or (await read_balance(platform, sender)).lapsed_at):
        return Plan(note="You have no withdrawal to cancel.")
    if not usd6:
        return Plan.of(payments.step("requestWithdrawal", 0, text="Cancel your withdrawal."))
    terms = [await _withdrawal_rule(payments), "Until then, gateways can collect from this money."]
    if requested:
        terms.append(f"This replaces your request for {price(requested)}; the wait starts again.")
    text = f"Request a withdrawal of {price(usd6)}."
    return Plan.of(payments.step("requestWithdrawal", usd6, text=text), terms=terms)


async def withdraw(platform: Platform, sender: Address) -> Plan:
    payments = platform.get(InferencePayments)
    requested = (await payments.account(sender)).requested_usd6
    return Plan.of(payments.step("withdraw", text=f"Withdraw {price(requested)} to your account."))


async def _withdrawal_rule(payments: InferencePayments) -> str:
    delay = duration(await payments.read("WITHDRAWAL_DELAY_SECONDS"))
    window = duration(await payments.read("WITHDRAWAL_WINDOW_SECONDS"))
    return f"A withdrawal must be requested {delay} ahead, and is then possible for {window}."


async def release_locks(platform: Platform, sender: Address, payer: Address | None = None) -> Plan:
    """Plan to return the unspent part of a payer's expired locks to its balance."""
    payments = platform.get(InferencePayments)
    payer = payer or sender
    now = await platform.now()
    steps = [
        payments.step(
            "release",
            payer,
            session.key,
            session.gateway,
            text=f"Release {price(session.locked_usd6)} locked by gateway {session.gateway}.",
        )
        for session in await read_sessions(platform, payer)
        if session.locked_usd6 and session.locked_until <= now
    ]
    return Plan(steps) if steps else Plan(note="no lock has expired")


async def authorise(
    platform: Platform, sender: Address, key: Address, gateway: Address, limit_usd6: int, until: int
) -> Plan:
    """Plan to let a session key spend the sender's balance at one gateway. This replaces the key's
    earlier limit and expiry."""
    payments = platform.get(InferencePayments)
    terms = [f"Anybody with this key can spend up to {price(limit_usd6)} until {utc(until)}."]
    if spent := (await payments.channel(sender, key, gateway)).collected_usd6:
        terms.append(f"The limit includes the {price(spent)} that the key has already spent.")
    text = f"Authorise the session key {key} at gateway {gateway}."
    return Plan.of(
        payments.step("authorise", key, gateway, limit_usd6, until, text=text),
        terms=terms,
        summary=Summary(
            "Authorise",
            "a key to spend up to",
            limit_usd6,
            [("Who can spend it", "anybody with the key"), ("Until", utc(until))],
        ),
    )


async def open_session(
    platform: Platform, sender: Address, key: Address, gateway: Address, limit_usd6: int, until: int
) -> Plan:
    """Plan the next step of opening a session. If the sender's balance is below `limit_usd6`, that
    step is a deposit. Otherwise it authorises the key."""
    session = await authorise(platform, sender, key, gateway, limit_usd6, until)
    account = await platform.get(InferencePayments).account(sender)
    missing_usd6 = limit_usd6 + account.requested_usd6 - account.balance_usd6
    if missing_usd6 <= 0:
        return session
    later = [*(step.text for step in session.steps), *session.terms]
    return replace(await _deposit(platform, sender, missing_usd6, sender), later=later)


async def revoke(platform: Platform, sender: Address, key: Address, gateway: Address) -> Plan:
    """Plan to revoke a session key, even one that is not authorised on chain. Revoking such a key
    is useful, because it voids any signed authorisation that has not been submitted yet."""
    payments = platform.get(InferencePayments)
    channel = await payments.channel(sender, key, gateway)
    terms = []
    if not channel.expires_at:
        terms.append(
            "This key is not authorised at this gateway. `rackstream payment balance --for"
            f" {sender}` lists your keys."
        )
    else:
        terms.append(
            "If the key has uncollected charges, they reduce your other keys' credit at this"
            " gateway until you pay them. The gateway's error message then says how."
        )
    if channel.locked_usd6:
        terms.append(
            f"The gateway can still collect the {price(channel.locked_usd6)} that are locked until"
            f" {utc(channel.locked_until)}."
        )
    text = f"Revoke the session key {key} at gateway {gateway}."
    return Plan.of(payments.step("revoke", key, gateway, text=text), terms=terms)


async def register_model(
    platform: Platform,
    sender: Address,
    name: str,
    royalty_bps: int = 0,
    pay_to: Address | None = None,
    weights: bytes = ZERO_DIGEST,
) -> Plan:
    """Plan to register a model that the sender owns. By default the sender gets its royalties."""
    await require_reachable(platform, sender, pay_to)
    pay_to = pay_to or sender
    text = f"Register the model {name!r}, with a royalty of {royalty(royalty_bps)} for {pay_to}."
    registry = platform.contract("ModelRegistry")
    return Plan.of(
        registry.step("register", name, pay_to, royalty_bps, weights, text=text),
        terms=["A model’s owner, name and hash of the weights can never change."],
    )


async def set_royalty(
    platform: Platform,
    sender: Address,
    name: str,
    royalty_bps: int | None = None,
    pay_to: Address | None = None,
) -> Plan:
    """Plan to change a model's royalty, its payee, or both. Raises NotFound."""
    await require_reachable(platform, sender, pay_to)
    model = await read_model(platform, sender, name)
    registry = platform.contract("ModelRegistry")
    steps = []
    terms = []
    # Sending an announced increase again would restart its notice period.
    if royalty_bps is not None and royalty_bps != model.next_royalty_bps:
        text = f"Change the royalty from {royalty(model.royalty_bps)} to {royalty(royalty_bps)}."
        steps.append(registry.step("setRoyalty", model.model_id, royalty_bps, text=text))
        if royalty_bps > model.royalty_bps:
            notice = duration(await registry.read("ROYALTY_NOTICE_SECONDS"))
            terms.append(f"The higher royalty takes effect after {notice}.")
    if pay_to is not None and pay_to != model.pay_to:
        text = f"Credit future royalties to {pay_to}."
        steps.append(registry.step("setPayTo", model.model_id, pay_to, text=text))
        terms.append(f"Royalties earned so far stay owed to {model.pay_to}.")
    return Plan(steps, terms)


async def pay_royalties(platform: Platform, sender: Address, pay_to: Address) -> Plan:
    """Plan to pay an account the royalties of all its models. Anybody can send this."""
    payments = platform.get(InferencePayments)
    owed = await payments.royalty_owed_usd6(pay_to)
    step = payments.step("payRoyalty", pay_to, text=f"Pay {price(owed)} of royalties to {pay_to}.")
    return Plan.of(step if owed else None)


def forwarding(platform: Platform, payment: StuckPayment) -> Step:
    """Build the step that forwards a stuck payment to its recipient."""
    text = f"Forward {price(payment.amount_usd6)} ({payment.place})."
    contract = platform.contract(payment.contract)
    skip_on = _FORWARDED_ERRORS[payment.function]
    return contract.step(payment.function, *payment.arguments, text=text, skip_on=skip_on)


def sweep(platform: Platform, found: Iterable[Sweep]) -> Plan:
    """Plan to forward all stuck payments that can move now. One failure does not stop the rest."""
    steps = [forwarding(platform, stuck.payment) for stuck in found if stuck.obstacle is None]
    return Plan(steps, is_independent=True)


async def quote_start(platform: Platform) -> int:
    """Return a time from which a new quote applies at once. A gateway's clock can be that of the
    newest block, or a little slow, and it would sell nothing until the quote starts."""
    return (await platform.client.block()).time - _SLOW_CLOCK_SECONDS


async def quote_message(platform: Platform, operator: Address, quote: Quote) -> TypedMessage:
    """Build the EIP-712 message that an operator signs to quote its prices.

    Raises UnknownCluster, Conflict if `operator` does not operate the cluster, or NotFound if the
    named model owner has not registered the model.
    """
    await platform.cluster(quote.cluster_id)
    if not await platform.authority.is_operator(operator, quote.cluster_id):
        raise Conflict(
            f"{operator} is not the operator of cluster {quote.cluster_id}. Sign with the"
            " operator's account (--account), or appoint this one: `rackstream cluster appoint"
            f" {quote.cluster_id} --power operator --who {operator}`",
            value=operator,
        )
    if quote.model_owner is not None:
        await read_model(platform, quote.model_owner, quote.model)
    payments = platform.deployment.address_of("InferencePayments")
    return quote.message(gateway_domain(platform.chain_id, payments))


async def draft_statement(
    platform: Platform, owner: Address, name: str, content: object
) -> ModelStatement:
    """Build a model owner's statement from the JSON that the owner wrote.

    Adds the name, the owner, the time, and the weights' hash from the chain. If the JSON lists no
    `files`, the weights count as one file with that hash. Raises InvalidInput or NotFound.
    """
    if not isinstance(content, Mapping):
        raise Malformed("statement", content, "an object")
    check_keys(content, _STATED, "the statement")
    weights = (await read_model(platform, owner, name)).weights_hash
    return ModelStatement.from_json(
        {
            "files": [] if weights == ZERO_DIGEST else [to_hex(weights)],
            **content,
            "name": name,
            "owner": owner,
            "weightsHash": to_hex(weights),
            "statedAt": await platform.now(),
        }
    )
