"""The library's orders for investors, lenders and lessees. Planning one sends nothing."""

from collections.abc import Sequence
from decimal import Decimal
from typing import Final, Literal

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import UNIT
from rackstream.domain.types import ClusterId
from rackstream.finance.auctions import commands as auctions
from rackstream.finance.loans.commands import loans
from rackstream.finance.offerings import commands as offerings
from rackstream.finance.votes import commands as votes
from rackstream.invest.holders import commands as holder_commands
from rackstream.invest.portfolios import claim_command
from rackstream.invest.share_loans import commands as share_loans
from rackstream.invest.trades import commands as trades
from rackstream.kit.cli.options import IDS, LOAN_RANKS
from rackstream.kit.cli.run import Run
from rackstream.library import values
from rackstream.library.results import Proposal
from rackstream.library.running.orders import Order
from rackstream.library.running.runner import Runner
from rackstream.library.values import (
    AccountName,
    Amount,
    ClusterName,
    Count,
    File,
    LeaseName,
    OfferName,
    Time,
    each,
    keywords,
    optional,
)
from rackstream.sell.leases import commands as leases

CLAIM_ONE_CLUSTER: Final = "To claim from one cluster, use claim(cluster=…)"


class InvestingVerbs:
    """A part of `PlatformClient`. Each keyword means what the command's flag of that name means."""

    _runner: Runner

    @keywords()
    def buy(
        self,
        cluster_id: ClusterName,
        shares: Amount | None = None,
        *,
        dollars: Amount | None = None,
        price: Amount | None = None,
        hours: Count = trades.DEFAULT_HOURS,
        min_shares: Amount | None = None,
        taker: AccountName | None = None,
        again: bool = False,
    ) -> Order:
        """Buy shares, by number or by amount in `dollars`. With `price`, post an offer instead."""
        terms = self._trade_terms(
            cluster_id,
            shares=shares,
            dollars=dollars,
            price=price,
            hours=hours,
            min_shares=min_shares,
            taker=taker,
            again=again,
        )
        return self._runner.order(trades.buy, **terms)

    @keywords()
    def sell(
        self,
        cluster_id: ClusterName,
        shares: Amount | None = None,
        *,
        dollars: Amount | None = None,
        price: Amount | None = None,
        hours: Count = trades.DEFAULT_HOURS,
        min_shares: Amount | None = None,
        taker: AccountName | None = None,
        again: bool = False,
    ) -> Order:
        """Sell shares, by number or by amount in `dollars`. With `price`, post an offer instead.

        `shares="all"` sells all that you have not pledged.
        """
        if str(shares).lower() == "all":
            shares = self._free_shares(cluster_id)
        terms = self._trade_terms(
            cluster_id,
            shares=shares,
            dollars=dollars,
            price=price,
            hours=hours,
            min_shares=min_shares,
            taker=taker,
            again=again,
        )
        return self._runner.order(trades.sell, **terms)

    @keywords()
    def sell_list(
        self,
        cluster_id: ClusterName,
        file: File,
        *,
        price: Amount,
        hours: Count = trades.LIST_HOURS,
        layout: str = "",
    ) -> Order:
        """Make a private offer to each investor of a spreadsheet, with `wallet` and `shares`.

        The call is safe to repeat, and renews only what is unpaid. The outcome's `details` list the
        `investors`, and what each has paid.
        """
        return self._runner.order(
            trades.sell_list,
            cluster_id=self._runner.cluster_id(cluster_id),
            file=values.file("file", file),
            price=values.dollars("price", price),
            hours=values.count("hours", hours, trades.OFFER_HOURS),
            layout=Layout.parse(values.text("layout", layout), "layout"),
        )

    @keywords()
    def cancel(self, offer: OfferName) -> Order:
        """Withdraw the rest of your offer to buy or sell shares."""
        return self._runner.order(trades.cancel, values.identifier("offer", offer))

    def _free_shares(self, cluster: ClusterName) -> Decimal:
        cluster_id = self._runner.cluster_id(cluster)

        async def read(run: Run) -> int:
            account = await (await run.platform.share(cluster_id)).account_state(run.address)
            return account.balance - account.encumbered

        if (units := self._runner.fetch(read)) <= 0:
            raise InvalidInput(f"you have no unpledged shares of cluster {cluster_id}", value=0)
        return Decimal(units) / UNIT

    def _trade_terms(self, cluster_id: ClusterName, **given: object) -> trades.TradeTerms:
        return trades.TradeTerms(
            cluster_id=self._runner.cluster_id(cluster_id),
            shares=optional(values.shares, "shares", given["shares"]),
            dollars=optional(values.dollars, "dollars", given["dollars"]),
            price=optional(values.dollars, "price", given["price"]),
            hours=values.count("hours", given["hours"], trades.OFFER_HOURS),
            min_shares=optional(values.shares, "min_shares", given["min_shares"]),
            taker=optional(values.address, "taker", given["taker"]),
            again=values.switch("again", given["again"]),
        )

    @keywords()
    def subscribe(
        self,
        cluster_id: ClusterName,
        shares: Amount,
        *,
        investor: AccountName | None = None,
        in_all: bool = False,
        prospectus: File | None = None,
        again: bool = False,
    ) -> Order:
        """Pay for whole shares of a cluster that is still to be built.

        With `in_all`, `shares` includes your earlier subscriptions, so the call is safe to repeat.
        """
        return self._runner.order(
            offerings.subscribe,
            cluster_id=self._runner.cluster_id(cluster_id),
            shares=values.count("shares", shares, offerings.WHOLE_SHARES),
            investor=optional(values.address, "investor", investor),
            in_all=values.switch("in_all", in_all),
            prospectus=optional(values.file, "prospectus", prospectus),
            again=values.switch("again", again),
        )

    @keywords()
    def unsubscribe(self, cluster_id: ClusterName) -> Order:
        """Withdraw your subscription, and get your money back."""
        return self._runner.order(offerings.unsubscribe, self._runner.cluster_id(cluster_id))

    @keywords()
    def lend(
        self,
        cluster_id: ClusterName,
        dollars: Amount | None = None,
        *,
        total: Amount | None = None,
        loan: Count | None = None,
        despite_change: bool = False,
        part_refinancing: bool = False,
        again: bool = False,
    ) -> Order:
        """Lend dollars to a cluster. If it has several loans, pass the loan's rank as `loan`.

        `total` instead of `dollars` includes what you lent before, so the call is safe to repeat.
        Lending the same `dollars` within five days needs `again`.
        """
        return self._runner.order(
            loans.fund,
            cluster_id=self._runner.cluster_id(cluster_id),
            rank=optional(values.count, "loan", loan, LOAN_RANKS),
            amount=optional(values.dollars, "dollars", dollars),
            total=optional(values.dollars, "total", total),
            despite_change=values.switch("despite_change", despite_change),
            part_refinancing=values.switch("part_refinancing", part_refinancing),
            again=values.switch("again", again),
        )

    @keywords()
    def claim(
        self, owner: AccountName | None = None, *, cluster: ClusterName | None = None
    ) -> Order:
        """Pay an account its claimable income, proceeds, loan payments and refunds.

        This covers all clusters, unless you name a `cluster`.
        """
        try:
            holder = optional(values.address, "owner", owner)
        except InvalidInput as error:
            raise InvalidInput(f"{error.message}. {CLAIM_ONE_CLUSTER}", value=error.value) from None
        cluster_ids = () if cluster is None else (ClusterId(self._runner.cluster_id(cluster)),)
        return self._runner.order(
            claim_command.claim, cluster_ids=cluster_ids, owner=holder, assigned_to=None
        )

    @keywords()
    def transfer(
        self, cluster_id: ClusterName, to: AccountName, shares: Amount, *, again: bool = False
    ) -> Order:
        """Give shares to an admitted account. You keep the income that they have earned so far."""
        return self._runner.order(
            holder_commands.transfer,
            cluster_id=self._runner.cluster_id(cluster_id),
            to=values.address("to", to),
            amount=values.shares("shares", shares),
            again=values.switch("again", again),
        )

    @keywords()
    def borrow(
        self,
        offer: OfferName,
        dollars: Amount,
        *,
        shares: Amount | None = None,
        borrower: AccountName | None = None,
        again: bool = False,
    ) -> Order:
        """Borrow dollars against your shares, from an offer that `share_loans` lists."""
        return self._runner.order(
            share_loans.borrow,
            offer=values.identifier("offer", offer),
            dollars=values.dollars("dollars", dollars),
            shares=optional(values.shares, "shares", shares),
            borrower=optional(values.address, "borrower", borrower),
            again=values.switch("again", again),
        )

    @keywords()
    def repay(
        self,
        cluster_id: ClusterName,
        dollars: Amount | None = None,
        *,
        borrower: AccountName | None = None,
        again: bool = False,
    ) -> Order:
        """Repay `dollars` of your loan against a cluster's shares, or by default the whole loan."""
        return self._runner.order(
            share_loans.repay,
            cluster_id=self._runner.cluster_id(cluster_id),
            dollars=optional(values.dollars, "dollars", dollars),
            borrower=optional(values.address, "borrower", borrower),
            again=values.switch("again", again),
        )

    @keywords()
    def rent(
        self,
        offer: OfferName,
        gpus: Count,
        hours: Count,
        *,
        start: Time | None = None,
        terms: File | None = None,
        ssh_key: File | None = None,
        again: bool = False,
    ) -> Order:
        """Rent GPUs for some hours, from an offer that `leases` lists."""
        return self._runner.order(
            leases.rent,
            offer_id=values.identifier("offer", offer),
            gpus=values.count("gpus", gpus, leases.GPU_COUNTS),
            hours=values.count("hours", hours, leases.LEASE_HOURS),
            start=optional(values.time, "start", start),
            terms=optional(values.file, "terms", terms),
            ssh_key=optional(values.file, "ssh_key", ssh_key),
            again=values.switch("again", again),
        )

    @keywords()
    def extend(
        self, lease: LeaseName, hours: Count, *, offer: OfferName | None = None, again: bool = False
    ) -> Order:
        """Rent the hours after your lease, by default from the cheapest offer. Your files stay."""
        return self._runner.order(
            leases.extend,
            lease_id=values.lease_id(lease),
            hours=values.count("hours", hours, leases.LEASE_HOURS),
            offer_id=optional(values.identifier, "offer", offer),
            again=values.switch("again", again),
        )

    @keywords()
    def end_lease(self, lease: LeaseName) -> Order:
        """End your lease early. The remaining rent is refunded, less the offer's fee."""
        return self._runner.order(leases.end, values.lease_id(lease))

    @keywords()
    def delegate(self, cluster_id: ClusterName, to: AccountName | None = None) -> Order:
        """Activate your shares' voting power for yourself, or delegate it to the account `to`."""
        delegate = optional(values.address, "to", to)
        return self._runner.order(votes.delegate, self._runner.cluster_id(cluster_id), delegate)

    @keywords(object="object_to")
    def propose(
        self,
        cluster_id: ClusterName,
        *,
        sponsor: AccountName | None = None,
        payee: AccountName | None = None,
        deliver_by: Time | None = None,
        operator: AccountName | None = None,
        transfer_agent: AccountName | None = None,
        replace_transfer_agent: AccountName | None = None,
        cancel_transfers: Count | None = None,
        dismiss_operator: AccountName | None = None,
        dismiss_transfer_agent: AccountName | None = None,
        related_party: AccountName | None = None,
        unblock_loan: Count | None = None,
        agree: str | Sequence[str] = (),
        object_to: str | Sequence[str] = (),
        trustee: AccountName | None = None,
        document: str | None = None,
        text: str = "",
    ) -> Order:
        """Put changes to the vote, with the options of `rackstream vote propose`."""
        return self._runner.order(
            votes.propose,
            cluster_id=self._runner.cluster_id(cluster_id),
            sponsor=optional(values.address, "sponsor", sponsor),
            payee=optional(values.address, "payee", payee),
            deliver_by=optional(values.time, "deliver_by", deliver_by),
            operator=optional(values.address, "operator", operator),
            transfer_agent=optional(values.address, "transfer_agent", transfer_agent),
            replace_transfer_agent=optional(
                values.address, "replace_transfer_agent", replace_transfer_agent
            ),
            cancel_transfers=optional(values.count, "cancel_transfers", cancel_transfers, IDS),
            dismiss_operator=optional(values.address, "dismiss_operator", dismiss_operator),
            dismiss_transfer_agent=optional(
                values.address, "dismiss_transfer_agent", dismiss_transfer_agent
            ),
            related_party=optional(values.address, "related_party", related_party),
            unblock_loan=optional(values.count, "unblock_loan", unblock_loan, LOAN_RANKS),
            agree=each(values.text, "agree", agree),
            object_to=each(values.text, "object_to", object_to),
            trustee=optional(values.address, "trustee", trustee),
            document=optional(values.reference, "document", document),
            text=values.text("text", text),
        )

    @keywords()
    def vote(self, cluster_id: ClusterName, proposal: str | Proposal, choice: str) -> Order:
        """Vote "for" or "against" a proposal, or "abstain"."""
        return self._runner.order(
            votes.cast,
            cluster_id=self._runner.cluster_id(cluster_id),
            proposal=values.identifier("proposal", proposal),
            choice=values.choice("choice", choice, votes.CHOICES),
        )

    @keywords()
    def withdraw_proposal(self, cluster_id: ClusterName, proposal: str | Proposal) -> Order:
        """Withdraw your proposal before voting begins."""
        proposal_id = values.identifier("proposal", proposal)
        return self._runner.order(votes.withdraw, self._runner.cluster_id(cluster_id), proposal_id)

    @keywords()
    def execute_proposal(self, cluster_id: ClusterName, proposal: str | Proposal) -> Order:
        """Record the result of a won vote, which starts any notice period."""
        proposal_id = values.identifier("proposal", proposal)
        return self._runner.order(votes.execute, self._runner.cluster_id(cluster_id), proposal_id)

    @keywords()
    def complete_proposal(self, cluster_id: ClusterName, proposal: str | Proposal) -> Order:
        """Make the changes of an executed proposal. In a sale, the buyer pays its price."""
        proposal_id = values.identifier("proposal", proposal)
        return self._runner.order(votes.complete, self._runner.cluster_id(cluster_id), proposal_id)

    @keywords()
    def enforce(
        self, cluster_id: ClusterName, dollars: Amount, *, loan: Count | None = None
    ) -> Order:
        """Place the first bid for a cluster that is in default, which opens its auction."""
        return self._runner.order(
            auctions.enforce,
            cluster_id=self._runner.cluster_id(cluster_id),
            amount=values.dollars("dollars", dollars),
            rank=optional(values.count, "loan", loan, LOAN_RANKS),
        )

    @keywords()
    def bid(self, cluster_id: ClusterName, dollars: Amount, *, again: bool = False) -> Order:
        """Bid for a cluster in its auction. The bid is paid at once."""
        return self._runner.order(
            auctions.bid,
            cluster_id=self._runner.cluster_id(cluster_id),
            amount=values.dollars("dollars", dollars),
            again=values.switch("again", again),
        )

    @keywords()
    def cure(self, cluster_id: ClusterName, *, pay_rest: bool = False) -> Order:
        """Pay a late loan from the cluster's pending funds, and end its forced auction.

        With `pay_rest`, you pay what is still missing. You do not get it back. If money is moved
        first, `send` then raises NewTerms: print the order for the exact amount, and send it again.
        """
        return self._runner.order(
            auctions.cure,
            cluster_id=self._runner.cluster_id(cluster_id),
            rank=None,
            pay_rest=values.switch("pay_rest", pay_rest),
        )

    @keywords()
    def close_auction(self, cluster_id: ClusterName) -> Order:
        """Take the next step that ends a cluster's auction. Keepers do this too.

        A forced sale takes two orders: the last call, and the closing one to four days later.
        `auction(cluster_id).running` has the next step and its dates.
        """
        return self._runner.order(auctions.close, self._runner.cluster_id(cluster_id))

    @keywords()
    def withdraw_bid(self, cluster_id: ClusterName) -> Order:
        """Withdraw the money of your losing bids."""
        return self._runner.order(
            auctions.withdraw, self._runner.cluster_id(cluster_id), owner=None
        )

    @keywords()
    def refinance(
        self,
        cluster_id: ClusterName,
        *,
        rate_bps: Count | None = None,
        periods: Count | None = None,
        lend_until: Time | None = None,
        loan: Count | None = None,
        principal: Amount | None = None,
        repayment: Literal["level", "equal", "end"] = "level",
        grace_days: Count | None = None,
        agent: AccountName | None = None,
        without_refinancing: bool = False,
        beyond_income: bool = False,
        outside_agent: bool = False,
    ) -> Order:
        """Propose a new loan that repays an old one, as `rackstream loan refinance` does.

        `rate_bps`, `periods` and `lend_until` are required. The grace period stays as it is,
        unless you give `grace_days`.
        """
        return self._runner.order(
            loans.refinance,
            cluster_id=self._runner.cluster_id(cluster_id),
            rank=optional(values.count, "loan", loan, LOAN_RANKS),
            principal_usd6=optional(values.dollars, "principal", principal),
            rate_bps=values.count("rate_bps", rate_bps, loans.RATES_BPS),
            periods=values.count("periods", periods, loans.PERIODS),
            repayment=values.choice("repayment", repayment, loans.REPAYMENTS),
            lend_until=values.time("lend_until", lend_until),
            grace_days=optional(values.count, "grace_days", grace_days, loans.GRACE_DAYS),
            agent=optional(values.address, "agent", agent),
            without_refinancing=values.switch("without_refinancing", without_refinancing),
            beyond_income=values.switch("beyond_income", beyond_income),
            outside_agent=values.switch("outside_agent", outside_agent),
        )
