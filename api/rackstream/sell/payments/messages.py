"""Builds user-facing text about balances, models, quotes, stuck payments and contract errors."""

from collections.abc import Iterator, Sequence
from typing import Final

from rackstream.chain.abi import decode_revert
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.explain import Reverts, explain
from rackstream.chain.platform import Platform
from rackstream.chain.views import Log
from rackstream.domain.formatting import percent, price, short, utc
from rackstream.domain.payments.prices import Quote
from rackstream.domain.signing.codec import to_hex
from rackstream.sell.payments.reader import Balance, RegisteredModel, Royalties, Session, Sweep

_ZERO_ADDRESS: Final = "The zero address cannot be used here."
_BATCH_CUT: Final = "The batch has {length:,} bytes, but its last entry needs {end:,}."
_NO_SUCH_PLACE: Final = "The batch refers to entry {place}, but there are only {count}."
_OVER_LIMIT: Final = "{amountUsd6} is above the limit of {limit:usd}."
_TOO_LITTLE_GAS: Final = "The transaction has {gas:,} gas left, and needs {required:,}."
_BALANCE: Final = "rackstream payment balance --for {payer}"

REVERTS: Final[Reverts] = {
    "InferencePayments_BadSignature": "The signature is not that of {signer}.",
    "InferencePayments_Expired": "{second:time} is too early: it must be after {notBefore:time}.",
    "InferencePayments_InsufficientBalance": (
        "{payer} has an unlocked balance of {balanceUsd6}, and this needs {amountUsd6}.",
        _BALANCE,
    ),
    "InferencePayments_InvalidKey": (
        "{key} cannot be a session key: use a key other than the payer’s own."
    ),
    "InferencePayments_Lapsed": "The withdrawal request expired on {lapsedAt}. Request it again.",
    "InferencePayments_LimitTooLow": (
        "A limit of {limitUsd6} is too low. It must be above zero, and cover the {least:usd}"
        " already spent or locked."
    ),
    "InferencePayments_Malformed": _BATCH_CUT,
    "InferencePayments_NoSession": (
        "{payer} has not authorised the key {key} at gateway {gateway}, or the key has expired.",
        _BALANCE,
    ),
    "InferencePayments_NoSuchPlace": _NO_SUCH_PLACE,
    "InferencePayments_NotAscending": (
        "The payment’s entries must be sorted by cluster, then by model."
    ),
    "InferencePayments_NotEarning": "Cluster {clusterId} is not live yet, so it cannot be paid.",
    "InferencePayments_NothingLocked": "Gateway {gateway} has locked nothing for the key {key}.",
    "InferencePayments_NothingOwed": "Cluster {clusterId} is owed nothing for these receipts.",
    "InferencePayments_NothingToWithdraw": (
        "{payer} has requested no withdrawal, or the requested money was spent.",
        _BALANCE,
    ),
    "InferencePayments_OverLimit": _OVER_LIMIT,
    "InferencePayments_StillLocked": (
        "Until {lockedUntil:time}, only the gateway can release this locked balance."
    ),
    "InferencePayments_TooEarly": "The withdrawal is not possible until {withdrawableAt}.",
    "InferencePayments_TooLate": "{second:time} is too late: the latest time is {limit:time}.",
    "InferencePayments_TooLittleGas": _TOO_LITTLE_GAS,
    "InferencePayments_UnsupportedStablecoin": (
        "The stablecoin {stablecoin} has {decimals} decimals; {required} are required."
    ),
    "InferencePayments_WrongNonce": (
        "The authorisation has the nonce {nonce}, but the next one of {payer} is {expected}. Sign"
        " a new one."
    ),
    "InferencePayments_ZeroAddress": _ZERO_ADDRESS,
    "InferencePayments_ZeroAmount": "The amount must be above zero.",
    "InferencePayments_ZeroRoot": "The payment needs the Merkle root of its receipts.",
    "ModelRegistry_InvalidName": "A model’s name must be 1 to {limit} printable ASCII characters.",
    "ModelRegistry_NotTheOwner": "Only the model’s owner, {owner}, can change it.",
    "ModelRegistry_OverLimit": "A royalty of {royaltyBps} is above the limit of {limit:bps}.",
    "ModelRegistry_Registered": (
        "This account has already registered a model with this name. New weights need a new name."
    ),
    "ModelRegistry_Unknown": "This model is not registered.",
    "ModelRegistry_ZeroAddress": _ZERO_ADDRESS,
    "X402Settler_Malformed": _BATCH_CUT,
    "X402Settler_NoSuchPlace": _NO_SUCH_PLACE,
    "X402Settler_NotAscending": "Credits must follow the order of the payments, at most one each.",
    "X402Settler_NotPending": "This batch was already paid out, or was never settled.",
    "X402Settler_NothingToSweep": "No payment is waiting at {payTo}.",
    "X402Settler_OverLimit": _OVER_LIMIT,
    "X402Settler_Short": "Only {arrivedUsd6} of {requiredUsd6} arrived from the stablecoin.",
    "X402Settler_SignatureTooLong": "The signature has {bytes_:,} bytes; the limit is {limit:,}.",
    "X402Settler_TooEarly": "Until {openAt}, only the gateway can report this batch’s usage.",
    "X402Settler_TooLittleGas": _TOO_LITTLE_GAS,
    "X402Settler_ZeroAddress": _ZERO_ADDRESS,
}


