"""Computes each distribution of a cluster's waterfall from payments, reports and specifications.

`contracts/revenue/interfaces/IWaterfall.sol` defines the rules. This module checks the contract by
an independent computation in exact fractions. It recomputes every amount due from scratch, and
remembers only what was already assigned. Amounts are in 10⁻⁶ dollars, times are Unix seconds.

1. Add the cluster's events in their order on chain: income, reports, draws, specifications.
2. Before each distribution, `expected` returns what each party should get.
3. `apply` then records what each party actually got on chain. So one wrong distribution does not
   make all later ones look wrong.
"""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from fractions import Fraction

from rackstream.domain.errors import Incoherent
from rackstream.domain.types import BPS, EPOCH_SECONDS, GRACE_SECONDS, Address, Epoch


@dataclass(frozen=True, slots=True)
class CostTerms:
    """The terms of a cluster's specification that set its running cost and reserve. They apply from
    `from_epoch` until the next specification."""

    from_epoch: Epoch
    gpu_count: int
    gpu_max_power_watts: int
    pue_bps: int
    tariff_usd6_per_kwh: int
    contracted_rate_usd6_per_gpu_hour: int
    reserve_share_bps: int = 0
    reserve_target_usd6: int = 0

    def max_cost(self, seconds: int) -> Fraction:
        """Return the cost of running all GPUs at their maximum power for `seconds`."""
        energy_cost = self._energy_cost(self._max_energy_wh(seconds))
        return energy_cost + self._contracted_cost(self.gpu_count * seconds)

    def cost(self, epochs: int, energy_wh: int, gpu_seconds: int | None = None) -> Fraction:
        """Compute the cost of `epochs` whole epochs. `gpu_seconds` is the GPU time to pay for; the
        default is all GPUs, all the time. GPU time and energy are capped at what the terms
        allow."""
        seconds = epochs * EPOCH_SECONDS
        energy = min(Fraction(energy_wh), self._max_energy_wh(seconds))
        registered = self.gpu_count * seconds
        paid = registered if gpu_seconds is None else min(gpu_seconds, registered)
        return self._energy_cost(energy) + self._contracted_cost(paid)

    def _max_energy_wh(self, seconds: int) -> Fraction:
        return Fraction(self.gpu_count * self.gpu_max_power_watts * seconds, EPOCH_SECONDS)

    def _energy_cost(self, energy_wh: Fraction) -> Fraction:
        return Fraction(energy_wh * self.pue_bps * self.tariff_usd6_per_kwh, 1_000 * BPS)

    def _contracted_cost(self, gpu_seconds: int) -> Fraction:
        return Fraction(gpu_seconds * self.contracted_rate_usd6_per_gpu_hour, EPOCH_SECONDS)


@dataclass(frozen=True, slots=True)
class Distribution:
    """The amount that each level of the waterfall gets in one distribution.

    Attributes:
        operator_usd6: Pays the operating cost. Negative if money held for that cost is released.
        tranches_usd6: The amount for each lender. Lenders that get nothing are omitted.
        reserve_usd6: Negative if a retired cluster's reserve is released.
        shortfall_usd6: Operating cost that no income covers yet.
        final_cost_usd6: The cost of all epochs whose energy can no longer change, rounded down.
    """

    operator_usd6: int
    tranches_usd6: Mapping[Address, int]
    reserve_usd6: int
    holders_usd6: int
    shortfall_usd6: int
    final_cost_usd6: int


