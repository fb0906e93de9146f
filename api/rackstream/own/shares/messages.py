"""Describes admissions, holding limits, freezes, legal orders and related reverts to users."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from rackstream.base.countries import country_name, country_names
from rackstream.chain.explain import HOW_TO_APPLY, Reverts
from rackstream.chain.views import Attestation
from rackstream.domain.formatting import counted, percent, share_count, shares, utc
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.terms import Risk, ordinary_risk
from rackstream.domain.types import DAY_SECONDS
from rackstream.own.shares.contract import (
    DELIVERY_LOCK,
    NEVER,
    UNTIL_DELIVERY,
    WHOLE,
    HoldingLimits,
    HoldingRefusal,
    InvestorClass,
    Order,
    OrderKind,
    OrderStatus,
)
from rackstream.own.shares.reader import Rules


def attestation_terms(attestation: Attestation) -> list[str]:
    return [
        f"You attest that {attestation.wallet} belongs to investor"
        f" {to_hex(attestation.investor_id)}. A wallet can never change its investor.",
        f"Class {InvestorClass(attestation.investor_class).name.lower()},"
        f" {country_name(attestation.country)}, valid until {utc(attestation.expires_at)}.",
    ]


def describe_change(known: Attestation, renewed: Attestation) -> list[Risk]:
    """Warn if a renewal changes a wallet's country or class."""
    changes = []
    if known.country != renewed.country:
        changes.append(f"from {country_name(known.country)} to {country_name(renewed.country)}")
    if known.investor_class != renewed.investor_class:
        old, new = (InvestorClass(each.investor_class).name.lower() for each in (known, renewed))
        changes.append(f"from {old} to {new}")
    return [ordinary_risk(f"{known.wallet} changes {', and '.join(changes)}.")] if changes else []


def issue_refusal(wallet: str, refusal: HoldingRefusal, limit: int) -> str:
    """Say which holding rule keeps a wallet from receiving new shares."""
    reasons = {
        HoldingRefusal.RECEIVER_NOT_ATTESTED: "it is not admitted",
        HoldingRefusal.RECEIVER_BLOCKED: "it was lost and replaced",
        HoldingRefusal.COUNTRY_EXCLUDED: f"its country, {country_name(limit)}, is excluded",
        HoldingRefusal.RECEIVER_BELOW_MINIMUM: f"an investor must hold at least {shares(limit)}",
        HoldingRefusal.RECEIVER_ABOVE_MAXIMUM: f"an investor may hold at most {shares(limit)}",
        HoldingRefusal.TOO_MANY_HOLDERS: f"the number of investors is limited to {limit:,}",
    }
    return f"{wallet} cannot receive shares: {reasons[refusal]}"


def describe_ownership(units: int, supply: int) -> str:
    """Format a holding as a percentage, rounded down, with at least two significant digits."""
    decimals = 2
    while 0 < 100 * units * 10**decimals < 10 * supply:
        decimals += 1
    return percent(units, supply, decimals=decimals).replace(" ", "")


def describe_limits(limits: HoldingLimits) -> str:
    parts = []
    if limits.min_holding:
        parts.append(f"at least {share_count(limits.min_holding)} per investor")
    if limits.max_holding:
        parts.append(f"at most {share_count(limits.max_holding)} per investor")
    if limits.max_holders:
        parts.append(f"at most {counted(limits.max_holders, 'investor')}")
    for group, day in zip(InvestorClass, limits.locked_until_day, strict=True):
        if day:
            end = "delivery" if day * DAY_SECONDS == UNTIL_DELIVERY else utc(day * DAY_SECONDS)
            parts.append(f"{group.name.lower()} investors locked until {end}")
    if limits.excludes_countries:
        parts.append("countries excluded")
    return "; ".join(parts) or "no limits"


def describe_rules(rules: Rules) -> Iterator[str]:
    """Describe a share's current and scheduled holding limits, line by line."""
    yield f"investors in cluster {rules.cluster_id}: {rules.holders}"
    countries = f": {country_names(rules.excluded_countries)}" if rules.excluded_countries else ""
    yield f"in force: {describe_limits(rules.limits)}{countries}"
    how_to_apply = f"`rackstream share limits apply {rules.cluster_id}`"
    for from_at, change in (
        (rules.limits_at, rules.scheduled_limits and describe_limits(rules.scheduled_limits)),
        (rules.countries_at, f"countries excluded: {country_names(rules.scheduled_countries)}"),
    ):
        if from_at is not None:
            yield f"scheduled, can be applied from {utc(from_at)} ({how_to_apply}): {change}"


def describe_frozen(amount: int) -> str:
    return "all shares and income" if amount >= WHOLE else share_count(amount)


