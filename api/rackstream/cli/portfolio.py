"""`rackstream portfolio`."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import Wallet

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run
    from rackstream.types import Address

portfolio = Noun("portfolio", "See what you hold.")


@portfolio.reads("view", has_account=True)
@click.argument("owner", metavar="[ADDRESS]", type=Wallet(), required=False)
async def view(run: Run, owner: Address | None) -> None:
    """Show the shares of an address and their income. Default: your account."""
    from rackstream.features.income.reader import newest_block, portfolio_page
    from rackstream.features.income.schemas import portfolio_answer
    from rackstream.features.income.tables import portfolio_table
    from rackstream.features.share_loans.reader.collateral import read_collateral
    from rackstream.features.share_loans.tables import collateral_table

    owner, at = owner or run.address, await newest_block(run.platform)
    page = portfolio_page(owner, await at.holdings(owner), at.block.time)
    tables = [portfolio_table(page, await run.platform.now())] if page.rows else []
    if not run.mode.is_json and (loans := await read_collateral(run.platform, owner)):
        tables.append(collateral_table(loans))
    nothing = [] if tables else [f"{owner} has no shares and no income on this chain."]
    run.show(portfolio_answer(at.block, page), *tables, *nothing)
