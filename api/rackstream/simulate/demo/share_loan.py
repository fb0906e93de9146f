"""The demo's loan against shares. The shares' income repays it before the demo ends.

1. Halfway through the replay, the lender offers a loan. Its amount is three quarters of the income
   that is already being streamed to the pledged shares, so it is certain to be repaid. If no income
   is being streamed yet, the demo tries again an hour later.
2. The KYC provider admits the loan wallet, which will hold the shares. The holder then borrows.
3. The keeper collects the wallet's income at each step, and releases the shares once the loan is
   repaid.
"""

from dataclasses import replace
from functools import partial

from rackstream.chain.contracts import ClusterShare
from rackstream.chain.views import EARNED_SCALE
from rackstream.domain.formatting import CENT, UNIT, dollars, percent
from rackstream.domain.types import BPS, DAY_SECONDS, Address
from rackstream.invest.share_loans.contract import LoanOffer, ShareLoanId, ShareLoans
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.setup.actors import Actors

BORROWER = dev_accounts.HOLDERS[1]
LENDER = dev_accounts.SHARE_LENDER
PLEDGED_SHARES = 200_000
"""The number of whole shares that are pledged as collateral."""
RATE_BPS = 1_100

_NOTICE_DAYS = 14


def lender_funds_usd6(share_price_usd6: int) -> int:
    """Return the largest possible loan: half the pledged shares' value at the offering price."""
    return PLEDGED_SHARES * _limit_down(share_price_usd6)


def principal_down(streaming_usd6: int, supply: int, share_price_usd6: int) -> int:
    """Return the loan's amount: 3/4 of what the pledged shares will get from `streaming_usd6`."""
    certain = streaming_usd6 * PLEDGED_SHARES * UNIT // supply
    return min(certain * 3 // 4, lender_funds_usd6(share_price_usd6)) // CENT * CENT


def _limit_down(share_price_usd6: int) -> int:
    return share_price_usd6 // 2


class DemoShareLoan:
    """Sends the loan's transactions for lender, KYC provider, borrower and keeper.

    Attributes:
        wallet: The loan wallet; None until the loan is taken.
        steps: The Unix second and the description of each step.
    """

    def __init__(self, opened: LocalCluster, actors: Actors) -> None:
        assert opened.financing is not None, "the demo's cluster is offered"
        self.contract = actors.platform.get(ShareLoans)
        self.id = ShareLoanId(opened.cluster_id, BORROWER.address)
        self.share_price_usd6 = opened.financing.terms.price_usd6
        self.wallet: Address | None = None
        self.principal_usd6 = 0
        self.steps: list[tuple[int, str]] = []
        self._actors = actors
        self._chain = actors.chain
        self._share = ClusterShare(actors.chain.client, opened.share)
        self._is_released = False

    async def borrow(self) -> None:
        """Take the loan, unless it is already taken or no income is streaming. The cluster's
        metrics must be up to date."""
        chain = self._chain
        loans = self.contract
        if self.wallet is not None or not await chain.retry(self._principal):
            return
        # A restarted node could have lost a part of the income.
        await chain.checkpoint()
        if not (amount := await chain.retry(self._principal)):
            return
        offer = await self._offer(amount)
        wallet = await chain.retry(partial(loans.wallet_of, self.id))
        await self._attest(wallet)
        units = PLEDGED_SHARES * UNIT
        await chain.call(BORROWER.signer, self._share, "approve", loans.address, units)
        await chain.call(BORROWER.signer, loans, "borrow", offer, BORROWER.address, units, amount)
        self.wallet = wallet
        self.principal_usd6 = amount
        await self._note(f"{BORROWER.name} borrows {dollars(amount)} on {PLEDGED_SHARES:,} shares")

    async def collect(self) -> None:
        """Repay the loan from its wallet's income, and release the shares if nothing is owed."""
        chain = self._chain
        keeper = dev_accounts.keeper()
        if self.wallet is None or self._is_released:
            return
        if await chain.retry(partial(self._share.claimable_usd6, self.wallet)):
            await chain.call(keeper, self.contract, "collect", *self.id)
        debt = partial(self.contract.debt_usd6, self.id)
        if await chain.retry(debt):
            return
        # On a restarted node, the same collection could leave a debt.
        await chain.checkpoint()
        if not await chain.retry(debt):
            await chain.call(keeper, self.contract, "release", *self.id)
            self._is_released = True
            await self._note(f"Income has repaid the loan; the shares return to {BORROWER.name}")

    async def _principal(self) -> int:
        streaming = (await self._share.stream_state()).unstreamed // EARNED_SCALE
        return principal_down(streaming, await self._share.total_supply(), self.share_price_usd6)

    async def _offer(self, amount_usd6: int) -> LoanOffer:
        chain = self._chain
        loans = self.contract
        offer = LoanOffer(
            maker=LENDER.address,
            taker=BORROWER.address,
            cluster_id=self.id.cluster_id,
            amount_usd6=amount_usd6,
            min_usd6=amount_usd6,
            limit_usd6_per_share=_limit_down(self.share_price_usd6),
            rate_bps=RATE_BPS,
            notice_days=_NOTICE_DAYS,
            expires_at=await chain.now() + DAY_SECONDS,
            salt=0,
        )
        coin = self._actors.platform.stablecoin
        await chain.call(LENDER.signer, coin, "approve", loans.address, amount_usd6)
        await chain.call(LENDER.signer, loans, "post", offer)
        await self._note(
            f"{LENDER.name} offers {dollars(amount_usd6)} at {percent(RATE_BPS, BPS)} a year"
        )
        return offer

    async def _attest(self, wallet: Address) -> None:
        identity = self._actors.platform.identity
        own = await self._chain.retry(partial(identity.attestation_of, BORROWER.address))
        assert own is not None, "a holder is attested"
        await self._actors.attest(replace(own, wallet=wallet, issued_at=await self._chain.now()))
        await self._note(f"The KYC provider attests the loan wallet of {BORROWER.name}")

    async def _note(self, words: str) -> None:
        self.steps.append((await self._chain.now(), words))
