"""Serves a connected wallet's own figures. Pages are the same for all; scripts insert these."""

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import Final

from fastapi import Request, Response

from rackstream.chain.contracts.totals import MissingEvents
from rackstream.domain.formatting import dollars, shares
from rackstream.domain.signing.codec import parse_address
from rackstream.finance.offerings.terms import describe_class
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.portfolios.positions import PositionKind, held_units, total_of
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import since_block, site_of
from rackstream.kit.web.wallet import parse_clusters, wallet_answer
from rackstream.own.clusters.reader.blocks import ChainReader

routes: Final = Routes(Path(__file__).parent)


@routes.wallet("/account")
async def get_account(request: Request, address: str) -> Response:
    """Return the wallet's dollar balance and admission status, for the header and order forms."""
    account = parse_address(address, "address")
    platform = site_of(request).platform
    usd6, is_admitted, known = await asyncio.gather(
        platform.stablecoin.balance_of(account),
        platform.identity.can_receive(account),
        platform.identity.attestation_of(account),
    )
    state = f"admitted as {describe_class(known)}" if is_admitted and known else "not admitted"
    held = dollars(usd6)
    return wallet_answer(text=f"{held}, {state}", dollars=held, isAdmitted=is_admitted)


@routes.wallet("/position")
async def get_position(request: Request, address: str, clusters: str) -> Response:
    """The shares that the wallet can sell in one cluster, and its position there as HTML. `part`
    has its income. If the cluster is troubled, `payout` shows who would get its price, with the
    wallet's part marked."""
    site = site_of(request)
    owner = parse_address(address, "address")
    reader = site.get(PortfolioReader)
    reading = await site.get(ChainReader).since(since_block(request))
    cluster_id = reading.known(parse_clusters(clusters)[0])
    account = await reader.accounts.read(reading, owner)
    positions = []
    # The wallet can still sell its shares if the node omits events.
    with suppress(MissingEvents):
        positions = await reader.positions(reading, account)
    own = [row for row in positions if row.cluster_id == cluster_id]
    row = next((row for row in account.page.rows if row.cluster.reading.id == cluster_id), None)
    share = await site.platform.share(cluster_id) if row else None
    free = await share.read("availableBalanceOf", owner) if share else 0
    per_day = await reader.per_day_down(reading, account, cluster_id)
    html = site.render(
        "position.html",
        owner=owner,
        positions=own,
        total=total_of(own),
        per_day=per_day,
        is_rough=await reader.is_income_rough(reading, [cluster_id]),
    )
    payout = None
    if trouble := await site.get(NoticeReader).trouble(reading, cluster_id):
        mine = trouble.payout_down(held_units(account)[cluster_id], account.loans)
        payout = site.render("own_payout.html", trouble=trouble, own=mine)
    part = None
    if row:
        # Only a position has what the shares earned as collateral.
        earned = (held.income_usd6 for held in own if held.kind is PositionKind.SHARES)
        part = site.render(
            "own_part.html",
            row=row,
            earned_usd6=next(earned, row.earned),
            is_pledged=cluster_id in account.pledged_in,
        )
    return wallet_answer(shares=shares(free), position=html, part=part, payout=payout)
