"""Defines the command `rackstream offering`."""

import shlex
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from rackstream.domain.errors import ChainError, InvalidInput, PeerUnavailable
from rackstream.domain.formatting import counted, price
from rackstream.finance.offerings.payment_options import WantedPayment, payment_options
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import InputFile, Wallet, cluster_argument

if TYPE_CHECKING:
    from rackstream.chain.sending.plans import Sent
    from rackstream.domain.types import Address
    from rackstream.finance.offerings.creation import Offered
    from rackstream.kit.cli.run import Run
    from rackstream.own.clusters.cluster_file import ClusterFile

WHOLE_SHARES: Final = (1, 2**48 - 1)

offering: Final = Noun("offering", "Sell and buy a cluster’s shares before its GPUs are bought.")

_file_option: Final = click.option(
    "--file",
    "path",
    type=InputFile(),
    required=True,
    help="The cluster and its offering, in TOML or JSON: see docs/raise.md.",
)


_prospectus_option: Final = click.option(
    "--prospectus", type=InputFile(), help="Stop unless this file has the hash that is on chain."
)


@offering.reads("list")
async def list_offerings(run: Run) -> None:
    """List all offerings with price, progress and state."""
    from rackstream.chain.plan import NEXT_BLOCK
    from rackstream.finance.offerings.messages import OfferingPage
    from rackstream.finance.offerings.reader.offerings import OfferingReader
    from rackstream.finance.offerings.schemas import offerings_answer
    from rackstream.finance.offerings.tables import offerings_table
    from rackstream.own.clusters.reader.figures import cluster_page
    from rackstream.own.income.reader import newest_block

    chain = await newest_block(run.platform)
    now = await run.platform.now()
    reader = OfferingReader(run.platform)
    offered = await reader.offered(chain.block.number)
    pages = []
    for cluster_id in offered:
        try:
            if found := await reader.read(cluster_id, NEXT_BLOCK):
                pages.append(OfferingPage(found, await cluster_page(chain, cluster_id), now))
        except ChainError as error:
            # A sponsor's broken Vehicle must not hide the other offerings.
            run.warn(f"Cluster {cluster_id} is left out: {error.message}")
    run.show(
        offerings_answer(chain.block, len(offered), None, pages),
        offerings_table(pages) if pages else "No shares are offered.",
    )


@offering.reads("view")
@cluster_argument
@_prospectus_option
async def view(run: Run, cluster_id: int, prospectus: Path | None = None) -> None:
    """Show an offering’s terms, and where the investors’ money is."""
    from rackstream.finance.offerings.messages import OfferingPage
    from rackstream.finance.offerings.reader.terms import (
        read_offering,
        read_terms,
        require_prospectus,
    )
    from rackstream.finance.offerings.schemas import offering_answer
    from rackstream.finance.offerings.tables import facts_table, money_table
    from rackstream.own.clusters.reader.figures import cluster_page
    from rackstream.own.income.reader import newest_block

    found = await read_offering(run.platform, cluster_id)
    chain = await newest_block(run.platform)
    page = OfferingPage(found, await cluster_page(chain, cluster_id), await run.platform.now())
    if prospectus is not None:
        require_prospectus(prospectus, found)
        run.warn(f"{prospectus} is the prospectus.")
    terms = await read_terms(run.platform, found)
    progress = [page.acceptance] if found.awaits_gpus else []
    progress += [page.explanation] if found.has_ended_badly else []
    tables = facts_table(page, terms), money_table(page)
    run.show(offering_answer(chain.block, page, terms), *tables, *progress)
    for warning in page.warnings:
        run.warn(warning)


@offering.spends("subscribe", signer="the account that pays")
@cluster_argument
@click.option(
    "--shares", type=click.IntRange(*WHOLE_SHARES), required=True, help="Number of whole shares."
)
@click.option(
    "--investor",
    type=Wallet(),
    help="The recipient of the shares and any refund. Default: the payer.",
)
@click.option(
    "--in-all",
    is_flag=True,
    help="--shares includes the investor’s earlier subscriptions. Only the rest is paid for.",
)
@_prospectus_option
async def subscribe(
    run: Run,
    cluster_id: int,
    shares: int,
    investor: Address | None,
    in_all: bool,
    again: bool,
    prospectus: Path | None = None,
) -> None:
    """Pay for shares of an offered cluster.

    Your money stays in escrow until the offering has sold its shares. The supplier then gets an
    advance, which you can lose if the supplier does not deliver. The supplier gets the rest as GPUs
    pass a test. If you may not hold this many shares, the command pays nothing and says how many
    you can buy.
    """
    from rackstream.domain.terms import restatement
    from rackstream.finance.offerings import plans
    from rackstream.finance.offerings.reader.terms import (
        read_offering,
        read_terms,
        require_prospectus,
    )

    platform = run.platform
    found = await read_offering(platform, cluster_id)
    if prospectus is not None:
        require_prospectus(prospectus, found)
    plan = await plans.subscribe(platform, run.address, cluster_id, shares, investor, in_all=in_all)
    heading = f"Cluster {cluster_id} ({await (await platform.share(cluster_id)).name()}) offers:"
    offered = [term.order_term for term in await read_terms(platform, found)]
    terms = [restatement(heading), *offered, *plan.terms]
    sent = await run.send(replace(plan, terms=list(dict.fromkeys(terms))), again=again)
    for event in sent.events(platform.contract("Offering"), "SharesSubscribed"):
        count = event.fields["shares"]
        who = event.fields["investor"]
        paid = count * found.terms.price_usd6
        text = f"{price(paid)} paid for {counted(count, 'share')}, reserved for {who}"
        run.say(text, investor=who, shares=count, paidUsd6=paid)


