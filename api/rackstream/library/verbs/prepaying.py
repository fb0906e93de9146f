"""The library's verbs for revenue that is paid in advance."""

from dataclasses import replace

from rackstream.domain.revenue.prepayments import MAX_DAYS
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.run import Run
from rackstream.library import values
from rackstream.library.results import Rows
from rackstream.library.running.orders import Order
from rackstream.library.running.runner import Runner
from rackstream.library.shortcuts.accounts import find_minter
from rackstream.library.values import (
    AccountName,
    Amount,
    ClusterName,
    Count,
    Time,
    keywords,
    optional,
)
from rackstream.own.platform import commands as platform_commands
from rackstream.own.platform.plans import mint
from rackstream.sell.prepayments import commands
from rackstream.sell.prepayments.plans import Draft, plan_deposit, refund_choice, with_defaults
from rackstream.sell.prepayments.schemas import ListedPrepayment


class PrepayingVerbs:
    """A part of `PlatformClient`."""

    _runner: Runner

    @keywords()
    def prepay(
        self,
        cluster_id: ClusterName,
        dollars: Amount,
        *,
        days: Count,
        ref: str = "",
        start: Time | None = None,
        refund_to: AccountName | None = None,
        no_refund: bool = False,
        again: bool = False,
    ) -> Order:
        """Pay revenue in advance. It is released to the cluster evenly over `days`.

        Nobody can cancel it, and outages are not refunded. On a local chain, missing test dollars
        are minted.

        Args:
            ref: Such as an invoice's number. It becomes public. Your account pays it only once,
                also across `pay` and imports.
            start: The start of the period, in UTC. Default: now.
            refund_to: Gets the unearned part if the cluster is sold. Default: you, unless you have
                a role in the cluster.
            no_refund: After a sale, the cluster keeps the rest.
            again: Pay even if this looks like an earlier payment.
        """
        draft = Draft(
            cluster_id=self._runner.cluster_id(cluster_id),
            usd6=values.dollars("dollars", dollars),
            days=values.count("days", days, (1, MAX_DAYS)),
            reference=values.reference("ref", ref),
            starts_at=optional(values.time, "start", start),
            refund_to=refund_choice(
                optional(values.address, "refund_to", refund_to),
                no_refund=values.switch("no_refund", no_refund),
            ),
        )
        return self._runner.order(_prepay, draft, again=values.switch("again", again))

    @keywords()
    def prepayments(self, cluster_id: ClusterName) -> Rows[ListedPrepayment]:
        """List a cluster's prepaid revenue: who paid, for which period, and what is left."""
        printout = self._runner.read(commands.list_prepayments, self._runner.cluster_id(cluster_id))
        return Rows(ListedPrepayment, printout.rows("prepayments"))

    @keywords()
    def refund_prepayments(self, cluster_id: ClusterName) -> Order:
        """Refund the unearned part of your prepayments to a cluster that was sold or retired."""
        return self._runner.order(commands.refund_prepayments, self._runner.cluster_id(cluster_id))

    def add_prepayments(self) -> Order:
        """Add the contract that `prepay` needs to a platform from before contract release 0.8.0."""
        return self._runner.order(platform_commands.add_prepayments)


async def _mint_and_prepay(run: Run, draft: Draft, again: bool) -> None:
    platform = run.platform
    missing_usd6 = draft.usd6 - await platform.stablecoin.balance_of(run.address)
    if missing_usd6 > 0 and (minter := await find_minter(platform)):
        new = await with_defaults(platform, run.address, draft)
        draft = replace(draft, starts_at=new.starts_at)
        deposit = await plan_deposit(platform, draft.cluster_id, new)
        if deposit.steps:
            minting = await mint(platform, minter.address, run.address, missing_usd6)
            later = [step.text for step in deposit.steps]
            # Planning the deposit again would not give the steps that mint.
            plan = replace(deposit, steps=minting.steps, later=later, replan=None)
            await run.send(plan, again=again, signer=minter)
    await commands.send_prepayment(run, draft, again=again)


_prepay = Verb("prepay", _mint_and_prepay, commands.prepay.needs)
