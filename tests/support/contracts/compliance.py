"""Holding rules in tests: limits, rejections, and shares reduced to their balances."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Any

import ape
from ape import chain
from ape.api import AccountAPI, ReceiptAPI
from ape.contracts import ContractInstance
from ape.utils import ZERO_ADDRESS
from eth_utils.address import to_checksum_address

from tests.support.contracts.scenario import travel_to

DAY_SECONDS = 86_400
NOTICE_SECONDS = 7 * DAY_SECONDS

Limits = dict[str, Any]


class Refusal(IntEnum):
    """IHoldingRules.Refusal."""

    NONE = 0
    SENDER_BLOCKED = 1
    SENDER_LOCKED = 2
    RECEIVER_NOT_ATTESTED = 3
    RECEIVER_BLOCKED = 4
    COUNTRY_EXCLUDED = 5
    SENDER_BELOW_MINIMUM = 6
    RECEIVER_BELOW_MINIMUM = 7
    RECEIVER_ABOVE_MAXIMUM = 8
    TOO_MANY_HOLDERS = 9


def limits(**changes: Any) -> Limits:
    """IHoldingRules.HoldingLimits with only the given limits."""
    none: Limits = {
        "minHolding": 0,
        "maxHolding": 0,
        "maxHolders": 0,
        "lockedUntilDay": [0, 0, 0],
        "excludesCountries": False,
    }
    unknown = changes.keys() - none.keys()
    if unknown:
        raise KeyError(f"HoldingLimits has no {sorted(unknown)}")
    return none | changes


def as_limits(answer: Any) -> Limits:
    """HoldingLimits in the form that views and events return."""
    found = dict(zip(limits(), tuple(answer), strict=True))
    return found | {"lockedUntilDay": list(found["lockedUntilDay"])}


def wallet_number(number: int) -> str:
    """The address of a wallet without a known key."""
    return str(to_checksum_address(f"0x{number:040x}"))


SECOND_WALLET = wallet_number(0xA2)
OTHER_SECOND_WALLET = wallet_number(0xB2)
NEWCOMER = wallet_number(0xC1)
THIRD_PARTY = wallet_number(0xD1)
NO_ONE = wallet_number(0xDEAD)

NETHERLANDS, USA = 528, 840


def today() -> int:
    """The day of the next block if it were mined now: Unix time / 86,400."""
    return int(chain.pending_timestamp) // DAY_SECONDS


@dataclass(frozen=True)
class LimitedShare:
    """A TestLimitedShare with its rules and its issuer."""

    token: ContractInstance
    rules: ContractInstance
    cluster_id: int
    issuer: AccountAPI

    def logged_holder_counts(self, receipt: ReceiptAPI) -> list[int]:
        """The numbers of holders in a transaction's events."""
        events = receipt.decode_logs(self.rules.HoldersChanged)
        assert all(event.share == self.token.address for event in events)
        return [event.holders for event in events]

    def set_limits(self, **changes: Any) -> None:
        """Set limits and wait for their notice period if necessary."""
        receipt = self.rules.scheduleLimits(self.token, limits(**changes), sender=self.issuer)
        self._put_in_force(self.rules.scheduledLimits(self.token).fromAt, receipt)

    def exclude(self, *countries: int) -> None:
        """Exclude countries and wait for the notice period if necessary."""
        receipt = self.rules.scheduleCountries(
            self.token, list(countries), True, sender=self.issuer
        )
        self._put_in_force(self.rules.scheduledCountries(self.token).fromAt, receipt)

    def _put_in_force(self, from_at: int, receipt: ReceiptAPI) -> None:
        if from_at > receipt.timestamp:
            travel_to(from_at)
            self.rules.applyRules(self.token, sender=self.issuer)

    def issue(self, to: AccountAPI | str, amount: int) -> ReceiptAPI:
        return self.move(ZERO_ADDRESS, to, amount)

    def burn(self, of: AccountAPI | str, amount: int) -> ReceiptAPI:
        return self.move(of, ZERO_ADDRESS, amount)

    def move(
        self, sender: AccountAPI | str, to: AccountAPI | str, amount: int, forced: bool = False
    ) -> ReceiptAPI:
        """Transfer shares; checks that it succeeds and that no rejection was predicted."""
        if not forced:
            assert self.refusal(sender, to, amount) == (Refusal.NONE, 0)
        receipt: ReceiptAPI = self.token.move(sender, to, amount, forced, sender=self.issuer)
        return receipt

    def refusal(
        self, sender: AccountAPI | str, to: AccountAPI | str, amount: int
    ) -> tuple[Refusal, int]:
        """The predicted reason for a rejection, and the value that violates the rule."""
        refusal, limit = self.token.refusalOf(sender, to, amount)
        return Refusal(refusal), int(limit)

    def assert_refused(
        self,
        sender: AccountAPI | str,
        to: AccountAPI | str,
        amount: int,
        predicted: tuple[Refusal, int],
        error: Any,
        **values: Any,
    ) -> None:
        """Check that a transfer reverts with `error` and `values`, and that `predicted` was
        predicted.
        """
        assert self.refusal(sender, to, amount) == predicted
        self.assert_reverts(sender, to, amount, error, forced=False, **values)

    def assert_reverts(
        self,
        sender: AccountAPI | str,
        to: AccountAPI | str,
        amount: int,
        error: Any,
        forced: bool = True,
        **values: Any,
    ) -> None:
        """Check that a transfer by order reverts; those are not predicted."""
        with ape.reverts(error, **values):
            self.token.move(sender, to, amount, forced, sender=self.issuer)

    def holders(self) -> int:
        return int(self.rules.holdersOf(self.token))