@offering.idempotent("unsubscribe", signer="the investor")
@cluster_argument
async def unsubscribe(run: Run, cluster_id: int) -> None:
    """Cancel your subscription and get the whole price back.

    This is possible until two days before subscriptions close.
    """
    from rackstream.finance.offerings import plans

    sent = await run.send(await plans.unsubscribe(run.platform, run.address, cluster_id))
    contract = plans.offering_of(run.platform, cluster_id)
    shares = sent.events(contract, "SubscriptionWithdrawn")[0].fields["shares"]
    paid = shares * (await contract.terms_of(cluster_id)).price_usd6
    text = f"subscription to {counted(shares, 'share')} cancelled, {price(paid)} paid back"
    run.say(text, shares=shares, refundedUsd6=paid)


@offering.idempotent("refund", signer="anybody")
@cluster_argument
@click.option("--investor", type=Wallet(), help="The investor to pay. Default: the signer.")
@click.option("--all", "everybody", is_flag=True, help="Pay every investor to whom money is due.")
async def refund(run: Run, cluster_id: int, investor: Address | None, everybody: bool) -> None:
    """Pay investors what an offering owes them.

    The offering owes the price of shares that were not issued. If the offering failed, or not all
    hardware was delivered, it also owes the money that the supplier did not get.
    """
    from rackstream.finance.offerings import plans
    from rackstream.kit import multicall

    if everybody and investor is not None:
        raise click.UsageError("--all and --investor cannot be used together")
    if not everybody:
        plan = await plans.refund(run.platform, run.address, cluster_id, investor)
        _say_refunds(run, await run.send(plan))
        return
    plan, calls = await plans.refund_all(run.platform, run.address, cluster_id)
    sent = await multicall.send_all(run, plan)
    refunded = _say_refunds(run, sent)
    missing = [call for owner, call in calls.items() if owner not in refunded]
    await multicall.require_done(run, missing, sent)


@offering.idempotent("create", signer="the registrar", deploys=True, check="sources")
@_file_option
@click.option(
    "--sponsor",
    type=Wallet(),
    help="The account that finalises the terms. Default: the cluster’s sponsor; for a new cluster,"
    " the signer.",
)
@click.option(
    "--trustee",
    type=Wallet(),
    help="The holders’ trustee. Default: the cluster’s trustee; for a new cluster, the signer.",
)
@click.option("--beyond-income", is_flag=True, help="Allow loans that the forecast cannot service.")
async def create(
    run: Run,
    path: Path,
    sponsor: Address | None,
    trustee: Address | None,
    beyond_income: bool = False,
) -> None:
    """Register a cluster for an offering, or open its subscriptions. Run this twice.

    The first run deploys the cluster’s Vehicle, registers the cluster and its share, and appoints
    the trustee. After the sponsor’s `finalize`, the second run compares the terms with the file and
    opens the funding. If the file has the section [owned], that run also pays the token sum for the
    owner’s shares, so that nobody else takes them.
    """
    from rackstream.finance.offerings import creation, owned
    from rackstream.own.clusters import cluster_file, shared_gpus

    cluster = cluster_file.read(path)
    for warning in cluster.warnings():
        run.warn(f"warning: {warning}")
    if cluster.owned:
        issue = owned.OwnedCluster(
            run=run,
            cluster=cluster,
            owner=sponsor or cluster.issuer or run.address,
            file_name=shlex.quote(str(path)),
            trustee=trustee,
            beyond_income=beyond_income,
        )
        waiting = [step.text for step in await issue.advance()]
        if issue.offered:
            _say_vehicle(run, issue.offered)
            waiting += await shared_gpus.read_risks(run.platform, issue.cluster_id)
        run.say("\n".join(waiting) or "nothing was left to do", waiting=waiting)
        return
    arguments = run.platform, run.address, cluster, sponsor, trustee
    sent = await run.send(
        partial(creation.create, *arguments, deployer=run.deployer, beyond_income=beyond_income)
    )
    offered = await creation.find_offered(run.platform, cluster, sponsor)
    assert offered is not None
    cluster_id = offered.cluster_id
    _say_vehicle(run, offered)
    if not sent:
        run.say("nothing was left to do")
    await _compare_gpus(run, cluster, cluster_id)
    if not offered.is_final:
        run.say(
            "Next, the sponsor fixes the terms. Then run this command again.\n  `rackstream"
            f" offering finalize {cluster_id} --file {shlex.quote(str(path))}`"
        )
    elif sent:
        run.say(f"The funding is open: `rackstream offering view {cluster_id}`")


