"""Runs a cluster's business on a local chain. One block reports, pays and distributes one day."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import cached_property
from math import floor
from typing import Final, NamedTuple

from rackstream.chain import roles
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.contracts.prepayments import read_prepaid, release_steps
from rackstream.chain.leases.book import LeaseReader
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.sending.plans import send_plan
from rackstream.chain.signer import KeySigner
from rackstream.chain.views import IncomeKind, Log
from rackstream.domain.errors import KeyRefused
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.revenue.outside_income import line_id, pack_line_id
from rackstream.domain.revenue.prepayments import Prepayment
from rackstream.domain.revenue.sale_note import SaleNote
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import EPOCH_SECONDS, ClusterId, Epoch
from rackstream.finance.loans.contract import Facility
from rackstream.kit.local_node import give_gas
from rackstream.library.shortcuts.accounts import find_minter
from rackstream.library.shortcuts.bulk_reports import HOURS_A_BLOCK
from rackstream.library.shortcuts.fast_forward import (
    Call,
    FastForward,
    MeasuredCluster,
)
from rackstream.library.shortcuts.hours import AGENT, GpuHour
from rackstream.library.shortcuts.role_play import known_signer
from rackstream.own.income.direct_payments import with_note
from rackstream.own.platform.plans import mint
from rackstream.own.platform.reader import members_of

REPORT_EVENTS: Final = ("FiguresFinal", "FiguresPosted")


class Inference(NamedTuple):
    """A model, and the tokens that one busy GPU serves per second. None means unknown."""

    model: str
    input_per_second: Fraction | None = None
    output_per_second: Fraction | None = None

    def note_down(self, busy_seconds: int) -> SaleNote:
        rates = (self.input_per_second, self.output_per_second)
        inputs, outputs = (None if rate is None else floor(rate * busy_seconds) for rate in rates)
        return SaleNote(self.model, inputs, outputs)


class PlannedDay(NamedTuple):
    """Each GPU's metrics in a day, and the revenue per busy GPU-hour. `hours` has 24 entries, or
    one for all. `revenue_usd6` is paid for the whole day, however busy the GPUs are."""

    hours: Sequence[GpuHour]
    rent_usd6: int | Fraction
    inference: Inference | None = None
    revenue_usd6: int = 0


@dataclass(kw_only=True)
class Business:
    """One cluster's planned days, from the epoch `start` on."""

    platform: Platform
    cluster: MeasuredCluster
    plan: Sequence[PlannedDay]
    start: int
    loans: Sequence[Facility]
    payer: KeySigner
    prepayments: Sequence[Prepayment]
    leases: Sequence[GpuLease]

    @classmethod
    async def open(
        cls, forward: FastForward, cluster_id: int, plan: Sequence[PlannedDay], start: int
    ) -> Business:
        """A test customer pays rent. The operator pays for inference, as it does for invoices,
        because `sales` trusts a model and its tokens only from the cluster's officers."""
        platform = forward.platform
        payers = [AGENT]
        if any(day.inference for day in plan):
            payers = [*await members_of(platform, roles.over(roles.OPERATOR, cluster_id)), AGENT]
        tranches = await platform.waterfall.tranches(cluster_id)
        return cls(
            platform=platform,
            cluster=forward.clusters[cluster_id],
            plan=plan,
            start=start,
            loans=[Facility(platform.client, tranche.address) for tranche in tranches],
            payer=next(filter(None, map(known_signer, payers))),
            prepayments=(await read_prepaid(platform, cluster_id)).open,
            leases=(await LeaseReader(platform).book()).leases_in(ClusterId(cluster_id)),
        )

    def epochs(self, day: int) -> range:
        first = self.start + day * HOURS_A_BLOCK
        return range(first, first + HOURS_A_BLOCK)

    def leased_gpus(self, epoch: int) -> int:
        return sum(lease.gpus for lease in self.leases if lease.covers(Epoch(epoch)))

    @cached_property
    def _sold_seconds(self) -> list[int]:
        """Each day's busy time, as far as it fits on the GPUs that are not leased."""
        return [
            sum(
                min(hour.busy_gpu_seconds, self._free_seconds_down(epoch, hour))
                for epoch, hour in self.cluster.metrics(self.epochs(day), planned.hours).items()
            )
            for day, planned in enumerate(self.plan)
        ]

    def _free_seconds_down(self, epoch: int, hour: ClusterFigures) -> int:
        if not (leased := self.leased_gpus(epoch)):
            return hour.available_gpu_seconds
        gpus = self.cluster.spec_at(epoch).gpu_count
        return hour.available_gpu_seconds * max(gpus - leased, 0) // gpus

    @cached_property
    def incomes_usd6(self) -> list[int]:
        """Each day's revenue. The rent of its sold time is rounded down."""
        days = zip(self.plan, self._sold_seconds, strict=True)
        return [
            seconds * planned.rent_usd6 // EPOCH_SECONDS + planned.revenue_usd6
            for planned, seconds in days
        ]

    @cached_property
    def _signer(self) -> Signer:
        return Signer(self.payer.key)

    def calls(self, day: int) -> Iterator[Call]:
        if self.incomes_usd6[day]:
            yield Call(self._payment(day), self._signer)
        yield from map(Call, release_steps(self.platform, self.cluster.id, self._releases(day)))
        yield from map(Call, distribution(self.platform, self.cluster.id, self.loans))

    def _releases(self, day: int) -> list[Prepayment]:
        """The prepayments that earn on this day. The first day also catches up on earlier ones."""
        epochs = self.epochs(day)
        since = epochs.start * EPOCH_SECONDS if day else 0
        until = epochs.stop * EPOCH_SECONDS
        return [
            held for held in self.prepayments if held.starts_at < until and held.ends_at > since
        ]

    async def released_usd6(self) -> int:
        """Read how much prepaid revenue was released since this business was opened."""
        if not self.prepayments:
            return 0
        now = (await read_prepaid(self.platform, self.cluster.id)).prepayments
        return sum(
            now[held.number - 1].released_usd6 - held.released_usd6 for held in self.prepayments
        )

    def _payment(self, day: int) -> Step:
        kind = IncomeKind.OTHER
        reference = bytes(32)
        note = None
        if inference := self.plan[day].inference:
            first = self.epochs(day).start
            # A simulated day can span two dates. It counts for the one with most of its hours.
            date = (first + HOURS_A_BLOCK // 2) // HOURS_A_BLOCK
            kind = IncomeKind.INFERENCE
            reference = pack_line_id(line_id(f"simulated from {first}"), range(date, date + 1))
            note = inference.note_down(self._sold_seconds[day])
        arguments = self.cluster.id, self.incomes_usd6[day], int(kind), reference
        return with_note(
            self.platform.waterfall.step("receiveIncome", *arguments, text="Pay."), note
        )


def distribution(platform: Platform, cluster_id: int, loans: Sequence[Facility]) -> Iterator[Step]:
    yield platform.waterfall.step("distribute", cluster_id, text="Distribute.")
    for loan in loans:
        # This books the lenders' part. Unlike `book`, it succeeds if there is none.
        yield loan.step("repay", 0, text="Book a loan.")


async def fund_payers(platform: Platform, businesses: Sequence[Business]) -> None:
    """Mint and approve the income of all planned days."""
    for address, payer in {
        business.payer.address: business.payer for business in businesses
    }.items():
        own = (business for business in businesses if business.payer.address == address)
        usd6 = sum(sum(business.incomes_usd6) for business in own)
        if not usd6:
            continue
        minter = await find_minter(platform)
        if minter is None:
            raise KeyRefused(
                "income cannot be simulated, because no test account is allowed to mint test"
                " dollars"
            )
        await give_gas(platform.client, address)
        await send_plan(platform, await mint(platform, minter.address, address, usd6), minter)
        approval = Plan.of(await platform.approval(address, platform.waterfall, usd6))
        await send_plan(platform, approval, payer)


async def pass_day(forward: FastForward, businesses: Sequence[Business], day: int) -> list[Log]:
    """Mine one day of these clusters. All others are down."""
    hours = {int(business.cluster.id): business.plan[day].hours for business in businesses}
    calls = [call for business in businesses for call in business.calls(day)]
    return await forward.pass_hours(HOURS_A_BLOCK, hours, calls)


def reported_hours(
    events: Sequence[DecodedEvent], cluster_id: int, epochs: range
) -> list[ClusterFigures]:
    words = [
        event.fields["figures"]
        for event in events
        if event.name in REPORT_EVENTS
        and event.fields["clusterId"] == cluster_id
        and event.fields["epoch"] in epochs
    ]
    # The hours of a simulated day are usually all alike.
    metrics = {word: ClusterFigures.unpack(word) for word in set(words)}
    return [metrics[word] for word in words]
