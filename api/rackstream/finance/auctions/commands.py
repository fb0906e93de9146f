"""Defines `rackstream auction`, whose subcommands start, bid in and close a cluster's auction."""

from typing import TYPE_CHECKING, Final

import click

from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import SixDecimals, Wallet, cluster_argument

if TYPE_CHECKING:
    from rackstream.chain.sending.plans import Sent
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run

_CURE_ROUNDS: Final = 7
"""A cure moves money, pays up to four loans, ends the auction, and reports the result. Rounds that
settle leases do not count: a long lease takes one for each week."""

auction = Noun("auction", "Bid for a whole cluster, or force the sale of one in default.")


@auction.reads("view")
@cluster_argument
async def view(run: Run, cluster_id: int) -> None:
    """Show a cluster's auction: the bids, the end time, and how the price is divided."""
    from rackstream.finance.auctions.messages import describe_sale
    from rackstream.finance.auctions.reader import read_sale
    from rackstream.finance.auctions.schemas import auction_answer

    sale, block = await read_sale(run.platform, cluster_id)
    now = await run.platform.now()
    run.show(auction_answer(block, cluster_id, sale), *describe_sale(sale, now))


@auction.idempotent("enforce", signer="the agent of a loan in default, or later a large lender")
@cluster_argument
@click.option(
    "--amount",
    type=SixDecimals(),
    required=True,
    help="Your first bid. It can be 0, unless a more senior loan is not in default.",
)
@click.option(
    "--loan",
    "rank",
    type=click.IntRange(1, 4),
    help="The loan's rank. Default: the most senior one that you can enforce.",
)
async def enforce(run: Run, cluster_id: int, amount: int, rank: int | None) -> None:
    """Open the auction of a cluster whose loan is in default. Nobody else has to agree.

    The lenders' agent can do this at once. Any lender who holds more than a quarter of the loan can
    do it too, but must wait until 90 days after the grace period has ended.
    """
    from rackstream.finance.auctions import plans

    plan = await plans.enforce(run.platform, run.address, cluster_id, rank, amount)
    _say_outcome(run, await run.send(plan))


@auction.spends("bid", signer="the bidder")
@cluster_argument
@click.option("--amount", type=SixDecimals(), required=True, help="Your whole bid, in dollars.")
async def bid(run: Run, cluster_id: int, amount: int, again: bool) -> None:
    """Bid for a cluster. You pay at once. If the auction still holds money from your earlier bids,
    you pay only the difference."""
    from rackstream.finance.auctions import plans

    plan = await plans.bid(run.platform, run.address, cluster_id, amount)
    _say_outcome(run, await run.send(plan, again=again))


@auction.idempotent("close", signer="anybody")
@cluster_argument
async def close(run: Run, cluster_id: int) -> None:
    """Sell the cluster to the highest bidder once bidding has ended. Keepers do this too.

    A forced sale takes two runs. The first makes the last call, from the last day of bidding on.
    The second closes the sale, one to four days later. If nobody acts for 14 days after bidding has
    ended, this ends the auction without a sale.
    """
    from rackstream.base.option_names import uses_keywords
    from rackstream.domain.formatting import utc
    from rackstream.domain.types import EPOCH_SECONDS
    from rackstream.finance.auctions import messages, plans
    from rackstream.finance.auctions.reader import read_sale

    platform = run.platform
    sent = await run.send(await plans.close(platform, run.address, cluster_id))
    _say_outcome(run, sent)
    sale, block = await read_sale(platform, cluster_id)
    if sent and sale.lower_floor_until(block.time):
        run.say(messages.describe_stage(sale, block.time))
    if sale.schedule.is_called(block.time):
        start = utc(sale.schedule.next_step_from(block.time))
        step = f"rackstream auction close {cluster_id}"
        if uses_keywords():
            step = f"close_auction({cluster_id})"
        run.say(f"Keepers close it. Or run `{step}` from {start}.")
    if sent and (last_epoch := (await platform.cluster(cluster_id)).last_epoch):
        income = await platform.waterfall.state(cluster_id)
        ends_at = (last_epoch + 1) * EPOCH_SECONDS
        if note := messages.describe_reserve(income, ends_at, is_final=False):
            run.say(f"{note} Keepers do that, or run `rackstream income distribute {cluster_id}`.")


@auction.idempotent("cure", signer="anybody")
@cluster_argument
@click.option(
    "--loan",
    "rank",
    type=click.IntRange(1, 4),
    help="The loan's rank. Default: the most senior one in default.",
)
@click.option(
    "--pay-rest",
    is_flag=True,
    help="Pay what is still missing from your own account. You do not get it back.",
)
async def cure(run: Run, cluster_id: int, rank: int | None, pay_rest: bool) -> None:
    """Pay a late loan from the cluster's pending funds, and end its forced auction.

    This settles leases with the reporters' statements. It then distributes the rent, due
    prepayments, stuck payments and undistributed income. It costs only gas. If a default remains,
    the command says how much is missing.
    """
    from rackstream.chain.leases.contract import Leases
    from rackstream.domain.types import ClusterId
    from rackstream.finance.auctions.cure import cure as plan_cure

    await run.platform.cluster(cluster_id)
    leases = run.platform.find(Leases)
    rounds = 0
    while rounds < _CURE_ROUNDS:
        plan = await plan_cure(
            run.platform, run.address, ClusterId(cluster_id), rank, pays_rest=pay_rest
        )
        sent = await run.send(plan)
        if not plan.steps:
            return
        if not (leases and sent.events(leases, "Settled")):
            rounds += 1
    run.warn(
        "New money keeps arriving, so the cure may be incomplete. Check `rackstream auction view"
        f" {cluster_id}`. `rackstream loan repay` pays a loan directly."
    )


@auction.idempotent("withdraw", signer="anybody; the money goes to the bidder or its payee")
@cluster_argument
@click.option("--owner", type=Wallet(), help="The bidder. Default: the account that signs.")
async def withdraw(run: Run, cluster_id: int, owner: Address | None) -> None:
    """Withdraw a bid that was outbid, or whose auction ended without a sale."""
    from rackstream.finance.auctions import plans

    plan = await plans.withdraw(run.platform, run.address, cluster_id, owner or run.address)
    _say_outcome(run, await run.send(plan))


def _say_outcome(run: Run, sent: Sent) -> None:
    from rackstream.finance.auctions.messages import describe_outcome

    if sent:
        step, receipt = sent.mined[-1]
        event = run.platform.contract("Auction", step.to).decode_logs(receipt.logs)[-1]
        amounts = {name: str(usd6) for name, usd6 in event.fields.items() if name.endswith("Usd6")}
        run.say(describe_outcome(event), **amounts)