@offering.idempotent("finalize", signer="the sponsor", deploys=True)
@cluster_argument
@_file_option
async def finalize(run: Run, cluster_id: int, path: Path) -> None:
    """Fix the terms of an offering permanently.

    This also deploys a contract for each loan in the file, with its upper limits. Nobody can lend
    until sponsor and trustee open the loan.
    """
    from rackstream.finance.offerings import creation, owned
    from rackstream.finance.offerings.owner_risks import find_direct_cluster, read_owner_risks
    from rackstream.own.clusters import cluster_file

    cluster = cluster_file.read(path)
    for warning in cluster.warnings():
        run.warn(f"warning: {warning}")
    if cluster.owned:
        old_id = await find_direct_cluster(run.platform, cluster, run.address)
        for risk in await read_owner_risks(run.platform, cluster, run.address, moves_from=old_id):
            run.warn(risk)
        cluster = await owned.with_offering(run.platform, cluster, run.address, offered=None)
    arguments = run.platform, run.address, cluster_id, cluster
    if await run.send(partial(creation.finalize, *arguments, deployer=run.deployer)):
        run.say(
            "The terms are fixed. Next, the registrar opens the funding.\n  `rackstream offering"
            f" create --file {shlex.quote(str(path))} --sponsor {run.address}`",
            clusterId=cluster_id,
        )


@offering.idempotent("cancel", signer="the sponsor or the trustee")
@cluster_argument
async def cancel(run: Run, cluster_id: int) -> None:
    """Cancel an offering permanently, so that investors get their money back.

    This is possible until the supplier is paid or the cluster is live.
    """
    from rackstream.finance.offerings import plans

    await run.send(await plans.cancel(run.platform, run.address, cluster_id))
    run.say(
        "The offering is cancelled. Investors get their money back with `rackstream offering"
        f" refund {cluster_id} --all`",
        clusterId=cluster_id,
    )


@offering.idempotent("allot", signer="anybody")
@cluster_argument
async def allot(run: Run, cluster_id: int) -> None:
    """Issue the shares to the investors who paid for them.

    This is possible in the week after subscriptions close. If the rules on who may hold shares
    exclude an investor, remove the cause and run the command again.
    """
    from rackstream.chain.plan import NEXT_BLOCK
    from rackstream.finance.offerings import plans
    from rackstream.finance.offerings.messages import STATE_WORDS, holding_rule
    from rackstream.own.shares.contract import HoldingRefusal

    sent = await run.send(await plans.allot(run.platform, run.address, cluster_id))
    contract = plans.offering_of(run.platform, cluster_id)
    issued = []
    refused = []
    for event in sent.events(contract, "SharesAllotted", "AllotmentRefused"):
        fields = event.fields
        investor = event.fields["investor"]
        if event.name == "SharesAllotted":
            issued.append({"investor": investor, "shares": fields["shares"]})
            run.say(f"{counted(fields['shares'], 'share')} issued to {investor}")
        else:
            shares = (await contract.subscription_of(cluster_id, investor)).shares
            rule = holding_rule(
                HoldingRefusal(fields["refusal"]), fields["limit"], investor, shares
            )
            refused.append({"investor": investor, "reason": rule})
            run.say(f"refused: {rule}")
    state = await contract.state_of(cluster_id, block=NEXT_BLOCK)
    text = f"The offering is {STATE_WORDS[state]}."
    run.say(text, state=state.name.lower(), issued=issued, refused=refused)


