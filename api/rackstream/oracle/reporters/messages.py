"""Builds the messages about reporters and disputes, and explains their contracts' errors."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from rackstream.chain.explain import Reverts
from rackstream.domain.formatting import counted, one_line, price, utc
from rackstream.domain.types import Address
from rackstream.oracle.reporters.bonds import MINIMUM_BOND_USD6
from rackstream.oracle.reporters.fees import FeeStatement
from rackstream.oracle.reporters.figures import describe_figures
from rackstream.oracle.reporters.reader import (
    Case,
    Dispute,
    DisputeState,
    OpenDispute,
    Operator,
    ReporterSet,
)

_STATES: Final = {
    DisputeState.OPEN: "challenged by",
    DisputeState.REFUTED: "proved wrong by",
    DisputeState.SETTLED: "settled; disputed by",
}


def describe_operator(operator: Operator) -> str:
    if operator.key is None:
        return f"{operator.address} is not registered"
    parts = [
        f"{operator.address}: reporter key {operator.key}",
        f"bond {price(operator.bond_usd6)}",
        "in the active set" if operator.is_member else "not in the active set",
    ]
    if operator.next_key_at:
        parts.append(
            f"new key {operator.next_key}, can be activated from {utc(operator.next_key_at)}"
        )
    if operator.exit_at:
        parts.append(f"leaving, bond can be withdrawn from {utc(operator.exit_at)}")
    return "; ".join(parts)


def describe_short_bonds(bonds_usd6: Mapping[Address, int]) -> str:
    """Name the operators whose bond keeps a new set from starting. Empty if there are none."""
    return " ".join(
        f"{operator} must first add {price(MINIMUM_BOND_USD6 - usd6)} to its bond."
        for operator, usd6 in bonds_usd6.items()
        if usd6 < MINIMUM_BOND_USD6
    )


def describe_set(reporters: ReporterSet) -> Iterator[str]:
    """Describe the active and the scheduled reporter set, with a line for each operator."""
    if reporters.members:
        yield (
            f"active set {reporters.set_id}: {counted(len(reporters.members), 'reporter')},"
            f" a report needs {counted(reporters.quorum, 'signature')}"
        )
    else:
        yield "no reporter set is active"
    yield from (f"  {describe_operator(operator)}" for operator in reporters.members)
    if reporters.scheduled_at:
        yield (
            f"scheduled set, can be activated from {utc(reporters.scheduled_at)}"
            " (`rackstream reporter set activate`):"
        )
    yield from (f"  {describe_operator(operator)}" for operator in reporters.scheduled)
    yield f"dispute window: {reporters.dispute_window_seconds:,} s"


def next_step(
    reporters: ReporterSet, registered: Sequence[Address], advised_window_seconds: int
) -> str | None:
    """Describe what is still needed to set up reporting and disputes; None if nothing is."""
    if reporters.members:
        if reporters.dispute_window_seconds:
            return None
        return (
            "Metrics are final at once and cannot be disputed: the oracle admin sets a window with"
            f" `rackstream dispute set-window {advised_window_seconds}`."
        )
    if reporters.scheduled:
        return (
            f"A set of {counted(len(reporters.scheduled), 'reporter')} is scheduled and not active"
            " yet: anybody can run `rackstream reporter set activate`."
        )
    if registered:
        return (
            "Reporters are registered, but not in a set: the oracle admin runs"
            f" `rackstream reporter set schedule {' '.join(registered)}`."
        )
    return "There are no reporters: operators register with `rackstream reporter register`."


def describe_case(case: Case) -> Iterator[str]:
    subject = f"cluster {case.cluster_id}, epoch {case.epoch}"
    dispute = case.dispute
    if dispute is None:
        state = "no metrics are pending: not posted yet, or already final"
        if case.pending and case.final_at:
            state = f"pending until {utc(case.final_at)}: {describe_figures(case.pending)}"
        yield f"{subject}: not disputed; {state}"
        return
    bond = f", with a bond of {price(dispute.bond_usd6)}" if dispute.bond_usd6 else ""
    yield f"{subject}: {_STATES[dispute.state]} {dispute.challenger}{bond}"
    if statement := case.statement:
        # Keep it on one line, so that untrusted text cannot imitate the lines below.
        yield f"  statement of {statement.challenger}: {one_line(' '.join(statement.text.split()))}"
    yield f"  posted:  {describe_figures(dispute.posted)}"
    if settlement := case.settlement:
        yield f"  counted: {describe_figures(settlement.counted)}"
        by = "by the arbiter" if settlement.is_by_arbiter else "after the arbiter's deadline"
        fault = "at fault" if dispute.is_blamed else "not at fault"
        yield f"  settled {by}; the reporters that signed are {fault}"
    elif dispute.is_overdue:
        yield (
            f"  the arbiter's deadline passed at {utc(dispute.deadline_at)}: anybody can settle the"
            f" dispute (`rackstream dispute expire {case.cluster_id} --epoch {case.epoch}`);"
            f" {without_ruling(dispute)}"
        )
    else:
        yield f"  the arbiter can rule until {utc(dispute.deadline_at)}"
    for penalty in case.penalties:
        yield f"  penalty: {penalty.signer} paid {price(penalty.amount_usd6)}"


def describe_rewards(case: Case) -> Iterator[str]:
    """Name the commands that bring a challenger its money."""
    if case.dispute is None:
        return
    if case.dispute.is_blamed and not case.penalties:
        yield (
            "The challenger gets half of the reporters' penalties:"
            f" `rackstream dispute penalise {case.cluster_id} --epoch {case.epoch}`"
        )
    if case.owed_usd6:
        yield (
            f"The challenger is owed {price(case.owed_usd6)}:"
            f" `rackstream dispute pay-rewards {case.dispute.challenger}`"
        )


def describe_open(dispute: OpenDispute) -> str:
    state = DisputeState.REFUTED if dispute.is_refuted else DisputeState.OPEN
    return (
        f"cluster {dispute.cluster_id}, epoch {dispute.epoch}: {_STATES[state]}"
        f" {dispute.challenger}; the arbiter's deadline is {utc(dispute.deadline_at)}"
    )


def describe_fees(statement: FeeStatement) -> Iterator[str]:
    yield (
        f"{statement.month} (UTC) at block {statement.block}:"
        f" {counted(statement.final_hours, 'final hour')}, at {price(statement.rate_usd6)} each"
    )
    for fee in statement.fees:
        yield f"  {fee.operator}  {fee.hours:3} h  {price(fee.amount_usd6):>12}"
    yield f"Total: {price(statement.total_usd6)}"
    if statement.blamed_hours:
        yield f"Not paid, because a dispute blamed the reporters: {statement.blamed_hours} h."
    if statement.pending_hours:
        yield f"Not final yet: {statement.pending_hours} h."
    if not statement.is_month_over:
        yield "The month is not over."


def without_ruling(dispute: Dispute) -> str:
    """Describe which metrics count if the arbiter does not rule in time."""
    if dispute.state is DisputeState.REFUTED:
        return "the epoch then counts as one without samples"
    return "the posted metrics then count"


def _not_exited(error: Mapping[str, Any]) -> str:
    if error["exitAt"]:
        return f"{error['operator']} can withdraw its bond from {utc(error['exitAt'])}."
    return f"{error['operator']} must first request its bond back."


_LIST: Final = "rackstream reporter list"
_CASE: Final = "rackstream dispute view {clusterId} --epoch {epoch}"
_FIGURES: Final = "The metrics of cluster {clusterId} in epoch {epoch}"
_STABLECOIN: Final = "The stablecoin {stablecoin} has {decimals} decimals, and needs {supported}."
_ZERO: Final = "The zero address is not allowed."
_SHORT: Final = "Only {receivedUsd6} of the bond of {amountUsd6} arrived."
_NO_FIGURES: Final = "The index {index} is too large: the report has {count} sets of metrics."
_NOTHING_OWED: Final = "Nothing is owed to {account}."
_COUNT: Final = "A set has {minimum} to {maximum} reporters, not {count}."

REVERTS: Final[Reverts] = {
    "ReporterRegistry_UnsupportedStablecoin": _STABLECOIN,
    "ReporterRegistry_ZeroAddress": _ZERO,
    "ReporterRegistry_AlreadyRegistered": "{operator} is already registered with the key {signer}.",
    "ReporterRegistry_NotRegistered": (
        "{operator} is not registered as the operator of a reporter.",
        "rackstream reporter register",
    ),
    "ReporterRegistry_SignerTaken": (
        "The key {signer} is or was used by {operator}. Choose a new key."
    ),
    "ReporterRegistry_NotPossessed": (
        "The key {signer} did not sign this proof of possession for this operator and chain."
    ),
    "ReporterRegistry_BondTooSmall": (
        "The bond of {operator} is {bondUsd6}, and the minimum is {minimumUsd6}."
    ),
    "ReporterRegistry_BondTooLarge": "A bond of {bondUsd6} is above the limit of {limitUsd6}.",
    "ReporterRegistry_Short": _SHORT,
    "ReporterRegistry_OperatorCount": _COUNT,
    "ReporterRegistry_Duplicate": "{operator} is in the set of reporters twice.",
    "ReporterRegistry_Exiting": "{operator} is leaving, and can withdraw its bond from {exitAt}.",
    "ReporterRegistry_SetPending": (
        "Another set of reporters is scheduled for {dueAt}. Activate or cancel it first.",
        _LIST,
    ),
    "ReporterRegistry_NoSetPending": "No set of reporters is scheduled.",
    "ReporterRegistry_NothingDue": (
        "No scheduled change of reporters or their keys is due yet.",
        _LIST,
    ),
    "ReporterRegistry_InSet": (
        "{operator} is in the active or the scheduled set of reporters. The oracle admin must"
        " first replace it.",
        _LIST,
    ),
    "ReporterRegistry_NotExited": _not_exited,
    "ReporterRegistry_NoSuchFigures": _NO_FIGURES,
    "ReporterRegistry_DifferentRounds": "The two reports are not of the same epoch and round.",
    "ReporterRegistry_DifferentClusters": "The metrics are of two clusters, {first} and {second}.",
    "ReporterRegistry_SameReport": "The two reports are the same.",
    "ReporterRegistry_DifferentSigners": (
        "One key must have signed both reports. Their signers are {first} and {second}."
    ),
    "ReporterRegistry_UnknownSigner": "{signer} was never the key of a reporter.",
    "ReporterRegistry_NoBond": "{operator} has no bond left to lose.",
    "ReporterRegistry_NothingOwed": _NOTHING_OWED,
    "Disputes_UnsupportedStablecoin": _STABLECOIN,
    "Disputes_ZeroAddress": _ZERO,
    "Disputes_StatementLength": (
        "A statement must have {minimum} to {maximum:,} bytes, not {length:,}."
    ),
    "Disputes_Disputed": (f"{_FIGURES} were already disputed.", _CASE),
    "Disputes_NotOpen": (f"{_FIGURES} have no open dispute.", _CASE),
    "Disputes_OtherReport": "The dispute is about the report {disputed}, not {root}.",
    "Disputes_NotBound": (
        "The Merkle proof does not show that these metrics are in the report {root}."
    ),
    "Disputes_SameFigures": (
        "The report commits to exactly the posted metrics, so this proof refutes nothing. If they"
        " differ from the samples, `rackstream audit` prints the command that disputes them."
    ),
    "Disputes_WithinHardware": (
        "The posted {energyWh:,} Wh are within the {limitWh:,} Wh that the hardware can draw, so"
        " this proof refutes nothing."
    ),
    "Disputes_NotRegistered": "The GPU {gpuId} is not registered for this cluster.",
    "Disputes_NotASample": "The report has no such sample of GPU {gpuId} at {atMs} ms.",
    "Disputes_SamplesMisfit": (
        "The samples at {firstMs} and {secondMs} ms must be of this GPU, in order, while it was in"
        " service, and between {startMs} and {endMs} ms."
    ),
    "Disputes_EnergyAgrees": (
        "The samples show {shownWh:,} Wh, which does not refute the posted {energyWh:,} Wh."
    ),
    "Disputes_DeadlineOver": "The arbiter’s deadline passed at {deadlineAt}.",
    "Disputes_DeadlineNotOver": "The arbiter can still rule until {deadlineAt}.",
    "Disputes_Refuted": "These metrics were proved wrong on chain, so they cannot be upheld.",
    "Disputes_BeyondHardware": "{field} is {value:,}, and the hardware’s limit is {limit:,}.",
    "Disputes_NothingToBlame": "Reporters cannot be blamed for metrics that are upheld.",
    "Disputes_NotBlamed": (f"{_FIGURES} have no signers that were found at fault.", _CASE),
    "Disputes_NoSuchFigures": _NO_FIGURES,
    "Disputes_OtherFigures": "This report does not have the disputed metrics at index {index}.",
    "Disputes_BadSignature": "The report’s signature is not valid.",
    "Disputes_PenalisedBefore": "{signer} has already paid the penalty for these metrics.",
    "Disputes_Short": _SHORT,
    "Disputes_NothingOwed": _NOTHING_OWED,
    "MetricsOracle_WrongReporterSet": (
        "The report was signed by reporter set {reporterSetId}, but the active set is {current}."
    ),
    "MetricsOracle_NoQuorum": "The report needs {quorum} signatures, but has only {signatures}.",
    "MetricsOracle_NotAReporter": "Signature {index} is by {signer}, which is not a reporter.",
    "MetricsOracle_DuplicateSigner": "{signer} signed the report twice.",
    "MetricsOracle_SignaturesMalformed": (
        "The signatures total {length:,} bytes, but each must have 65."
    ),
    "MetricsOracle_EpochNotOver": "The reported hour (epoch {epoch}) does not end until {endsAt}.",
    "MetricsOracle_Replayed": "The report {root} was already posted.",
    "MetricsOracle_NoFigures": "The report has no metrics.",
    "MetricsOracle_ZeroRoot": "The report has no Merkle root.",
    "MetricsOracle_ZeroEpoch": "No cluster is measured in epoch 0.",
    "MetricsOracle_Incoherent": "The metrics at index {index} contradict themselves.",
    "MetricsOracle_NotAscending": "Cluster {clusterId} is repeated or out of order in the report.",
    "MetricsOracle_ReporterCount": _COUNT,
    "MetricsOracle_BadReporter": "The key {reporter} is zero, or is in the set twice.",
    "MetricsOracle_NotPosted": (f"{_FIGURES} are not posted yet, or already final.", _CASE),
    "MetricsOracle_WindowOver": f"{_FIGURES} could be disputed only until {{finalAt}}.",
    "MetricsOracle_Held": (f"{_FIGURES} are already disputed.", _CASE),
    "MetricsOracle_NotHeld": f"{_FIGURES} are not disputed.",
    "MetricsOracle_OtherReport": f"{_FIGURES} were not posted with the report {{root}}.",
    "MetricsOracle_NoReadingBefore": (
        "Cluster {clusterId} has no stored reading before epoch {specEpoch}."
    ),
    "MetricsOracle_WindowOutOfRange": (
        "A dispute window of {secondsAsked:duration} is above the limit of {limit:duration}."
    ),
}
