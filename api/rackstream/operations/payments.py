"""Customers' balances, session keys and locks in InferencePayments."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from ape import chain
from ape.api import AccountAPI

from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.formatting import exact_dollars, utc
from rackstream.operations.events import events_of, newest_first


@dataclass(frozen=True)
class Session:
    """A key that can sign for a payer at one gateway. In 10⁻⁶ dollars and Unix seconds."""

    key: str
    gateway: str
    limit_usd6: int
    expires_at: int
    collected_usd6: int
    locked_usd6: int
    locked_until: int


def deposit(system: System, amount_usd6: int, payer: str, sender: AccountAPI) -> int:
    """Deposit the sender's stablecoin to a payer's balance; returns the amount that was credited.

    Approves the transfer if necessary.
    """
    coin, payments = system.stablecoin, system.payments
    if int(coin.allowance(sender, payments)) < amount_usd6:
        coin.approve(payments, amount_usd6, sender=sender)
    receipt = payments.depositFor(payer, amount_usd6, sender=sender)
    return int(events_of(payments, receipt, "Deposited")[-1].amountUsd6)


def request_withdrawal(system: System, amount_usd6: int, payer: AccountAPI) -> int:
    """Request a withdrawal, or cancel the request with 0.

    Returns the Unix second from which `withdraw` works; 0 after a cancellation.
    """
    receipt = system.payments.requestWithdrawal(amount_usd6, sender=payer)
    return int(events_of(system.payments, receipt, "WithdrawalRequested")[-1].withdrawableAt)


def withdraw(system: System, payer: AccountAPI) -> int:
    """Pay out the requested withdrawal; returns the amount."""
    receipt = system.payments.withdraw(sender=payer)
    return int(events_of(system.payments, receipt, "Withdrawn")[-1].amountUsd6)


def release(record: Record, system: System, payer: str, sender: AccountAPI) -> int:
    """Return what is left of a payer's expired locks to its balance; returns the sum.

    Anybody can send this, with one transaction for each lock.
    """
    # The pending block's time: on a quiet chain the newest block can be old.
    now = int(chain.pending_timestamp)
    freed = 0
    for session in sessions(record, system, payer):
        if session.locked_usd6 and session.locked_until <= now:
            receipt = system.payments.release(payer, session.key, session.gateway, sender=sender)
            freed += int(events_of(system.payments, receipt, "Released")[-1].amountUsd6)
    return freed


def sessions(record: Record, system: System, payer: str) -> list[Session]:
    """The current state of every key that the payer ever authorised, newest first.

    The payer's own key is listed for each gateway that locked money with its signature.
    """
    found: dict[tuple[str, str], Session] = {}
    for event in newest_first(
        "InferencePayments",
        str(system.payments.address),
        ["SessionAuthorised", "Locked"],
        from_block=record.deployment.contracts["InferencePayments"].block,
        first_indexed=payer,
    ):
        key, gateway = str(event.fields["key"]), str(event.fields["gateway"])
        if (key, gateway) in found:
            continue
        channel = system.payments.channel(payer, key, gateway)
        found[key, gateway] = Session(
            key,
            gateway,
            int(channel.limitUsd6),
            int(channel.expiresAt),
            int(channel.collectedUsd6),
            int(channel.lockedUsd6),
            int(channel.lockedUntil),
        )
    return list(found.values())


def describe(record: Record, system: System, payer: str) -> Iterator[str]:
    """A payer's balance and its session keys, in lines."""
    account = system.payments.account(payer)
    balance = f"{payer}: balance {exact_dollars(int(account.balanceUsd6))}"
    if int(account.requestedUsd6):
        due_at = int(account.withdrawableAt)
        balance += (
            f"; {exact_dollars(int(account.requestedUsd6))} can be withdrawn from"
            f" {utc(due_at)} until {utc(due_at + int(system.payments.WITHDRAWAL_WINDOW_SECONDS()))}"
        )
    yield balance
    for session in sessions(record, system, payer):
        yield "  " + _describe_session(session, is_payer=session.key == payer)


def _describe_session(session: Session, *, is_payer: bool) -> str:
    key = "the payer's own key" if is_payer else f"session key {session.key}"
    parts = [f"{key} at gateway {session.gateway}: "]
    spent = f"spent {exact_dollars(session.collected_usd6)}"
    if is_payer:
        parts.append(spent)
    else:
        parts.append(f"{spent} of {exact_dollars(session.limit_usd6)}")
        parts.append(f"expires {utc(session.expires_at)}" if session.expires_at else "revoked")
    if session.locked_usd6:
        parts.append(
            f"{exact_dollars(session.locked_usd6)} locked until {utc(session.locked_until)}"
        )
    return parts[0] + ", ".join(parts[1:])
