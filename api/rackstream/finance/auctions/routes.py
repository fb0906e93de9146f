"""Defines the auction page, the wallet routes for bidders, and the REST route for auctions."""

from dataclasses import replace
from pathlib import Path
from typing import Final

from fastapi import Request, Response

from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from rackstream.finance.auctions import messages, plans
from rackstream.finance.auctions.cure import cure
from rackstream.finance.auctions.reader import AuctionReader
from rackstream.finance.auctions.schemas import AuctionAnswer, auction_answer
from rackstream.kit.web.api import ClusterIdPath
from rackstream.kit.web.fields import parse_dollars
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import parse_id, since_block, site_of
from rackstream.kit.web.wallet import is_batch, parse_clusters, simulated_step, typed
from rackstream.own.clusters.reader.blocks import ChainReader
from rackstream.own.clusters.reader.figures import cluster_page

routes: Final = Routes(
    Path(__file__).parent,
    "owners",
    {
        "auction_stage": messages.describe_stage,
        "per_share": messages.describe_per_share,
        "appraisal": messages.describe_appraisal,
        "hand_over": messages.describe_hand_over,
        "opening_bid": messages.describe_opening_bid,
    },
)


@routes.page("/cluster/{cluster_id}/auction")
async def auction_page(request: Request, cluster_id: str) -> Response:
    """Show a cluster's auction, or explain how an auction begins."""
    site = site_of(request)
    reading = await site.get(ChainReader).since(since_block(request))
    number = reading.known(parse_id(cluster_id))
    return site.page(
        "auction.html",
        reading=reading,
        cluster=await cluster_page(reading, number),
        notices=await site.notices.read_many(reading, [number]),
        sale=await site.get(AuctionReader).sale(number, reading.block),
    )


@routes.order("/enforce", "Force the sale of the cluster")
async def get_enforce(request: Request, clusters: str, dollars: str) -> Response:
    """The next transaction to open an auction: an approval if needed, then the first bid."""
    with typed():
        usd6 = parse_dollars(dollars, "The bid")
    return await simulated_step(request, plans.enforce, parse_clusters(clusters)[0], None, usd6)


@routes.order("/bid", "Bid for the cluster")
async def get_bid(request: Request, clusters: str, dollars: str) -> Response:
    """The next transaction to place a bid: a stablecoin approval if needed, then the bid."""
    with typed():
        usd6 = parse_dollars(dollars, "The bid")
    return await simulated_step(request, plans.bid, parse_clusters(clusters)[0], usd6)


@routes.order("/close-auction", "Close the auction")
async def get_close(request: Request, clusters: str) -> Response:
    return await simulated_step(request, plans.close, parse_clusters(clusters)[0])


@routes.order("/cure/{rank}", "End the loan’s default")
async def get_cure(request: Request, clusters: str, rank: int) -> Response:
    """The next transaction to cure a loan's default: move the cluster's waiting money, pay the
    rest, then end the auction."""
    reader = site_of(request).get(AuctionReader)

    async def planner(platform: Platform, payer: Address) -> Plan:
        cluster_id = parse_clusters(clusters)[0]
        plan = await cure(
            platform, payer, cluster_id, rank, is_batch=is_batch(request), reader=reader
        )
        if is_batch(request) or not plan.steps or plan.steps[0].is_approval:
            return plan
        # The page asks for a further step only after an approval, or if `later` announces one.
        first, *others = plan.steps
        return replace(plan, steps=[first], later=[*(step.text for step in others), *plan.later])

    return await simulated_step(request, planner)


@routes.order("/withdraw-bid", "Withdraw your bid")
async def get_withdraw(request: Request, address: str, clusters: str) -> Response:
    """Return the transaction that refunds a bidder's losing bids."""
    bidder = parse_address(address, "address")
    return await simulated_step(request, plans.withdraw, parse_clusters(clusters)[0], bidder)


@routes.api("/v1/clusters/{id}/auction", "Get a cluster's auction", 404)
async def get_auction(request: Request, cluster_id: ClusterIdPath) -> AuctionAnswer:
    """Returns an auction's bids and end time, who gets the proceeds, and the bidders' refunds."""
    site = site_of(request)
    reading = await site.get(ChainReader).latest()
    sale = await site.get(AuctionReader).sale(reading.known(cluster_id), reading.block)
    return auction_answer(reading.block, cluster_id, sale)
