"""Tells an investor of wallets that were admitted as theirs. A false recovery needs one."""

from rackstream.chain.platform import Platform
from rackstream.chain.views import Attestation
from rackstream.domain.errors import Unavailable
from rackstream.domain.types import Address
from rackstream.invest.notices.notice import NEWS_SECONDS, WARNING, Action, Kind, Notice
from rackstream.invest.portfolios.account import AccountReading
from rackstream.kit.caches import cached
from rackstream.own.platform.known_issues import blocks_everywhere


class AddedWallets:
    def __init__(self, platform: Platform) -> None:
        self._platform = platform

    async def notices(self, account: AccountReading, attestation: Attestation) -> list[Notice]:
        """Return one notice for all wallets that were added lately, after the account's own."""
        block = account.block
        identity = self._platform.identity
        wallets = await identity.read("walletsOf", attestation.investor_id, block=block.number)
        added = [
            wallet
            for wallet in wallets[wallets.index(account.owner) + 1 :]
            if not await self._is_loan_wallet(account, wallet)
            and await self._admitted_at(wallet) > block.time - NEWS_SECONDS
        ]
        if not added:
            return []
        newest = added[-1]
        others = f" and {len(added) - 1} more" if added[1:] else ""
        blocks = ", or blocks them permanently" if blocks_everywhere(self._platform) else ""
        text = (
            f"A KYC provider has admitted the wallet {newest}{others} as yours. If you did not ask"
            " for that, tell the platform and your trustees now: a recovery to such a wallet takes"
            f" your holdings{blocks}."
        )
        action = Action("Look for orders", "/glossary#legal-order", "rackstream legal-order list")
        since = await self._admitted_at(newest)
        return [Notice(Kind.ADDED_WALLET, WARNING, None, text, action, since=since, key=newest)]

    async def _is_loan_wallet(self, account: AccountReading, wallet: Address) -> bool:
        if any(loan.history.wallet == wallet for loan in account.borrowed):
            return True
        if not self._platform.deployment.find("ShareLoans"):
            return False
        # A loan wallet is admitted before its first loan.
        clusters = (row.cluster.reading.id for row in account.page.rows)
        return wallet in [await self._loan_wallet(id_, account.owner) for id_ in clusters]

    @cached()
    async def _loan_wallet(self, cluster_id: int, borrower: Address) -> Address:
        loans = self._platform.contract("ShareLoans")
        return Address(await loans.read("walletOf", cluster_id, borrower))

    @cached()
    async def _admitted_at(self, wallet: Address) -> int:
        """The block time of a wallet's first admission. A provider can backdate `issuedAt`."""
        start = self._platform.block_of("IdentityRegistry")
        events = self._platform.identity.newest_first(
            ["WalletAttested"], from_block=start, first_indexed=wallet
        )
        blocks = [event.log.block_number async for event in events]
        if not blocks:
            raise Unavailable(
                f"the RPC node did not return the admission of {wallet}: try another node"
            )
        return (await self._platform.client.block(blocks[-1])).time