def describe_order(order: Order) -> str:
    window = f"can be executed from {utc(order.executable_at)} until {utc(order.expires_at)}"
    state = {
        OrderStatus.PROPOSED: f"needs the trustee's confirmation, then {window}",
        OrderStatus.CONFIRMED: f"confirmed, {window}",
    }.get(order.status, order.status.name.lower())
    if order.dismissed_agent:
        state = f"its agent has left office, so it waits until the next one adopts it; {state}"
    return f"order {order.order_id}, cluster {order.cluster_id}: {_move(order)}; {state}"


def order_conditions(order: Order) -> str:
    """Name the officers' steps that an open order still needs, as " if …"; empty if none."""
    steps = ["a new transfer agent adopts it"] if order.dismissed_agent else []
    if order.status is not OrderStatus.CONFIRMED:
        steps.append("the trustee confirms it")
    return f" if {' and '.join(steps)}" if steps else ""


def order_terms(order: Order) -> list[str]:
    return [f"In cluster {order.cluster_id}, it moves {_move(order)}.", describe_reference(order)]


def describe_reference(order: Order) -> str:
    """Format an order's reference to its legal document, as text if printable or else as hex."""
    text = order.reference.rstrip(b"\0").decode(errors="replace")
    is_text = text.isprintable() and "\ufffd" not in text
    return f"Reference: {f'“{text}”' if is_text else to_hex(order.reference)}"


def _move(order: Order) -> str:
    what = "everything" if order.kind is OrderKind.RECOVERY else share_count(order.amount)
    return f"{what} from {order.owner} to {order.to}"


def _freeze_stands(error: Mapping[str, Any]) -> str:
    if error["expiresAt"] == 0:
        return "This wallet has no unconfirmed freeze. Only the trustee can lift a confirmed one."
    return f"The freeze does not expire until {utc(error['expiresAt'])}."


def _unconfirmable(error: Mapping[str, Any]) -> str:
    if error["frozen"] == 0:
        return "Nothing is frozen in this wallet."
    return (
        f"A freeze of {describe_frozen(error['amount'])} cannot be confirmed. Frozen:"
        f" {describe_frozen(error['frozen'])}. Already confirmed:"
        f" {describe_frozen(error['confirmed'])}."
    )


_ORDERS: Final = "rackstream legal-order list"
_VIEW_ORDER: Final = "rackstream legal-order view {orderId}"
_NO_SHARE: Final = "Cluster {clusterId} has no share yet."
_NOTHING_TO_CLAIM: Final = "There is nothing to claim yet."
_BAD_COUNTRY: Final = "{country} is not a country: ISO 3166-1 numbers are 1 to {limit}."
_NOT_FROZEN: Final = (
    "An order can move only frozen shares. It needs {amount:shares}, and {account} has"
    " {frozen:shares} frozen."
)


def _locked(fields: Mapping[str, Any]) -> str:
    end = DELIVERY_LOCK if fields["untilAt"] == UNTIL_DELIVERY else utc(fields["untilAt"])
    return f"The shares of {fields['account']} are locked up until {end}."


