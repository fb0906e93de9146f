"""Defines the JSON models of clusters, for the REST API and for `--json`."""

from collections.abc import Iterable, Sequence

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Bps, Model, Row
from rackstream.chain.views import Block
from rackstream.domain.revenue.stream.growing_amount import GrowingAmount, Rate
from rackstream.domain.types import BPS
from rackstream.kit.service.web.cluster_models import Meters, Specification
from rackstream.own.clusters.reader.blocks import ClusterReading
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.clusters.spec_changes import Change, Spec, shown

_USD18: int = 10**12
"""The factor that converts 10⁻⁶ dollars to 10⁻¹⁸ dollars."""


class IncomeRate(Row):
    """A rate of income. It applies from the time `from` until the next rate in the list starts."""

    from_: int = Field(alias="from", description="When this rate starts to apply, in Unix seconds.")
    usd18_per_second: BigInteger = Field(
        description="Income per second, in 10⁻¹⁸ dollars, rounded down."
    )


class Streaming(Model):
    """The income that is distributed, but has not reached the holders yet."""

    per_day_usd6: BigInteger = Field(
        description="How fast it streams, in 10⁻⁶ dollars a day, at the present rate. With"
        " `instalmentsUsd6`, this is the mean of the next 24 hours."
    )
    to_come_usd6: BigInteger = Field(description="All that is still to stream, in 10⁻⁶ dollars.")
    instalments_usd6: BigInteger = Field(
        description="The part that waits in daily instalments, and is not in `rates` yet, in 10⁻⁶"
        " dollars. Only contract release 0.9.0 has instalments."
    )
    until: int | None = Field(
        description="When all of it will have streamed, in Unix seconds. Null if it is 0."
    )

    @classmethod
    def of(cls, amount: GrowingAmount) -> Streaming:
        return cls(
            per_day_usd6=amount.a_day,
            to_come_usd6=amount.to_come,
            instalments_usd6=amount.held_usd6,
            until=amount.ends_at if amount.to_come else None,
        )


class AssuranceAnswer(Model):
    """The evidence that the GPUs exist."""

    level: str = Field(
        description="How well the GPUs' existence is verified: `declared`, `promised` or"
        " `attested`, from weakest to strongest.",
        examples=["declared"],
    )
    meaning: str = Field(description="What the level of evidence means, in words.")
    is_simulated: bool = Field(
        description="Whether this chain accepts hardware attestations from simulated GPUs."
    )
    ends_at: int | None = Field(
        description="When the GPUs stop being verified and `level` drops to `declared`, in Unix"
        " seconds. Null if no such change is scheduled."
    )


class ListedCluster(Model):
    cluster_id: int
    name: str | None = Field(
        description="The name of the cluster's share token. Null until the token is registered."
    )
    symbol: str | None
    share: Account | None = Field(description="The address of the cluster's share token.")
    status: str = Field(
        description="The cluster's status: `proposed`, `funding`, `live`, `suspended` or"
        " `retired`.",
        examples=["live"],
    )
    gpu_model: str = Field(examples=["H100-SXM5-80GB"])
    region: str = Field(examples=["eu-north-1"])
    gpu_count: int
    assurance: AssuranceAnswer
    received_usd6: BigInteger = Field(
        description="Total paid by customers since the start, in 10⁻⁶ dollars."
    )
    streamed_usd6: BigInteger = Field(
        description="The income paid to holders so far, whether claimed or not, in 10⁻⁶ dollars. It"
        " excludes what is still to stream."
    )
    rates: list[IncomeRate] = Field(
        description="The schedule on which received income is released to holders, as rates per"
        " second. The last rate is 0."
    )
    streaming: Streaming | None = Field(description="Null until the cluster has a share token.")
    availability_bps: Bps | None = Field(
        description="Available GPU time divided by the total GPU time since the cluster went"
        " live, in basis points. Null until the first hour's metrics are final."
    )
    billable_bps: Bps | None = Field(
        description="Billable GPU time divided by the total GPU time, in basis points. Null"
        " until the first hour's metrics are final, or if agents do not report billable time."
    )
    is_stale: bool = Field(
        description="Whether the GPUs' metrics are out of date or were proven wrong."
    )
    is_disputed: bool = Field(description="Whether any of the cluster's metrics are disputed.")


