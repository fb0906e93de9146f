"""Posts the standing offers of `rackstream up`, for shares, loans against shares, and GPUs."""

from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, ContractReverted, TransactionRefused
from rackstream.domain.formatting import UNIT
from rackstream.domain.types import BPS, EPOCH_SECONDS, Address
from rackstream.invest.share_loans.plans import lender_plans
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.invest.share_loans.plans.lender_plans import LoanOfferDraft
from rackstream.invest.trades.plans.planner import OfferDraft, TradePlanner
from rackstream.sell.leases import plans as leases
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.local_financing import share_price_usd6
from rackstream.simulate.localnet.setup.actors import Actors

HOURS = 29 * 24

SECOND_RENT_USD6 = 1_600_000
"""The price of a GPU-hour in the second cluster, for its customers and in its offer."""

_MAX_SHARES = 100_000
"""The most whole shares in one offer, so that even a small cluster's seller can post two offers."""

_MAKER = dev_accounts.SHARE_LENDER
_MAKER_FUNDS_USD6 = 100_000 * UNIT


@dataclass(frozen=True)
class _Market:
    """The parameters of one cluster's offers. Prices are per whole share and per GPU-hour."""

    cluster_id: int
    share_price_usd6: int
    seller: Account
    operator: Account
    gpus: int
    rent_usd6: int


async def fund_traders(actors: Actors) -> None:
    """Give dollars to the first holder, the account that buys shares in the guides. Also admit and
    fund the account that bids for shares and lends against them."""
    await actors.fund(dev_accounts.HOLDERS[0], 10_000 * UNIT)
    await actors.admit(_MAKER)
    await actors.fund(_MAKER, _MAKER_FUNDS_USD6)


async def post_offers(actors: Actors, first: LocalCluster, second_id: int) -> int:
    """Post offers in both live clusters; returns the Unix second at which they expire.

    Some offers may be skipped if users have changed a cluster's state.
    """
    expire_at = await actors.chain.now() + HOURS * EPOCH_SECONDS
    operator = dev_accounts.account(dev_accounts.OPERATOR)
    other = dev_accounts.SECOND_OPERATOR
    price_usd6 = share_price_usd6(first.term("pricePaidUsd6"))
    gpus = first.term("gpuCount")
    for market in (
        _Market(
            cluster_id=first.cluster_id,
            share_price_usd6=price_usd6,
            seller=dev_accounts.HOLDERS[1],
            operator=operator,
            gpus=max(gpus // 3, 1),
            rent_usd6=2_350_000,
        ),
        _Market(
            cluster_id=second_id,
            share_price_usd6=10 * UNIT,
            seller=other,
            operator=other,
            gpus=4,
            rent_usd6=SECOND_RENT_USD6,
        ),
    ):
        with suppress(Conflict, TransactionRefused, ContractReverted):
            await _post(actors, market)
    return expire_at


async def sell(
    actors: Actors, seller: Account, cluster_id: int, shares: int, price_usd6: int
) -> None:
    """Post an offer to sell a number of whole shares."""
    draft = OfferDraft(cluster_id, True, shares * UNIT, price_usd6, HOURS)
    await actors.run(seller, _share_offer, draft)


async def _post(actors: Actors, market: _Market) -> None:
    """Post one cluster's offers.

    The seller offers $16,000 of shares just above the issue price. Another account bids for $5,000
    of shares just below that price, and offers to lend half the issue price per share. The operator
    offers GPUs for lease.
    """
    cluster_id = market.cluster_id
    price = market.share_price_usd6
    for maker, is_sale, usd, price_bps in (
        (market.seller, True, 6_000, 10_200),
        (market.seller, True, 10_000, 10_500),
        (_MAKER, False, 5_000, 9_700),
    ):
        shares = min(usd * UNIT // price, _MAX_SHARES) * UNIT
        draft = OfferDraft(cluster_id, is_sale, shares, price * price_bps // BPS, HOURS)
        await actors.run(maker, _share_offer, draft)
    loan = LoanOfferDraft(
        cluster_id=cluster_id,
        amount_usd6=20_000 * UNIT,
        limit_usd6_per_share=price // 2,
        rate_bps=1_100,
        notice_days=14,
        hours=HOURS,
    )
    await actors.run(_MAKER, _loan_offer, loan)
    gpu_offer = partial(
        leases.plan_offer,
        gpus=market.gpus,
        price_usd6=market.rent_usd6,
        hours=HOURS,
        expires_at=await actors.chain.now() + HOURS * EPOCH_SECONDS,
    )
    await actors.run(market.operator, gpu_offer, cluster_id)


async def _share_offer(platform: Platform, maker: Address, draft: OfferDraft) -> Plan:
    return await TradePlanner(platform).post(maker, draft)


async def _loan_offer(platform: Platform, lender: Address, draft: LoanOfferDraft) -> Plan:
    context = await ShareLoanContext.open(platform, lender)
    return await lender_plans.plan_offer(context, draft)