@offering.idempotent("pay-supplier", signer="anybody")
@cluster_argument
@click.option("--pay-old-payee", is_flag=True, help="Pay although the payee is being replaced.")
async def pay_supplier(run: Run, cluster_id: int, pay_old_payee: bool) -> None:
    """Pay the supplier what is due from the escrow.

    An advance is due when the shares are sold, and the rest as GPUs pass the acceptance test. If a
    test period has ended, the command first records the result. Recording a failure restarts the
    test. So the command records no failure until a day after the period, in case the GPUs still
    pass.
    """
    from rackstream.finance.offerings import plans
    from rackstream.finance.offerings.acceptance import read_acceptance_now
    from rackstream.finance.offerings.messages import describe_ending, describe_test
    from rackstream.finance.offerings.reader.terms import read_offering
    from rackstream.finance.offerings.reader.vehicles import vehicle_of

    platform = run.platform
    paid = 0
    arguments = platform, run.address, cluster_id
    test = await plans.evaluate_test(*arguments, pay_old_payee=pay_old_payee)
    tested = await run.send(test)
    vehicle = await vehicle_of(platform, cluster_id)
    for event in tested.events(vehicle, "HardwareTested"):
        result = describe_test(event.fields, await vehicle.read("MIN_AVAILABLE_BPS"))
        run.say(f"acceptance test: {result}", hasPassed=event.fields["passed"])
    found = await read_offering(platform, cluster_id)
    is_due = found.releasable_usd6 > 0
    # If there is no test and nothing is due, the contract's refusal explains why.
    if is_due or not (test.steps or test.note):
        payment = await plans.pay_supplier(*arguments, pay_old_payee=pay_old_payee, was_due=is_due)
        sent = await run.send(payment)
        for event in sent.events(platform.contract("Offering"), "MoneyReleased"):
            paid += event.fields["amountUsd6"]
    accepted = found.totals.accepted_gpus
    planned = found.totals.planned_gpus
    run.say(f"accepted: {accepted:,} of {planned:,} GPUs", acceptedGpus=accepted)
    run.say(f"{price(paid)} paid to {found.terms.payee}", paidUsd6=paid, payee=found.terms.payee)
    if found.is_short:
        run.warn(describe_ending(found))
    elif acceptance := await read_acceptance_now(platform, cluster_id):
        run.warn(acceptance.late_risk or acceptance.describe())


@offering.spends("return-funds", signer="the account that pays; usually the supplier")
@cluster_argument
@payment_options("give back")
async def return_funds(
    run: Run, cluster_id: int, amount: int | None, total: int | None, again: bool
) -> None:
    """Return money that the supplier got from an offering, for example after a cancelled order.

    Once the offering has failed or its delivery date has passed, investors can get this money with
    `refund`. Until then, the sponsor and the trustee can use it to pay another supplier.
    """
    from rackstream.finance.offerings import plans

    sent = await WantedPayment(amount, total, again).send(
        run,
        read_paid=partial(plans.returned_by, run.platform, cluster_id, run.address),
        plan_for=partial(plans.return_funds, run.platform, run.address, cluster_id),
        done="given {} back to this offering",
    )
    if sent:
        contract = plans.offering_of(run.platform, cluster_id)
        usd6 = sum(event.fields["amountUsd6"] for event in sent.events(contract, "MoneyReturned"))
        totals = await contract.totals_of(cluster_id)
        kept = totals.released_usd6 - totals.returned_usd6
        text = f"{price(usd6)} given back; the supplier keeps {price(kept)}"
        run.say(text, returnedUsd6=usd6, keptUsd6=kept)


def _say_vehicle(run: Run, offered: Offered) -> None:
    cluster_id = offered.cluster_id
    vehicle = offered.vehicle.address
    run.say(f"cluster {cluster_id}: Vehicle {vehicle}", clusterId=cluster_id, vehicle=vehicle)


async def _compare_gpus(run: Run, cluster: ClusterFile, cluster_id: int) -> None:
    """Give the reporters the cluster's GPUs, and warn if another cluster lists them too."""
    from rackstream.own.clusters import gpu_manifests, shared_gpus

    if cluster.gpus is not None and (urls := await run.platform.reporters.find_urls()):
        try:
            gpu_manifests.submit_to_any(urls, cluster.gpus)
        except (InvalidInput, PeerUnavailable) as error:
            run.warn(f"warning: the GPU manifest was not submitted: {error.message}")
    for risk in await shared_gpus.read_risks(run.platform, cluster_id):
        run.say(risk)


def _say_refunds(run: Run, sent: Sent) -> set[Address]:
    """Print the refunds that were paid, and return their investors."""
    refunds = []
    for event in sent.events(run.platform.contract("Offering"), "InvestorRefunded"):
        refunds.append({name: event.fields[name] for name in ("investor", "payee", "amountUsd6")})
        text = f"{price(event.fields['amountUsd6'])} paid to {event.fields['payee']}"
        run.say(text, refunds=refunds)
    for event in sent.events(run.platform.contract("Enforcement"), "BlockedAccountFrozen"):
        run.warn(f"{event.fields['account']} is lost: its refund waits until it is recovered here.")
    return {paid["investor"] for paid in refunds}