class ListedClusters(Model):
    block: AnswerBlock
    total: int = Field(description="Number of clusters on chain.")
    next: int | None = Field(
        description="Pass this as `after` to get the next page. Null on the last page."
    )
    clusters: list[ListedCluster]


class ClusterAnswer(ListedCluster):
    block: AnswerBlock
    authorised_units: BigInteger = Field(
        description="The most shares that may be issued, in 10⁻⁶ shares."
    )
    supply_units: BigInteger = Field(description="The shares issued so far, in 10⁻⁶ shares.")
    first_epoch: int = Field(
        description="The first measured hour, in hours since 1970. 0 until the cluster is live."
    )
    retired_epoch: int = Field(
        description="The final hour that was measured before the cluster retired, in hours since"
        " 1970. 0 if it is not retired."
    )
    specification: Specification
    meters: Meters


def clusters_answer(
    block: Block, count: int, after: int, found: Sequence[ClusterReading]
) -> ListedClusters:
    """Build one page of the cluster list. `count` is the number of all clusters."""
    last = found[-1].id if found else after
    return ListedClusters(
        block=block,
        total=count,
        next=last if last < count else None,
        clusters=[_listed(ClusterPage(cluster, block.time)) for cluster in found],
    )


def cluster_answer(block: Block, reading: ClusterReading) -> ClusterAnswer:
    registered = reading.registered
    reports = reading.reports
    return ClusterAnswer.from_record(
        _listed(ClusterPage(reading, block.time)),
        block=block,
        authorised_units=registered.authorised_shares,
        supply_units=reading.share.supply if reading.share else 0,
        first_epoch=registered.first_epoch,
        retired_epoch=registered.last_epoch,
        specification=reading.spec,
        meters=Meters.from_record(
            reports.meters, is_stale=reports.is_stale, is_disputed=reports.is_disputed
        ),
    )


def _listed(page: ClusterPage) -> ListedCluster:
    reading = page.reading
    share = page.reading.share
    paid = page.paid
    measured = reading.reports.meters
    contracted = measured.contracted_gpu_seconds
    availability_bps = None
    billable_bps = None
    if page.measured_until and contracted:
        availability_bps = measured.available_gpu_seconds * BPS // contracted
        if page.is_billing_known:
            billable_bps = measured.billable_gpu_seconds * BPS // contracted
    rates = paid.rates if paid else ()
    return ListedCluster.from_record(
        reading.spec,
        reading.reports,
        cluster_id=reading.id,
        name=share.name if share else None,
        symbol=share.symbol if share else None,
        share=reading.registered.share,
        status=reading.registered.status.name.lower(),
        assurance=AssuranceAnswer.from_record(reading.assurance),
        received_usd6=reading.income.received,
        streamed_usd6=paid.usd6 if paid else 0,
        rates=income_rates(rates),
        streaming=paid and Streaming.of(paid),
        availability_bps=availability_bps,
        billable_bps=billable_bps,
    )


def income_rates(rates: Iterable[Rate]) -> list[IncomeRate]:
    return [
        IncomeRate.model_validate({"from": since, "usd18_per_second": str(int(usd6 * _USD18))})
        for since, usd6 in rates
    ]


class ChangedField(Model):
    field: str = Field(
        description="The name of the changed field, as written in a cluster's file.",
        examples=["tariffUsd6PerKwh"],
    )
    before: str
    after: str


class ScheduledChange(Model):
    cluster_id: int
    from_epoch: int | None = Field(
        description="When the change takes effect, in hours since 1970. Null if no change is"
        " scheduled."
    )
    changes: list[ChangedField]


def scheduled_change(cluster_id: int, change: Change | None) -> ScheduledChange:
    if change is None:
        return ScheduledChange(cluster_id=cluster_id, from_epoch=None, changes=[])

    def plain(field: str, spec: Spec) -> str:
        return str(spec[field]) if isinstance(spec[field], int) else shown(field, spec)

    return ScheduledChange(
        cluster_id=cluster_id,
        from_epoch=change.from_epoch,
        changes=[
            ChangedField(
                field=field, before=plain(field, change.before), after=plain(field, change.after)
            )
            for field in change.fields
        ],
    )
