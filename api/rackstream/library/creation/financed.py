"""The order behind `create_cluster(share_price=…)`. One confirmation covers the whole deal."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from rackstream.chain import roles
from rackstream.chain.plan import OutOfDate, Plan
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, InvalidInput, KeyRefused, Oversized
from rackstream.domain.formatting import counted, one_line, percent, price
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.terms import Risk, TermKind, of_kind, ordinary_risk
from rackstream.domain.types import BPS, EPOCH_SECONDS, Address, ClusterId
from rackstream.finance.offerings.creation import compare_with_forecast, find_offered
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.run import Run
from rackstream.library.creation.direct import id_for
from rackstream.library.creation.draft import ClusterDraft
from rackstream.library.creation.file_deal import operator_in
from rackstream.library.running.orders import VALID_SECONDS
from rackstream.library.shortcuts import accounts, hours
from rackstream.library.shortcuts.bulk_reports import MAX_CLUSTERS
from rackstream.library.shortcuts.deal_terms import DealTerms
from rackstream.library.shortcuts.fast_forward import require_fast_forward
from rackstream.library.shortcuts.financing import Financing, offering_plan
from rackstream.library.shortcuts.role_play import Confirmation, RolePlay, StandIn
from rackstream.own.clusters import held_chips, shared_gpus
from rackstream.own.clusters.cluster_file import ClusterFile

_MAX_NAME_BYTES: Final = 31
"""The share's contract refuses a longer name, but only after the cluster is registered."""


async def _create(
    run: Run,
    draft: ClusterDraft,
    *,
    issuer: Address | None,
    operator: Address | None,
    reporter: str | None,
    risks: Sequence[Risk] = (),
) -> None:
    platform = run.platform
    deal = draft.deal
    assert deal is not None
    await require_fast_forward(platform, "simulate an offering")
    cluster = await draft.cluster_on(platform, hours.AGENT)
    if (size := len(cluster.name.encode())) > _MAX_NAME_BYTES:
        raise Oversized("bytes in the name", size, _MAX_NAME_BYTES)
    if cluster.gpus is None:
        raise InvalidInput(
            "the offering's hardware acceptance test needs the GPUs: pass gpus=, or set"
            " gpuManifest in the cluster file"
        )
    registrar = await accounts.find_officer(platform, roles.REGISTRAR_ROLE)
    if registrar is None:
        raise KeyRefused(
            "the registrar is not a test account, so this call cannot sign for it: use"
            " `rackstream offering create`"
        )
    # Sponsor and operator have no vote, so a holder gets neither role by default.
    default_sponsor = StandIn.SPONSOR.address if run.address in deal.subscriptions else run.address
    sponsor = issuer or cluster.issuer or default_sponsor
    operator = operator or operator_in(deal) or sponsor
    cluster_id = await _cluster_id(platform, cluster, sponsor)
    gpus = GpuSet(cluster_id, cluster.gpus)
    reporters = [reporter] if reporter else hours.local_reporters(platform)
    held_chips.require_free(reporters[0], gpus)
    planned_at = await platform.now()

    async def recheck() -> None:
        if await _cluster_id(platform, cluster, sponsor) != cluster_id:
            raise OutOfDate("another cluster was registered, and took the id planned for this one")
        if await platform.now() > planned_at + VALID_SECONDS:
            raise OutOfDate("the chain's clock has moved too far for the offering's planned dates")

    order = Plan(
        terms=[
            *_terms(cluster, deal, sponsor=sponsor, operator=operator),
            *draft.cautions(),
            *risks,
        ],
        later=["Sell the shares, take the cluster live, test its GPUs, and draw any loans."],
        recheck=recheck,
    )
    financing = Financing(
        parties=await RolePlay.start(platform, Confirmation(run, order)),
        cluster=replace(cluster, gpus=gpus),
        cluster_id=cluster_id,
        terms=deal,
        registrar=registrar.address,
        sponsor=sponsor,
        operator=operator,
        trustee=(cluster.owned and cluster.owned.trustee) or StandIn.TRUSTEE.address,
        reporters=reporters,
        say=run.warn,
    )
    await financing.carry_out()
    await _say_result(run, financing, seconds=await platform.now() - planned_at)
    # Programs often send this order unread, and then print only its outcome.
    shared = await shared_gpus.read_risks(platform, cluster_id, reporters)
    for risk in (*of_kind(TermKind.GRAVE_RISK, order.terms), *shared):
        run.say(risk)


create = Verb("create", _create, Needs("the issuer"))


async def _cluster_id(platform: Platform, cluster: ClusterFile, sponsor: Address) -> ClusterId:
    offered = await find_offered(platform, cluster, sponsor)
    cluster_id = await id_for(platform, cluster, offered.cluster_id if offered else None)
    if cluster_id > MAX_CLUSTERS:
        message = (
            f"an offering can be simulated only for the first {MAX_CLUSTERS} clusters of a chain"
        )
        raise Conflict(message, value=cluster_id, limit=MAX_CLUSTERS)
    return cluster_id


def _terms(
    cluster: ClusterFile, deal: DealTerms, *, sponsor: Address, operator: Address
) -> list[str]:
    terms = [*cluster.describe_terms(), *deal.describe()]
    forecast = cluster.forecast
    if forecast.is_stated:
        terms.append(
            f"The offering publishes a forecast: {percent(forecast.utilisation_bps, BPS)} of the"
            f" GPU-hours are sold, at {price(forecast.net_price_usd6)} each."
        )
        offered = replace(cluster, offering=offering_plan(cluster, deal, operator, closes_at=0))
        if deal.loans and offered.outlook().cases:
            terms += compare_with_forecast(offered, takes_risk=True)
    if deal.written:
        terms.append("The file's dates are not used, and the acceptance test takes one hour.")
    return [
        *terms,
        f"The sponsor is {sponsor}, and the operator is {operator}.",
        "Test accounts play the parties that are not named. Missing test dollars are minted.",
        "The chain's clock moves forward by a few hours. All clusters are idle meanwhile.",
        *(ordinary_risk(text) for text in cluster.warnings()),
    ]


async def _say_result(run: Run, financing: Financing, seconds: int) -> None:
    deal = financing.terms
    cluster_id = financing.cluster_id
    state = await run.platform.cluster(cluster_id)
    symbol = one_line(financing.cluster.symbol)
    run.say(
        f"Cluster {cluster_id} ({symbol}) is {state.status.name.lower()}. It"
        f" raised {price(deal.equity_usd6)} of equity and {price(deal.debt_usd6)} of debt. Its"
        f" share is {state.share}.",
        clusterId=cluster_id,
        share=state.share,
        status=state.status,
    )
    if run.steps:
        took = counted(round(seconds / EPOCH_SECONDS), "hour")
        run.say(f"The offering and the acceptance test took {took} of chain time.", seconds=seconds)
