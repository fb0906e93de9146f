"""Trades and leases of one cluster, in rational numbers. A lease is a list of its unsettled hours.

Each operation returns whether it is allowed, and changes nothing otherwise. Amounts are in 10⁻⁶
dollars and 10⁻⁶ shares.
"""

from collections import Counter
from dataclasses import dataclass, field
from fractions import Fraction
from math import ceil, floor

HOUR = 3_600
OVERDUE_SECONDS = 14 * 24 * HOUR


@dataclass
class OfferModel:
    maker: str
    is_sale: bool
    left: int
    minimum: int
    price: int
    expires_at: int


@dataclass
class LeaseModel:
    holder: str
    gpus: int
    price: int
    fee: Fraction
    hours: list[int]
    ended: bool = False
    outage: list[int] = field(default_factory=list)


@dataclass
class MarketModel:
    now: int
    dollars: dict[str, int]
    shares: dict[str, int]
    leases: list[LeaseModel] = field(default_factory=list)
    owed: Counter[str] = field(default_factory=Counter)
    blocked: set[str] = field(default_factory=set)
    due: int = 0
    passed: int = 0
    last_epoch: int | None = None

    @property
    def escrow(self) -> int:
        """What Leases must hold."""
        held = sum(len(lease.hours) * lease.gpus * lease.price for lease in self.leases)
        return held + self.due + self.owed.total()

    def take(self, offer: OfferModel, taker: str, shares: int) -> bool:
        seller, buyer = (offer.maker, taker) if offer.is_sale else (taker, offer.maker)
        exact = Fraction(shares, 10**6) * offer.price
        amount = ceil(exact) if offer.is_sale else floor(exact)
        is_open = self.now < offer.expires_at and self.last_epoch is None
        fits = min(offer.minimum, offer.left) <= shares <= min(offer.left, self.shares[seller])
        is_payable = 0 < amount <= self.dollars[buyer] and not {seller, buyer} & self.blocked
        if not (is_open and fits and is_payable and seller != buyer):
            return False
        offer.left -= shares
        self.shares[seller] -= shares
        self.shares[buyer] += shares
        self.dollars[buyer] -= amount
        self.dollars[seller] += amount
        return True

    def rent(self, lease: LeaseModel) -> bool:
        if not lease.hours or lease.hours[0] * HOUR <= self.now:
            return False
        self.dollars[lease.holder] -= len(lease.hours) * lease.gpus * lease.price
        self.leases.append(lease)
        return True

    def settle(self, lease: LeaseModel, hours: list[int], missing_gpu_seconds: int) -> bool:
        missing = Fraction(missing_gpu_seconds, HOUR)
        if hours != self._served(lease, self.now)[: len(hours)]:
            return False
        if missing > len(hours) * lease.gpus:
            return False
        if hours and missing > Fraction(len(hours) * lease.gpus, 2):
            lease.outage = (lease.outage if hours[0] - 1 in lease.outage else []) + hours
            if len(lease.outage) >= 72:
                lease.fee = Fraction(0)
        return self._release(lease, hours, missing)

    def settle_overdue(self, lease: LeaseModel) -> bool:
        return self._release(lease, self._served(lease, self.now - OVERDUE_SECONDS), Fraction(0))

    def end(self, lease: LeaseModel, caller: str) -> bool:
        if self.last_epoch is not None:
            hours, fee = [hour for hour in lease.hours if hour > self.last_epoch], Fraction(0)
        elif caller == lease.holder:
            hours, fee = [hour for hour in lease.hours if hour * HOUR > self.now], lease.fee
        else:
            return False
        lease.ended |= bool(hours)
        return self._release(lease, hours, len(hours) * lease.gpus * (1 - fee))

    def transfer(self, lease: LeaseModel, buyer: str) -> bool:
        if lease.ended or all((hour + 1) * HOUR <= self.now for hour in lease.hours):
            return False
        lease.holder = buyer
        return True

    def pass_rent(self) -> bool:
        amount, self.due = self.due, 0
        self.passed += amount
        return amount > 0

    def pay_refund(self, holder: str) -> bool:
        if holder in self.blocked or not self.owed[holder]:
            return False
        self.dollars[holder] += self.owed.pop(holder)
        return True

    def _served(self, lease: LeaseModel, at: int) -> list[int]:
        """The unsettled hours that were over at `at`, within the cluster's life."""
        over = (hour for hour in lease.hours if (hour + 1) * HOUR <= at)
        return [hour for hour in over if self.last_epoch is None or hour <= self.last_epoch]

    def _release(self, lease: LeaseModel, hours: list[int], refunded_gpu_hours: Fraction) -> bool:
        for hour in hours:
            lease.hours.remove(hour)
        refund = floor(refunded_gpu_hours * lease.price)
        self.due += len(hours) * lease.gpus * lease.price - refund
        (self.owed if lease.holder in self.blocked else self.dollars)[lease.holder] += refund
        return bool(hours)