REVERTS: Final[Reverts] = {
    "ERC7943CannotSend": "{account} cannot send shares: it was blocked after its key was lost.",
    "ERC7943CannotReceive": (
        "{account} cannot receive shares: it is not admitted as an investor, or was replaced as a"
        " lost wallet. " + HOW_TO_APPLY
    ),
    "ERC7943CannotTransfer": "{amount:share_count} cannot move from {from} to {to}.",
    "ERC7943InsufficientUnfrozenBalance": (
        "This needs {amount:share_count}, but {account} has only {unfrozen:shares} unfrozen."
    ),
    "IdentityRegistry_NotAProvider": (
        "{account} is not a KYC provider, so it cannot admit investors.",
        "rackstream platform status",
    ),
    "IdentityRegistry_BadSignature": "The signature of {provider} for {wallet} is not valid.",
    "IdentityRegistry_ZeroWalletOrInvestor": "Neither the wallet nor the investor id may be zero.",
    "IdentityRegistry_CountryOutOfRange": _BAD_COUNTRY,
    "IdentityRegistry_UnknownInvestorClass": (
        "{investorClass} is not a class of investors: 1 is retail, 2 professional, 3 institution."
    ),
    "IdentityRegistry_IssuedInFuture": (
        "The attestation is dated {issuedAt}, after the chain’s time, {limit:time}. Try again after"
        " the next block."
    ),
    "IdentityRegistry_Expired": "The attestation expired on {expiresAt}.",
    "IdentityRegistry_NotNewer": (
        "The attestation of {issuedAt} is not newer than the last attestation or revocation, of"
        " {limit:time}. The KYC provider must sign a new one."
    ),
    "IdentityRegistry_WalletOfAnotherInvestor": (
        "{wallet} belongs to investor {investorId}, and a wallet can never change its investor."
    ),
    "IdentityRegistry_TooManyWallets": "Investor {investorId} has {limit} wallets, the maximum.",
    "IdentityRegistry_UnknownWallet": "{wallet} was never admitted.",
    "IdentityRegistry_WalletBlocked": "{wallet} was blocked permanently after its key was lost.",
    "HoldingRules_Locked": _locked,
    "HoldingRules_CountryExcluded": (
        "{account} cannot receive these shares: the issuer has excluded its country, {country}."
    ),
    "HoldingRules_BelowMinimum": (
        "{account} would hold {holding:share_count}. The minimum is {minimum:shares}."
    ),
    "HoldingRules_AboveMaximum": (
        "{account} would hold {holding:share_count}. The maximum is {maximum:shares}."
    ),
    "HoldingRules_TooManyHolders": (
        "The cluster would have {holders} holders. The limit is {limit}."
    ),
    "HoldingRules_LockExtended": lambda error: (
        "Shares are already issued, so their lock-up cannot be extended to"
        f" {utc(error['day'] * DAY_SECONDS)}."
    ),
    "HoldingRules_LimitsCross": (
        "The minimum of {minimum:share_count} is above the maximum of {maximum:shares}."
    ),
    "HoldingRules_CountryOutOfRange": _BAD_COUNTRY,
    "HoldingRules_NothingScheduled": "No change of this share’s limits is scheduled.",
    "HoldingRules_TooEarly": "The scheduled limits cannot be applied until {fromAt}.",
    "ClusterShare_NotTheWaterfall": "Only the Waterfall contract may do this, not {account}.",
    "ClusterShare_NotEnforcement": "Only the Enforcement contract may do this, not {account}.",
    "ClusterShare_NotTheDesk": "Only the HolderDesk contract may do this, not {account}.",
    "ClusterShare_NotInFunding": (
        "Shares of cluster {clusterId} can be issued only while it is funding, before it goes live."
    ),
    "ClusterShare_NotRetired": "Cluster {clusterId} is not retired.",
    "ClusterShare_BooksClosed": (
        "Cluster {clusterId} is retired and its books are closed, so its shares can no longer be"
        " transferred."
    ),
    "ClusterShare_OverAuthorised": (
        "{amount:share_count} cannot be issued: the authorised total leaves room for only"
        " {limit:shares}."
    ),
    "ClusterShare_SupplyTooSmall": (
        "Only {supply:share_count} would exist. The minimum is {minimum:shares}."
    ),
    "ClusterShare_InsufficientAvailable": (
        "This needs {amount:share_count}, and {account} has {available:shares} that are neither"
        " pledged nor frozen."
    ),
    "ClusterShare_FundingShort": "Only {received:usd} of {amountUsd6} reached the share contract.",
    "ClusterShare_ZeroFunding": "The amount for the holders must be above zero.",
    "ClusterShare_DaysOutOfRange": "Income can stream for 1 to {limit} days, not {dayCount}.",
    "ClusterShare_FundingOverLimit": (
        "The share contract can take only {limit:usd} more, not {amountUsd6}."
    ),
    "ClusterShare_UnsupportedStablecoin": (
        "The stablecoin {stablecoin} has {decimals} decimals, and a share needs {required}."
    ),
    "ClusterShare_NothingToClaim": _NOTHING_TO_CLAIM,
    "ClusterShare_IncomeFrozen": (
        "A legal order has frozen or replaced {owner}, so it gets no income. The income stays"
        " yours. If that address is your payee, name another one."
    ),
    "ClusterShare_InvalidPayee": (
        "The share’s own contract cannot be paid, and an owner cannot assign income to itself."
        " Choose another address."
    ),
    "ClusterShare_LengthMismatch": "The list has {accounts} wallets, but {amounts} amounts.",
    "ClusterShare_NotAnEncumbrancer": (
        "Shares cannot be pledged to {taker}: the platform’s admin has not approved it to take"
        " pledges."
    ),
    "ClusterShare_TooManyTakers": (
        "{owner} has pledged shares to {limit} different accounts, the maximum."
    ),
    "ClusterShare_ZeroEncumbrance": "The number of pledged shares must be above zero.",
    "ClusterShare_ExpiryInPast": (
        "The pledge’s end, {expiresAt}, must be in the future. It is now {now_:time}."
    ),
    "ClusterShare_EncumbranceExpired": "The pledge of {owner} to {taker} ended on {expiresAt}.",
    "ClusterShare_EncumbranceStands": lambda error: (
        f"The pledge of {error['owner']} to {error['taker']} "
        + (
            "has no expiry. Only the account that holds the pledge can release it."
            if error["expiresAt"] == NEVER
            else f"lasts until {utc(error['expiresAt'])}."
        )
    ),
    "ClusterShare_AssignmentOverEncumbrance": (
        "The income of {units:share_count} cannot be assigned. The number must be above zero, and"
        " at most the {limit:shares} unassigned shares that are pledged to {taker}."
    ),
    "ClusterShare_AssignedToAnother": (
        "Income of the shares pledged to {taker} already goes to {payee}. A pledge can have only"
        " one payee."
    ),
    "ClusterShare_NotFrozen": _NOT_FROZEN,
    "ClusterShare_CannotRecover": (
        "{replacement} cannot replace {lost}. They must be two different wallets that were never"
        " recovered, and the replacement must have no pledges."
    ),
    "Enforcement_NoShare": _NO_SHARE,
    "Enforcement_ZeroReference": "The reference to the legal document must not be empty.",
    "Enforcement_NotMore": lambda error: (
        f"A freeze of {describe_frozen(error['amount'])} adds nothing to the present freeze of"
        f" {describe_frozen(error['frozen'])}. Give the total to freeze, not the increase."
    ),
    "Enforcement_NotLess": lambda error: (
        f"A freeze of {describe_frozen(error['frozen'])} cannot be lowered to"
        f" {describe_frozen(error['amount'])}."
    ),
    "Enforcement_FreezeTooSoon": (
        "The last freeze ended without confirmation. The next can begin on {notBefore:time}, unless"
        " the trustee waives the wait with `rackstream share freeze waive`."
    ),
    "Enforcement_FreezeOver": (
        "The freeze expired on {expiresAt}. It can be confirmed, lifted or ended, but not raised."
    ),
    "Enforcement_ConfirmationOutOfRange": _unconfirmable,
    "Enforcement_ConfirmedFreeze": lambda error: (
        f"The trustee has confirmed a freeze of {describe_frozen(error['confirmed'])}. Only the"
        " trustee can go below that."
    ),
    "Enforcement_FreezeStands": _freeze_stands,
    "Enforcement_NoCooldown": "There is no wait to waive: {account} can be frozen now.",
    "Enforcement_NotBlocked": "{account} is not blocked, so only the transfer agent can freeze it.",
    "Enforcement_HeldBefore": (
        "{account} was already frozen as a blocked wallet in cluster {clusterId}, or was recovered."
    ),
    "Enforcement_AmountOutOfRange": (
        "A legal order cannot move {amount:share_count}. The number must be above zero and at most"
        " {limit:shares}. An order takes only shares that the wallet held at its proposal."
    ),
    "Enforcement_InvalidParties": (
        "A legal order cannot move shares from {owner} to {to}. They must be two different"
        " wallets, and a loan wallet cannot be recovered."
    ),
    "Enforcement_NotTheReplacement": (
        "Only the new wallet, {replacement}, can execute this recovery. Sign with that account."
    ),
    "Enforcement_AnotherInvestor": (
        "Both wallets must be admitted for the same investor. The lost one has the investor id"
        " {lostInvestor}, and the replacement {replacementInvestor}."
    ),
    "Enforcement_UnknownOrder": ("There is no order {orderId}.", _ORDERS),
    "Enforcement_OrderClosed": ("Order {orderId} was already executed or cancelled.", _VIEW_ORDER),
    "Enforcement_NotConfirmed": (
        "No trustee in office has confirmed order {orderId}.",
        _VIEW_ORDER,
    ),
    "Enforcement_AgentDismissed": (
        "Order {orderId} waits, because {agent} is no longer the transfer agent. The new agent can"
        " adopt it.",
        "rackstream legal-order adopt {orderId}",
    ),
    "Enforcement_AlreadyConfirmed": ("Order {orderId} is already confirmed.", _VIEW_ORDER),
    "Enforcement_TooEarly": "The order cannot be executed until {executableAt}.",
    "Enforcement_TooLate": "The order expired on {expiresAt}. It must be proposed again.",
    "Enforcement_NotFrozen": _NOT_FROZEN,
    "Enforcement_NotAnOffice": (
        "{account} is neither the transfer agent nor the trustee of cluster {clusterId}."
    ),
    "HolderDesk_NoShare": _NO_SHARE,
    "HolderDesk_Expired": "The signed request expired on {deadline:time}.",
    "HolderDesk_NonceUsed": "This signed request of {owner} was already used or cancelled.",
    "HolderDesk_BadSignature": "The request does not have a valid signature of {owner}.",
    "HolderDesk_TooManyClusters": "One claim can cover at most {limit} clusters, not {count}.",
    "HolderDesk_OwnerRecovered": (
        "All that {owner} had in cluster {clusterId} was moved to its replacement, {successor}."
    ),
    "HolderDesk_InvalidRecipient": "Money sent to {recipient} would be lost.",
    "HolderDesk_NothingToClaim": _NOTHING_TO_CLAIM,
    "HolderDesk_TooLittleGas": (
        "The transaction had too little gas. Claim again with the gas limit that your wallet"
        " suggests."
    ),
}
