"""Defines a proposal as the voting contract knows it, and the times that its rules set."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.finance.votes.decisions import Decision
from rackstream.own.clusters.governance import Exclusion, ProposalState

EXECUTION_SECONDS: Final = 14 * DAY_SECONDS
"""The time allowed for executing an accepted proposal. Mirrors HolderGovernor.EXECUTION_SECONDS."""

NOTICE_SECONDS: Final = 14 * DAY_SECONDS
"""The time between the holders' decision to replace somebody and the change. Mirrors
Vehicle.NOTICE_SECONDS."""

CONSENT_SECONDS: Final = 120 * DAY_SECONDS
"""How long the holders' decision counts. Mirrors Vehicle.CONSENT_SECONDS."""

OPEN_STATES: Final = (ProposalState.PENDING, ProposalState.ACTIVE, ProposalState.SUCCEEDED)


@dataclass(frozen=True, slots=True)
class RelatedDelegation:
    """A delegation by a sponsor, operator or related party. These parties may not vote. `votes` is
    the delegate's total, including votes from other wallets."""

    delegator: Address
    exclusion: Exclusion
    delegate: Address
    votes: int


@dataclass(frozen=True, slots=True)
class Proposal:
    """A proposal. Votes are in 10⁻⁶ shares. `quorum` follows the share supply until `snapshot_at`.

    `description` is the proposer's untrusted text. It can be any bytes, and can misstate the calls.
    `risks` has the grave risks of all calls together, while the proposal is open. After
    `execute_by`, an accepted proposal expires, or one of its calls comes too late.
    """

    id: int
    proposer: Address
    description: bytes
    targets: Sequence[Address]
    calldatas: Sequence[bytes]
    proposed_at: int
    snapshot_at: int
    ends_at: int
    execute_by: int
    executed_at: int | None
    state: ProposalState
    votes_for: int
    votes_against: int
    abstentions: int
    quorum: int
    decisions: Sequence[Decision]
    related_delegations: Sequence[RelatedDelegation]
    risks: Sequence[str]

    @property
    def hex_id(self) -> str:
        return f"0x{self.id:064x}"

    @property
    def is_open(self) -> bool:
        return self.state in OPEN_STATES

    @property
    def is_rejected(self) -> bool:
        """Whether the holders said no, which is more than missing the quorum."""
        return self.state is ProposalState.DEFEATED and self.votes_against >= max(self.votes_for, 1)
