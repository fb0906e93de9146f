"""Defines notices: the warnings and deadlines that investors see about a cluster or wallet."""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass
from enum import IntEnum, StrEnum
from typing import Final, NamedTuple

from rackstream.domain.formatting import LAST_DATE
from rackstream.domain.terms import OrderTerm, TermKind, grave_risk, note
from rackstream.domain.types import DAY_SECONDS, ClusterId
from rackstream.kit.cli.parts import Fact
from rackstream.own.clusters import shared_gpus

NEWS_SECONDS: Final = 30 * DAY_SECONDS
"""How long a notice stays after a payment from the reserve, or after an offering's refund."""

OUTCOME_SECONDS: Final = 7 * DAY_SECONDS
"""How long an outcome is news. After that, a new `watch` does not announce it."""

LASTING_DAYS: Final = 7
"""After how many days without work or payment a notice offers the holders' remedy."""


class Severity(IntEnum):
    """How urgent a notice is. ALERT means that money is being lost or taken. WARNING means that a
    loss may follow, or that the reader must act."""

    INFO = 0
    WARNING = 1
    ALERT = 2


INFO, WARNING, ALERT = Severity


class Kind(StrEnum):
    """The type of a notice. Its value is the notice's title, and its label in lists."""

    LATE_LOAN = "Late loan"
    WAITING_LOAN = "Loan awaits income"
    DEFAULT = "In default"
    AUCTION = "Being auctioned"
    FAILED_AUCTION = "Auction failed"
    SOLD = "Sold"
    RETIRED = "Retired"
    FAILED_OFFERING = "Offering failed"
    SHORT_DELIVERY = "Delivered in part"
    UNDERSUBSCRIBED = "Too few subscriptions"
    STALE = "Stale figures"
    OUTAGE = "GPUs are down"
    CURTAILMENT = "Curtailment announced"
    IDLE = "GPUs nearly idle"
    NO_OPERATOR = "Operator dismissed"
    DISPUTED = "Disputed figures"
    SUSPENDED = "Suspended"
    UNPAID_HOURS = "Unpaid GPU time"
    UNCHECKED_INCOME = "Income not checked"
    COST_RISE = "Costs will rise"
    DELEGATION = "Deadline for delegations"
    VOTE = "Proposal"
    OBJECTION = "Objection needed"
    REQUEST = "Holders’ approval needed"
    WON_VOTE = "Won vote can lapse"
    HAND_OVER = "New operator"
    RUNNING_NOTICE = "Change announced"
    NEW_LOAN = "New loan"
    RESERVE_DRAW = "Reserve spent"
    VEHICLE_REPLACED = "Vehicle replaced"
    NEW_ISSUER = "New issuer"
    CALLED_LOAN = "Your loan is called"
    UNCOVERED_LOAN = "Your loan is not covered"
    STALLED_AUCTION = "Nobody lowers the collateral’s price"
    SOLD_COLLATERAL = "Your collateral was sold"
    UNRELEASED = "Shares wait in your loan wallet"
    OPEN_OFFER = "Your offer is still open"
    LAPSED_OFFER = "Your offer has lapsed"
    FILLED_OFFER = "Your offer was taken"
    DRAWN_LOAN = "Your loan offer was taken"
    CHEAPER_COLLATERAL = "Shares are for sale at your price or less"
    ACCRUED_INCOME = "Accrued income affects your offer"
    LEADING_BID = "Your bid leads"
    LAPSED_BID = "Your bid has lapsed"
    OUTBID = "You are outbid"
    FREEZE = "Shares frozen"
    FORCED_TRANSFER = "Forced transfer"
    BOTH_OFFICES = "One key holds two offices"
    INCOMING_TRANSFER = "Shares by legal order"
    RECOVERY = "Wallet recovery"
    ADMISSION = "Admission ends"
    WITHDRAWAL = "You can still withdraw"
    MONEY_WAITING = "Money waiting"
    LATE_INSTALMENTS = "Instalments are late"
    NOT_CHECKED = "Not checked"
    ADDED_WALLET = "Wallet added"
    LEASE_AT_RISK = "Your lease can be taken"
    UNASSIGNED_LEASE = "Your lease lacks GPUs"
    CURTAILED_LEASE = "Your GPUs may be switched off"
    LEASE_ENDING = "Your lease ends"
    KEYLESS_RENEWAL = "Your extension has no SSH key"
    NO_TRANSFER_AGENT = "Transfer agent dismissed"
    UNBONDED = "Reporter without a bond"
    SHORT_BOND = "A reporter’s bond is too small"
    DISPUTED_REPORT = "Your report is disputed"
    PENALTY = "Your reporter was penalised"
    DISMISSED = "You are no longer the operator"
    SHARED_PAY = "Operators share their pay"
    SHARED_GPUS = shared_gpus.HEADING
    SINGLE_ADMIN = "One key controls the platform"
    # The duties of roles
    RULING_DUE = "Rule on a dispute"
    REPORTERS_DUE = "Choose the reporters"
    BOND_DUE = "Top up your bond"
    TRUSTEE_DUE = "Appoint a trustee"
    TERMS_DUE = "Finalize the offering"
    OPENING_DUE = "Open the offering"
    ALLOTMENT_DUE = "Issue the shares"
    CONSENT_DUE = "Your consent is asked"
    EXECUTION_DUE = "Execute a change"
    DELIVERY_DUE = "Delivery is due"
    POSTPONEMENT_DUE = "Last days to postpone delivery"
    LOAN_DUE = "Propose the loan"
    GPUS_DUE = "Register the GPUs"
    GO_LIVE_DUE = "Go live"
    CANCELLATION_DUE = "Cancel the offering"
    ACCEPTANCE_DUE = "Acceptance test runs"
    PAYMENT_DUE = "Payment is due to you"
    REPAIR_DUE = "A repair would be undone"
    HANDOVER_DUE = "Withdraw your pay"
    TAKEOVER_DUE = "Take over the GPUs"
    ASSIGNMENT_DUE = "Assign GPUs to a lease"
    RENEWAL_DUE = "Offer a renewal"
    REPOST_DUE = "Offer the remaining hours again"
    ORDER_DUE = "Legal order waits"
    FREEZE_DUE = "Freeze waits"
    RECOVERY_DUE = "Lost wallet to recover"
    REVOCATION_DUE = "Lost wallet is still admitted"


