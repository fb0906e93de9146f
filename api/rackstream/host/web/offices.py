"""Lists the clusters in which an address has a role, and lets an operator withdraw its pay."""

import asyncio
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from fastapi import Request, Response

from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address
from rackstream.invest.duties.reader import Job
from rackstream.invest.notices.notice import Notice
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.portfolios.reader import PortfolioReader
from rackstream.kit.web.routes import ROWS, Routes
from rackstream.kit.web.site import Site
from rackstream.kit.web.wallet import parse_clusters, simulated_step
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.clusters.reader.operator_pay import read_withdrawable_usd6
from rackstream.own.income.plans.waterfall import plan_cost_withdrawal

routes: Final = Routes(Path(__file__).parent)


class Office(NamedTuple):
    """An address's roles in one cluster. `notices` are the cluster's own, not its duties.
    `pay_usd6` is the running cost that the address can withdraw now."""

    cluster: ClusterPage
    jobs: Sequence[Job]
    notices: Sequence[Notice]
    pay_usd6: int


async def read_offices(site: Site, reading: BlockReader, owner: Address) -> list[Office]:
    """List the newest clusters in which the address has a role, oldest first."""
    jobs = await site.get(PortfolioReader).notices.duties.jobs_of(reading.block, owner)
    shown = sorted(key for key in jobs if key <= reading.cluster_count)[-ROWS:]
    clusters = await reading.by_id(shown)
    notices = await site.get(NoticeReader).read_many(reading, shown)
    block = reading.block
    operated = [key for key in shown if Job.OPERATOR in jobs[key]]
    amounts = await asyncio.gather(
        *(
            read_withdrawable_usd6(site.platform, key, owner, block.time, block.number)
            for key in operated
        )
    )
    pay_usd6 = dict(zip(operated, amounts, strict=True))
    return [
        Office(
            cluster=ClusterPage(clusters[key], reading.block.time),
            jobs=[job for job in Job if job in jobs[key]],
            notices=notices[key],
            pay_usd6=pay_usd6.get(key, 0),
        )
        for key in shown
    ]


@routes.order("/withdraw-costs", "Withdraw the running costs")
async def get_cost_withdrawal(request: Request, address: str, clusters: str) -> Response:
    payee = parse_address(address, "address")
    return await simulated_step(request, plan_cost_withdrawal, parse_clusters(clusters)[0], payee)
