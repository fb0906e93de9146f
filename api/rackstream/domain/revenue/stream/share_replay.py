"""Replays a share token's events to compute each holder's balance and income exactly.

The replay computes in the same order as `contracts/share/ShareBase.sol` and `Encumbrances.sol`. Its
results therefore equal those of the contract's views `accountState` and `interestState`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from rackstream.domain.revenue.stream.earned_income import INDEX_BITS, EarnedIncome, IncomeIndex
from rackstream.domain.revenue.stream.stream_attribution import NOBODY, Earner
from rackstream.domain.types import Address

LEDGER_EVENTS: Final = frozenset(
    {
        "StreamFunded",
        "Transfer",
        "IncomeAssigned",
        "HolderRecovered",
        "IncomeClaimed",
        "AssignedIncomeClaimed",
    }
)
"""The events of a share contract that change its holders' income accounts."""


@dataclass(slots=True)
class IncomeAccount:
    """The income that one owner's shares have earned for one payee, in 2⁻⁷² × 10⁻⁶ dollars.

    Attributes:
        balance: The owner's shares. It is 0 in an account for income that the owner has assigned.
        income: The number of shares that earn for this account, and their total earnings.
        claimed_usd6: The amount already paid out, in 10⁻⁶ dollars.
        inherited: The income taken over from a lost wallet. It is negative in the lost wallet.
        successor: If the owner's wallet was lost, the wallet that replaced it.
        pledged: Maps the taker of each pledge to the pledged shares that earn for this account.
    """

    balance: int = 0
    income: EarnedIncome = field(default_factory=EarnedIncome)
    claimed_usd6: int = 0
    inherited: int = 0
    successor: Address | None = None
    pledged: dict[Address, int] = field(default_factory=dict)

    def earned(self, index: int) -> int:
        """Return the unclaimed income at the moment when the income index was `index`."""
        return self.income.until(index) - (self.claimed_usd6 << INDEX_BITS)

    def claimable_usd6(self, index: int) -> int:
        """Return the amount that a claim would pay, in whole 10⁻⁶ dollars."""
        return self.earned(index) >> INDEX_BITS

    def copy(self) -> IncomeAccount:
        # The index copies an account for nearly every event; `dataclasses.replace` is much slower.
        income = EarnedIncome(self.income.units, self.income.earned, self.income.index)
        return IncomeAccount(
            balance=self.balance,
            income=income,
            claimed_usd6=self.claimed_usd6,
            inherited=self.inherited,
            successor=self.successor,
            pledged=dict(self.pledged),
        )


@dataclass(slots=True)
class ShareReplay:
    """Rebuilds a share token's income stream and holder accounts from its events.

    An account that is missing from `accounts` starts at zero. So before you resume from stored
    state, load all accounts of every owner that the next events mention.
    """

    stream: IncomeIndex = field(default_factory=IncomeIndex)
    accounts: dict[Earner, IncomeAccount] = field(default_factory=dict)
    _changed: set[Earner] = field(default_factory=set)
    _is_stream_changed: bool = False

    def apply(self, name: str, fields: Mapping[str, Any], now: int) -> None:
        """Apply an event from LEDGER_EVENTS that was emitted at the Unix time `now`."""
        if name == "StreamFunded":
            self.stream.fund(now, fields["amountUsd6"], fields["endsAt"])
            self._is_stream_changed = True
        elif name == "Transfer":
            self._transfer(
                sender=fields["from"], receiver=fields["to"], units=fields["value"], now=now
            )
        elif name == "IncomeAssigned":
            self._assign(
                owner=fields["owner"],
                taker=fields["taker"],
                payee=fields["payee"],
                assigned=fields["assigned"],
                now=now,
            )
        elif name == "HolderRecovered":
            self._recover(fields["lost"], fields["replacement"], now)
        elif name == "IncomeClaimed":
            self._changing(fields["owner"]).claimed_usd6 += fields["amountUsd6"]
        else:
            self._changing(fields["owner"], fields["payee"]).claimed_usd6 += fields["amountUsd6"]

    def take_changes(self) -> tuple[bool, set[Earner]]:
        """Return the changes since the last call: whether the stream changed, and which accounts
        did."""
        changes = self._is_stream_changed, self._changed
        self._is_stream_changed = False
        self._changed = set()
        return changes

    def _changing(self, owner: Address, payee: Address | None = None) -> IncomeAccount:
        """Return an account, creating it if necessary, and mark it as changed."""
        key = Earner(owner, payee)
        self._changed.add(key)
        return self.accounts.setdefault(key, IncomeAccount())

    def _transfer(self, sender: Address, receiver: Address, units: int, now: int) -> None:
        # Read the index before the supply changes. That change adds a rounding remainder to the
        # index, and the remainder belongs to the holders after the change.
        index = self.stream.at(now)
        is_mint = sender == NOBODY and receiver != NOBODY
        is_burn = receiver == NOBODY and sender != NOBODY
        if is_mint or is_burn:
            supply_change = units if is_mint else -units
            self.stream.change_supply(now, supply_change)
            self._is_stream_changed = True
        for owner, change in ((sender, -units), (receiver, units)):
            if owner != NOBODY:
                account = self._changing(owner)
                account.income.change(index, change)
                account.balance += change

    def _assign(
        self, owner: Address, taker: Address, payee: Address, assigned: int, now: int
    ) -> None:
        """Assign to `payee` the income of `assigned` shares that `owner` pledged to `taker`."""
        index = self.stream.at(now)
        assignment = self._changing(owner, payee)
        change = assigned - assignment.pledged.pop(taker, 0)
        if assigned:
            assignment.pledged[taker] = assigned
        assignment.income.change(index, change)
        self._changing(owner).income.change(index, -change)

    def _recover(self, lost: Address, replacement: Address, now: int) -> None:
        """Move a lost wallet's income. Separate events move its shares and assignments."""
        index = self.stream.at(now)
        own = self._changing(lost)
        with_payee = [key for key in self.accounts if key.owner == lost and key.payee]
        for key in with_payee:
            assignment = self.accounts[key]
            if not assignment.pledged:
                # Income of assignments that have ended stays where it is.
                continue
            units = assignment.income.units
            self._changing(lost, key.payee).pledged.clear()
            assignment.income.change(index, -units)
            own.income.change(index, units)
            _move(assignment, self._changing(replacement, key.payee), index)
        _move(own, self._changing(replacement), index)
        own.successor = replacement


def _move(source: IncomeAccount, target: IncomeAccount, index: int) -> None:
    """Move all income, claimed or not, to another account."""
    income = source.income.until(index)
    source.income.move_to(target.income, index)
    source.inherited -= income
    target.inherited += income
    target.claimed_usd6 += source.claimed_usd6
    source.claimed_usd6 = 0
