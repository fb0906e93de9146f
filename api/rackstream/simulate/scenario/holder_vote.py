"""Runs a holders' vote in a scenario, day by day within one month."""

from collections.abc import Sequence
from typing import Final

from rackstream.chain.contracts import Contract
from rackstream.domain.signing.hashing import keccak256
from rackstream.simulate.scenario.offered_cluster import ANYONE, OfferedCluster
from rackstream.simulate.scenario.outcome import VoteResult
from rackstream.simulate.scenario.quiet_chain import PlannedCall, call

_DELEGATE_DAY = 1
_PROPOSE_DAY = 2
_VOTE_DAY = 6
_EXECUTE_DAY = 13
"""Days of the month. Voting begins 3 days after the proposal, and lasts 7 days."""

ACT_DAY: Final = _EXECUTE_DAY + 14
"""The day of the month from which the Vehicle can execute the approved calls."""

_AGAINST = 0
_FOR = 1

VehicleCall = tuple[Contract, str, *tuple[object, ...]]
"""A call, given as the contract, the function's name and the arguments."""


class HolderVote:
    """A vote on a proposal that the largest holder makes. The two largest holders vote yes, and the
    third votes no. The others do not vote. If `refuses` is set, the three votes are reversed."""

    def __init__(
        self,
        offered: OfferedCluster,
        month: int,
        subject: str,
        calls: Sequence[VehicleCall],
        refuses: bool = False,
    ) -> None:
        self._offered = offered
        self._refuses = refuses
        largest = sorted(offered.investors, key=lambda investor: -investor.shares)
        self._ballots = list(
            zip(
                largest,
                (_AGAINST, _AGAINST, _FOR) if refuses else (_FOR, _FOR, _AGAINST),
                strict=False,
            )
        )
        consents = [offered.consent([ANYONE], *args)[0].data for args in calls]
        self._proposal = [offered.vehicle.address] * len(calls), [0] * len(calls), consents
        self._hash = keccak256(subject.encode())
        [self._id] = offered.chain.read(
            (offered.governor, "hashProposal", (*self._proposal, self._hash))
        )
        self.expected = VoteResult(month, subject, self._shares(_FOR), self._shares(_AGAINST))

    def _shares(self, support: int) -> int:
        return sum(voter.shares for voter, choice in self._ballots if choice == support)

    def calls_on(self, day: int) -> list[PlannedCall]:
        """Return the transactions to send on a day of the month. The first day is 1."""
        share = self._offered.share
        governor = self._offered.governor
        ballots = [(voter.account.address, choice) for voter, choice in self._ballots]
        if day == _DELEGATE_DAY:
            return [call(voter, share, "delegate", voter) for voter, _ in ballots]
        if day == _PROPOSE_DAY:
            proposer, _ = ballots[0]
            return [call(proposer, governor, "propose", *self._proposal, self.expected.subject)]
        if day == _VOTE_DAY:
            return [call(voter, governor, "castVote", self._id, vote) for voter, vote in ballots]
        if day == _EXECUTE_DAY and not self._refuses:
            return [call(ANYONE.address, governor, "execute", *self._proposal, self._hash)]
        return []

    def counted(self) -> tuple[int, int]:
        """Read the yes and no votes from the governor contract, in 10⁻⁶ shares."""
        [(against, in_favour, _)] = self._offered.chain.read(
            (self._offered.governor, "proposalVotes", (self._id,))
        )
        return in_favour, against