_NOT_PAYING: Final = (Kind.LATE_LOAN, Kind.OUTAGE, Kind.IDLE, Kind.UNPAID_HOURS)
_ENDED: Final = (Kind.SOLD, Kind.FAILED_OFFERING)


class Action(NamedTuple):
    """The reader's next step: a link's label and path, and the equivalent command. If
    `wallet_route` is set, pages show a button instead of the link. `is_proposal` says that the
    command starts a vote, which not every holder can."""

    label: str
    path: str
    command: str
    wallet_route: str = ""
    is_proposal: bool = False


def see(cluster_id: int, label: str, page: str, command: str) -> Action:
    """Build the action for a page of a cluster, and a command that takes only the cluster's id."""
    return Action(label, f"/cluster/{cluster_id}{page}", f"rackstream {command} {cluster_id}")


@dataclass(frozen=True, slots=True)
class Notice:
    """A risk, deadline or event that an investor should know about. Times are Unix seconds.

    Attributes:
        cluster_id: None if the notice concerns the wallet in all clusters.
        text: One or two sentences. They never quote untrusted text.
        since: The time at which the notice began to apply, if the chain records it.
        key: Makes `id` unique among past and present notices of this kind and cluster.
        headline: Replaces the kind's name in titles and lists.
        is_lasting: Whether the operator has failed the cluster for so long that holders should act.
        step: Names a new reason to act. `watch` sends the notice again for each new name.
        evidence: The link to the facts, if `action` leads to the holders' remedy instead.
    """

    kind: Kind
    severity: Severity
    cluster_id: ClusterId | None
    text: str
    action: Action
    _: KW_ONLY
    deadline: int | None = None
    since: int | None = None
    key: object = ""
    headline: str = ""
    is_lasting: bool = False
    step: str = ""
    evidence: Action | None = None

    @property
    def label(self) -> str:
        return self.headline or str(self.kind)

    @property
    def code(self) -> str:
        """The kind in JSON, such as `late-loan`."""
        return self.kind.name.lower().replace("_", "-")

    @property
    def is_duty(self) -> bool:
        return self.kind.name.endswith("_DUE")

    @property
    def is_at_risk(self) -> bool:
        """Whether money is at risk now. Pages show such a notice in red."""
        return self.kind in _NOT_PAYING or (self.severity is ALERT and self.kind not in _ENDED)

    @property
    def id(self) -> str:
        """An id that stays the same for as long as the notice applies."""
        return f"{self.cluster_id or 0}-{self.code}-{self.key}".removesuffix("-")

    @property
    def title(self) -> str:
        return f"Cluster {self.cluster_id}: {self.label}" if self.cluster_id else self.label

    @property
    def term(self) -> OrderTerm:
        """The notice as a line of an order's terms."""
        if self.severity:
            return grave_risk(self.text, heading=self.label, cluster_id=self.cluster_id)
        kind = TermKind.PENDING_VOTE if self.kind in (Kind.REQUEST, Kind.VOTE) else TermKind.DETAIL
        return note(self.text, heading=self.label, cluster_id=self.cluster_id, kind=kind)

    def is_news(self, now: int) -> bool:
        return self.since is not None and now < self.since + OUTCOME_SECONDS

    def fact(self, *, names_cluster: bool = True) -> Fact:
        """The notice and its next step, as commands print them."""
        step = f"{self.action.label}: `{self.action.command}`"
        return Fact.of(self.term, names_cluster=names_cluster, step=step)

    def __str__(self) -> str:
        return str(self.fact())


def by_urgency(notices: Iterable[Notice]) -> list[Notice]:
    """Sort notices by severity, the highest first, then by deadline. Trouble that holders can
    remedy comes before the deadlines of its remedy."""
    return sorted(
        notices,
        key=lambda notice: (-notice.severity, not notice.evidence, notice.deadline or LAST_DATE),
    )


def marks(notices: Iterable[Notice]) -> list[str]:
    """Return the distinct labels of all warnings and alerts, for a list of clusters."""
    return list(dict.fromkeys(notice.label for notice in notices if notice.severity))
