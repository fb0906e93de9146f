"""Plans a holder's transfer of shares."""

from dataclasses import replace
from functools import partial

from rackstream.base.option_names import uses_keywords
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.plan import NEXT_BLOCK, OutOfDate, Plan
from rackstream.chain.platform import Platform
from rackstream.chain.sending.repeats import SPENDING_SECONDS, Logged, once
from rackstream.domain.errors import InvalidInput, TransactionRefused
from rackstream.domain.formatting import price, share_count, shares
from rackstream.domain.types import Address
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.trades.accrued_terms import describe_accrued, sellers_risks
from rackstream.invest.trades.book_value import read_balance_sheet
from rackstream.kit.local_node import has_shortcuts
from rackstream.own.income.reader import newest_block
from rackstream.own.shares.lost_payees import require_reachable
from rackstream.own.shares.reader import transfer_refusal


async def plan_transfer(
    platform: Platform, owner: Address, *, cluster_id: int, to: Address, units: int
) -> Plan:
    """Raises InvalidInput, or TransactionRefused with the share's reason."""
    history = Logged(
        f"transferred {share_count(units)} of cluster {cluster_id} to {to}",
        await platform.share(cluster_id),
        "Transfer",
        {"from": owner, "to": to, "value": units},
        is_same=partial(_is_gift, platform),
    )
    since = await platform.now() - SPENDING_SECONDS
    earlier = await history.newest(since)

    async def recheck() -> None:
        if await history.newest(since) not in (earlier, None):
            raise OutOfDate(
                "another transaction has made the same transfer, so this one may be a duplicate"
            )

    planning = _plan_transfer(platform, owner, cluster_id=cluster_id, to=to, units=units)
    return replace(await once(platform, planning, history), recheck=recheck)


async def _plan_transfer(
    platform: Platform, owner: Address, *, cluster_id: int, to: Address, units: int
) -> Plan:
    share = await platform.share(cluster_id)
    if not units or to == owner:
        raise InvalidInput(
            "a transfer needs more than 0 shares, and a recipient other than your own wallet"
        )
    if to == share.address:
        raise TransactionRefused(
            f"the shares cannot be transferred: {to} is the share contract itself, not a wallet",
            value=to,
        )
    held = await share.balance_of(owner)
    if held < units:
        other = "as_account(holder), or who= in the console" if uses_keywords() else "--account"
        advice = f"To sign as another account, use {other}"
        if units > await share.total_supply():
            advice = "Give a number of shares, such as 2.5, not an amount in base units or wei"
        raise TransactionRefused(
            f"{owner} holds {share_count(held)} of cluster {cluster_id}, so it cannot transfer"
            f" {shares(units)}. {advice}",
            value=units,
            limit=held,
        )
    if reason := await transfer_refusal(platform, cluster_id, owner, to, units):
        if not await platform.identity.can_receive(to):
            reason = f"{to} is not admitted as an investor. {_how_to_admit(platform, to)}"
        raise TransactionRefused(f"the shares cannot be transferred: {reason}", value=to)
    await require_reachable(platform, owner, to)
    what = f"{share_count(units)} of cluster {cluster_id} to {to}"
    unclaimed = await share.claimable_usd6(owner, block=NEXT_BLOCK)
    sheet = await read_balance_sheet(
        NoticeReader(platform), await newest_block(platform), cluster_id
    )
    return Plan.of(
        share.step("transfer", to, units, text=f"Transfer {what}."),
        terms=[
            *sellers_risks(sheet, units),
            "You get no payment for these shares, and cannot take them back.",
            f"You keep the income streamed so far, of which {price(unclaimed)} is not claimed yet.",
            *describe_accrued(sheet),
        ],
        title=f"Transfer {share_count(units)}",
    )


async def _is_gift(platform: Platform, transfer: DecodedEvent) -> bool:
    """Whether a transfer was no part of a trade."""
    if platform.deployment.find("ShareMarket") is None:
        return True
    block = transfer.log.block_number
    market = platform.contract("ShareMarket")
    return not any(
        (trade.log.tx_hash, trade.fields["buyer"]) == (transfer.log.tx_hash, transfer.fields["to"])
        for trade in await market.events(["Traded"], from_block=block, to_block=block)
    )


def _how_to_admit(platform: Platform, wallet: Address) -> str:
    if not has_shortcuts(platform):
        return "The receiver applies for admission with `rackstream investor apply`"
    step = f"fund('{wallet}')" if uses_keywords() else f"rackstream dev fund {wallet}"
    return f"On this local chain, `{step}` admits the receiver"