@dataclass(slots=True)
class WaterfallReplay:
    """Recomputes one cluster's distributions from its events, independently of the contract.

    Attributes:
        first_epoch: The cluster's first epoch.
        terms: All specifications that ever applied, ascending.
        last_epoch: The last epoch of a retired cluster.
        undistributed_usd6: Income since the last distribution.
        operator_usd6: Assigned to the operator so far.
        tranches_usd6: Assigned to each lender so far, in the order of seniority.
        reserve_usd6: Held in the reserve.
        holders_usd6: Assigned to the holders so far.
        pays_available_only: Whether the contracted rate is paid for available GPU time only.
    """

    first_epoch: Epoch
    terms: Sequence[CostTerms]
    last_epoch: Epoch | None = None
    undistributed_usd6: int = 0
    operator_usd6: int = 0
    tranches_usd6: dict[Address, int] = field(default_factory=dict)
    reserve_usd6: int = 0
    holders_usd6: int = 0
    pays_available_only: bool = False
    _reserve_terms: CostTerms | None = None
    _reserve_remainder: int = 0
    _last_final: int = 0
    _energy_wh: dict[Epoch, int] = field(default_factory=dict)
    _available: dict[Epoch, int] = field(default_factory=dict)
    _waiting: list[Epoch] = field(default_factory=list)

    # -- events -----------------------------------------------------------------------------------

    def receive(self, amount_usd6: int) -> None:
        self.undistributed_usd6 += amount_usd6

    def post(self, epoch: Epoch, at: int) -> None:
        """Record that an epoch's metrics were posted at `at` and can still be disputed."""
        if epoch > self._lapsed(at):
            self._waiting.append(epoch)

    def finalize(self, epoch: Epoch, energy_wh: int, available_gpu_seconds: int = 0) -> None:
        """Add the counted energy and available time of an epoch whose metrics are final."""
        self._last_final = epoch
        first = self.terms_at(epoch).from_epoch
        self._energy_wh[first] = self._energy_wh.get(first, 0) + energy_wh
        self._available[first] = self._available.get(first, 0) + available_gpu_seconds
        if epoch in self._waiting:
            self._waiting.remove(epoch)

    def use_reserve_terms(self, from_epoch: Epoch) -> None:
        """Switch to the reserve terms of the specification that applies in `from_epoch`."""
        self._reserve_terms = self.terms_at(from_epoch)

    def draw(self, amount_usd6: int) -> None:
        self.reserve_usd6 -= amount_usd6

    # -- distributions ----------------------------------------------------------------------------

    def expected(self, at: int, tranche_dues_usd6: Mapping[Address, int]) -> Distribution:
        """Return the amount that each level must get in a distribution at `at`. `tranche_dues_usd6`
        has the total that was due to each lender by then.
        """
        final_cost, due = self.operator_due(at)
        has_ended = self._has_ended(at)
        released = self.reserve_usd6 if has_ended else 0
        left = self.undistributed_usd6 + released + self.operator_usd6
        operator = min(left, due)
        left -= operator
        tranches: dict[Address, int] = {}
        for tranche, assigned in self.tranches_usd6.items():
            part = min(left, max(tranche_dues_usd6[tranche] - assigned, 0))
            if part:
                tranches[tranche] = part
                left -= part
        if has_ended:
            reserve = -released
        else:
            reserve, _ = self._reserve_share(left)
        return Distribution(
            operator_usd6=operator - self.operator_usd6,
            tranches_usd6=tranches,
            reserve_usd6=reserve,
            holders_usd6=left - max(reserve, 0),
            shortfall_usd6=due - operator,
            final_cost_usd6=final_cost,
        )

    def apply(self, at: int, made: Distribution) -> None:
        """Record a distribution that the contract made at `at`."""
        parts = made.operator_usd6 + sum(made.tranches_usd6.values()) + made.reserve_usd6
        if not self._has_ended(at):
            before_reserve = made.holders_usd6 + made.reserve_usd6
            _, self._reserve_remainder = self._reserve_share(before_reserve)
        self.undistributed_usd6 -= parts + made.holders_usd6
        self.operator_usd6 += made.operator_usd6
        self.reserve_usd6 += made.reserve_usd6
        self.holders_usd6 += made.holders_usd6
        for tranche, amount in made.tranches_usd6.items():
            self.tranches_usd6[tranche] = self.tranches_usd6.get(tranche, 0) + amount

    def operator_due(self, at: int) -> tuple[int, int]:
        """Return the operator's final cost, rounded down, and its total due at `at`, rounded up.

        The final cost covers the resolved epochs, whose energy can no longer change. The total also
        covers the time since then, assuming that it cost the maximum.
        """
        resolved = self._resolved(at)
        final = self._final_cost(resolved)
        if self._has_ended(at):
            return math.floor(final), math.floor(final)
        if self.last_epoch is not None:
            at = min(at, (self.last_epoch + 1) * EPOCH_SECONDS)
        total = final + self._max_cost((resolved + 1) * EPOCH_SECONDS, at)
        return math.floor(final), math.ceil(total)

    def next_reserve_epoch(self, at: int) -> Epoch:
        """Return the epoch whose reserve terms the contract would switch to at time `at`.

        Normally this is the first epoch whose energy can still change. But if the operator is paid
        for available time, a late report can still add cost to any epoch without final metrics. In
        that case, the first epoch without final metrics is returned if it is earlier.
        """
        resolved = self._resolved(at)
        if self.pays_available_only:
            return Epoch(max(min(resolved, self._last_final) + 1, self.first_epoch))
        return Epoch(resolved + 1)

    def terms_at(self, epoch: Epoch) -> CostTerms:
        """Return the specification that applies to an epoch. Raises Incoherent if none does."""
        for terms in reversed(self.terms):
            if terms.from_epoch <= epoch:
                return terms
        raise Incoherent(
            f"cannot recompute the cluster's distributions: none of its specifications covers"
            f" epoch {epoch} (hours since 1970)",
            value=epoch,
        )

    def _lapsed(self, at: int) -> Epoch:
        """Return the newest epoch whose deadline for reporting energy has passed by `at`."""
        return Epoch((at - GRACE_SECONDS) // EPOCH_SECONDS - 1)

    def _resolved(self, at: int) -> Epoch:
        """Return the last epoch whose reported energy can no longer change."""
        resolved = max(self._lapsed(at), self._last_final, self.first_epoch - 1)
        if self._waiting:
            resolved = min(resolved, self._waiting[0] - 1)
        if self.last_epoch is not None:
            resolved = min(resolved, self.last_epoch)
        return Epoch(resolved)

    def _has_ended(self, at: int) -> bool:
        """Whether the cluster can incur no further operating cost."""
        return self.last_epoch is not None and self._resolved(at) >= self.last_epoch

    def _final_cost(self, resolved: Epoch) -> Fraction:
        """Sum the cost of all epochs up to `resolved`, using the specification of each epoch."""
        cost = Fraction(0)
        until = resolved + 1
        for terms in reversed(self.terms):
            start = max(terms.from_epoch, self.first_epoch)
            if start < until:
                key = terms.from_epoch
                paid = self._available.get(key, 0) if self.pays_available_only else None
                cost += terms.cost(until - start, self._energy_wh.get(key, 0), paid)
                until = start
        return cost

    def _max_cost(self, start: int, end: int) -> Fraction:
        """Return the maximum cost of a period, using the specification in force at each second."""
        cost = Fraction(0)
        for terms in reversed(self.terms):
            since = max(terms.from_epoch * EPOCH_SECONDS, start)
            if since < end:
                cost += terms.max_cost(end - since)
                end = since
        return cost

    def _reserve_share(self, amount_usd6: int) -> tuple[int, int]:
        """Return the reserve's part of an amount, and the rounding remainder in 10⁻¹⁰ dollars."""
        terms = self._reserve_terms or self.terms_at(self.first_epoch)
        share, remainder = divmod(
            amount_usd6 * terms.reserve_share_bps + self._reserve_remainder, BPS
        )
        room = max(terms.reserve_target_usd6 - self.reserve_usd6, 0)
        return min(share, room), remainder