def royalty(bps: int) -> str:
    return percent(bps, 10_000)


def describe_outcome(event: DecodedEvent) -> str:
    fields = event.fields
    match event.name:
        case "Deposited" | "Withdrawn":
            verb = "deposited" if event.name == "Deposited" else "withdrew"
            amount = price(fields["amountUsd6"])
            balance = price(fields["balanceUsd6"])
            return f"You {verb} {amount}. Your balance is {balance}."
        case "WithdrawalRequested" if fields["requestedUsd6"]:
            amount = price(fields["requestedUsd6"])
            start = utc(fields["withdrawableAt"])
            return f"You can withdraw {amount} on this page for one day, from {start}."
        case "WithdrawalRequested":
            return "Your withdrawal is cancelled."
        case "SessionAuthorised":
            limit = price(fields["limitUsd6"])
            until = utc(fields["expiresAt"])
            return f"Key {short(fields['key'])} can spend up to {limit} until {until}."
    return f"Key {short(fields['key'])} is revoked."


def describe_balance(balance: Balance) -> Iterator[str]:
    line = f"{balance.payer}: balance {price(balance.balance_usd6)}"
    if balance.requested_usd6:
        line += (
            f"; {price(balance.requested_usd6)} can be withdrawn from"
            f" {utc(balance.withdrawable_at)} until {utc(balance.withdrawable_until)}"
        )
    elif balance.lapsed_at:
        line += f"; the request to withdraw lapsed at {utc(balance.lapsed_at)}"
    yield line
    for session in balance.sessions:
        yield "  " + _describe_session(session, is_payer=session.key == balance.payer)


def _describe_session(session: Session, *, is_payer: bool) -> str:
    key = "the payer's own key" if is_payer else f"session key {session.key}"
    line = f"{key} at gateway {session.gateway}: spent {price(session.collected_usd6)}"
    if not is_payer:
        end = f"valid until {utc(session.expires_at)}" if session.expires_at else "revoked"
        line += f" of {price(session.limit_usd6)}, {end}"
    if session.locked_usd6:
        line += f", {price(session.locked_usd6)} locked until {utc(session.locked_until)}"
    return line


def describe_model(model: RegisteredModel, royalties: Royalties) -> Iterator[str]:
    yield f"model {model.name} of {model.owner}, id {to_hex(model.model_id)}"
    yield describe_royalty(model)
    earned = price(royalties.earned_usd6)
    owed = price(royalties.owed_usd6)
    yield f"earned in total: {earned}; owed to {model.pay_to}: {owed}"


def describe_royalty(model: RegisteredModel) -> str:
    line = f"royalty: {royalty(model.royalty_bps)}"
    if model.next_royalty_bps != model.royalty_bps:
        line += f", {royalty(model.next_royalty_bps)} from {utc(model.next_from)}"
    return line


def describe_quote(quote: Quote) -> str:
    text = (
        f"cluster {quote.cluster_id}, {quote.model}, for a million tokens:"
        f" input {price(quote.floor.input)}, output {price(quote.floor.output)};"
        f" at full load input {price(quote.ceiling.input)},"
        f" output {price(quote.ceiling.output)}; valid until {utc(quote.valid_until)}"
    )
    if quote.cached_input is not None:
        text += f"; cached input {price(quote.cached_input)}"
    if quote.model_owner is not None:
        text += f"; royalty to {quote.model_owner}"
    return text


def describe_stuck(stuck: Sweep) -> str:
    line = f"{price(stuck.payment.amount_usd6)} {stuck.payment.place}"
    return line if stuck.obstacle is None else f"{line}: {stuck.obstacle}"


def describe_recipients(platform: Platform, logs: Sequence[Log]) -> Iterator[str]:
    """Name the recipients of a transaction's money, according to the contracts' events."""
    for event in platform.waterfall.decode_logs(logs):
        if event.name == "IncomeReceived":
            received = price(event.fields["amountUsd6"])
            yield f"{received} received as income of cluster {event.fields['clusterId']}"
    for event in platform.contract("InferencePayments").decode_logs(logs):
        fields = event.fields
        if event.name == "IncomeDeferred":
            yield (
                f"{price(fields['amountUsd6'])} refused by the waterfall and still owed to cluster"
                f" {fields['clusterId']}, receipts root {to_hex(fields['receiptsRoot'])}."
                f" {explain(decode_revert(fields['reason'])).sentence}"
            )
        elif event.name == "RoyaltyAllocated":
            yield f"{price(fields['amountUsd6'])} royalty owed to {fields['to']}"
        elif event.name == "IncomeAllocated" and fields["feeUsd6"]:
            yield f"{price(fields['feeUsd6'])} fee owed to the treasury"
        elif event.name == "TreasuryPaid":
            yield f"{price(fields['amountUsd6'])} paid"
