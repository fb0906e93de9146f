"""The things that can happen in a story. Each act draws its details from its turn's dice, and from
what the readers show. To add one, write a function and give it a weight."""

import random
import re
from decimal import Decimal
from typing import NamedTuple

from rackstream.chain import roles
from tests.stories.cash import portfolio_cash, transfers
from tests.stories.findings import DUST, USD
from tests.stories.rules.advice import check_advice, check_offers
from tests.stories.story import DIRECT, INVESTORS, OFFERED, PLANNED

PLEDGE_TAKER = "TEST::14"
_BUSINESS = [
    *[{"rent": 2.5}] * 3,
    {"rent": 9},
    {"rent": 0.9},
    {"revenue": 0},
    {"uptime": 0, "rent": 2},
    None,
    None,
]
"""How the clusters do while days pass. None: nobody reports."""


class Turn(NamedTuple):
    dice: random.Random
    cluster: int
    actor: str


def _draw_holder(story, dice, cluster, *, besides=None):
    """Draw an investor with shares, and a number of them that is often all."""
    share = story.contract("ClusterShare", cluster).functions
    held = {name: share.balanceOf(story.address(name)).call() for name in INVESTORS}
    name = dice.choice([name for name in held if held[name] and name != besides] or ["ann"])
    part = dice.choice([1, 1, 0.5, 0.1, dice.random()])
    return name, int(held[name] * part) / USD


def _draw_counterparty(story, turn):
    return _draw_holder(story, turn.dice, turn.cluster, besides=turn.actor)


def pass_days(story, turn):
    business = turn.dice.choice(_BUSINESS)
    if business and (running := story.running_clusters()):
        story.shortcut("simulate", running, turn.dice.choice([1, 2, 4, 11, 31]), **business)
    else:
        story.shortcut("advance", days=turn.dice.choice([11, 31, 64]))
    if story.command("issuer", f"offering allot {PLANNED}"):
        story.command("issuer", f"offering pay-supplier {PLANNED}")


def trade(story, turn):
    dice, cluster, buyer = turn
    seller, shares = _draw_counterparty(story, turn)
    price = dice.choice([35, 80, 99.99, 100, 140])
    maker, taker = dice.sample([(seller, "sell"), (buyer, "buy")], 2)
    story.order(*maker, cluster, shares, price=price, hours=dice.choice([24, 720]), again=True)
    if dice.random() < 0.8:
        story.order(*taker, cluster, round(shares * dice.choice([1, 1, 0.3]), 6), again=True)


def cancel_offer(story, turn):
    if offers := story.platform.balance(story.address(turn.actor)).offers:
        story.order(turn.actor, "cancel", offers[0].offer_id)


def give_shares(story, turn):
    giver, shares = _draw_counterparty(story, turn)
    story.order(giver, "transfer", turn.cluster, story.accounts[turn.actor], shares, again=True)


def give_loan(story, turn):
    """A lender passes on its part of a cluster's loan. No verb does that."""
    token_abi = story.contract("Stablecoin").abi
    for loan in story.platform.loans(OFFERED):
        vault = story.platform.web3.eth.contract(loan.loan, abi=token_abi).functions
        for name in INVESTORS:
            lender = story.address(name)
            if name != turn.actor and (held := vault.balanceOf(lender).call()):
                thirds = turn.dice.choice([1, 3])
                story.findings.log.append(
                    f"{name}: gives {thirds}/3 of {loan.name} to {turn.actor}"
                )
                transfer = vault.transfer(story.address(turn.actor), held * thirds // 3)
                transfer.transact({"from": lender})
                return


def subscribe(story, turn):
    if turn.dice.random() < 0.8:
        story.order(turn.actor, "subscribe", PLANNED, turn.dice.choice([10, 60, 150]), again=True)
    else:
        story.order(turn.actor, "unsubscribe", PLANNED)


def borrow(story, turn):
    dice, cluster, lender = turn
    borrower, shares = _draw_counterparty(story, turn)
    limit = dice.choice([10, 40, 90])
    dollars = max(int(shares * limit), 1)
    terms = f"--dollars {2 * dollars} --limit {limit} --rate-bps {dice.choice([0, 1200])}"
    story.command(lender, f"share-loan offer {cluster} {terms} --notice-days 7 --hours 720 --again")
    story.command("issuer", f"share-loan admit {cluster} --borrower {story.accounts[borrower]}")
    offers = story.platform.share_loans(cluster).offers
    if own := [offer for offer in offers if offer.maker == story.address(lender)]:
        story.order(borrower, "borrow", own[-1].offer_id, dollars, again=True)


def change_share_loan(story, turn):
    """One of the things that can happen to an open loan against shares."""
    dice = turn.dice
    name_of = {story.address(name): name for name in INVESTORS}
    loans = [
        loan
        for cluster in (OFFERED, DIRECT)
        for loan in story.platform.share_loans(cluster).share_loans
        if loan.holder in name_of and loan.lender in name_of
    ]
    if not loans:
        borrow(story, turn)
        return
    loan = dice.choice(loans)
    borrower = name_of[loan.holder]
    lender = name_of[loan.lender]
    named = f"{loan.cluster_id} --borrower {loan.borrower}"
    third = loan.debt_usd6 // 3 // USD + 1
    match dice.choice(["repay", "repay", "collect", "call", "sell", "sell", "forgive", "assign"]):
        case "repay":
            story.order(borrower, "repay", loan.cluster_id, dice.choice([None, third]), again=True)
        case "sell":
            price = dice.choice([30, 120])
            shares = loan.collateral_units // dice.choice([1, 3]) / USD
            story.command(borrower, f"share-loan set-price {loan.cluster_id} --price {price}")
            story.command(turn.actor, f"share-loan buy {named} --shares {shares:f} --again")
        case "forgive":
            amount = dice.choice(["", f"--dollars {third}"])
            story.command(lender, f"share-loan forgive {named} {amount}")
        case "assign":
            story.command(lender, f"share-loan assign {named} --to {story.accounts[turn.actor]}")
        case verb:
            story.command(lender, f"share-loan {verb} {named}")


def claim(story, turn):
    name = turn.actor
    check_equal = story.findings.check_equal
    cash_before = transfers(story, name).total()
    before = story.platform.portfolio(story.address(name))
    if story.order(name, "claim"):
        after = story.platform.portfolio(story.address(name))
        gains = (held.total.current_gain_usd6 or 0 for held in (after, before))
        check_equal("a claim changes no gain", *gains, name, slack=USD)
    paid = transfers(story, name).total() - cash_before
    check_equal("a claim pays what is claimable", paid, before.claimable_usd6, name, slack=USD)


def rent(story, turn):
    story.order("issuer", "offer_gpus", turn.cluster, 1, 240, 2.2, again=True)
    if offers := story.platform.leases().offers:
        hours = turn.dice.choice([5, 100])
        story.order(turn.actor, "rent", offers[-1].offer_id, 1, hours, again=True)


def pay_revenue(story, turn):
    dice, cluster, customer = turn
    if dice.random() < 0.6:
        story.order(customer, "prepay", cluster, 3_000, days=dice.choice([10, 365]), again=True)
    else:
        dollars = dice.choice([200, 9_000])
        story.order("issuer", "pay", cluster, dollars, one_off=dice.random() < 0.5)


def do_chores(story, turn):
    """Do a part of what a keeper and the officers would."""
    dice, cluster, _ = turn
    chores = [
        f"income {verb} {cluster}" for verb in ("distribute", "withdraw-costs", "pay-holders")
    ]
    for line in dice.sample([*chores, f"loan claim {OFFERED}"], 2):
        story.command("issuer", line)
    story.command("issuer", f"auction close {OFFERED}")
    if dice.random() < 0.3:
        draw = f"--dollars 20 --payee TEST::18 --reference r{len(story.findings.log)}"
        officer = "trustee" if cluster == OFFERED else "issuer"
        story.command(officer, f"cluster draw-reserve {cluster} {draw}")


def change_cluster_loan(story, turn):
    """Cure, bid for, enforce, repay or refinance the offered cluster's loans."""
    dice, _, actor = turn
    auction = story.findings.attempt("auction", story.platform.auction, OFFERED)
    if auction and auction.running and dice.random() < 0.3:
        story.order(actor, "cure", OFFERED, pay_rest=True)
    elif auction and auction.running:
        dollars = auction.running.min_bid_usd6 // USD + dice.choice([1, 40_000, 90_000])
        story.order(actor, "bid", OFFERED, dollars, again=True)
    elif dice.random() < 0.5:
        story.shortcut("advance", days=62)
        for name in INVESTORS:
            _follow_notices(story, name, about="enforce")
    elif dice.random() < 0.5:
        dollars = dice.choice([500, 20_000, 70_000])
        story.command(actor, f"loan repay {OFFERED} --amount {dollars} --again")
    else:
        _refinance(story, actor)


def force_sale(story, turn):
    """Lenders enforce while offers are open, and somebody bids. Then the parties follow their
    notices, at times too late: the last call, the closing, or the end without a sale."""
    dice, _, actor = turn
    if not story.platform.loans(OFFERED) or OFFERED not in story.running_clusters():
        return
    story.shortcut("advance", days=62)
    story.order(actor, "buy", OFFERED, 5, price=20, hours=720, again=True)
    terms = "--dollars 500 --limit 10 --rate-bps 0 --notice-days 7 --hours 720"
    story.command(actor, f"share-loan offer {OFFERED} {terms} --again")
    for name in INVESTORS:
        _follow_notices(story, name, about="enforce")
    check_offers(story)
    for days in (29, *dice.choices([1, 1, 1, 2, 5], k=3)):
        running = story.platform.auction(OFFERED).running
        if running is None:
            return
        if days == 29 or dice.random() < 0.2:
            story.order(actor, "bid", OFFERED, running.min_bid_usd6 // USD + 1, again=True)
        story.shortcut("advance", days=days)
        check_advice(story)
        _follow_notices(story, actor, about="auction close")


def change_operator(story, turn):
    """The direct cluster passes between issuer and deputy. The old one keeps what it had earned."""
    role = roles.over(roles.OPERATOR, DIRECT)
    is_in_office = story.contract("Authority").functions.hasRole
    old, new = sorted(
        ["issuer", "deputy"], key=lambda name: not is_in_office(role, story.address(name)).call()[0]
    )
    if DIRECT not in story.running_clusters():
        return
    story.order("issuer", "pay", DIRECT, turn.dice.choice([50, 2_000]))
    *_, account = story.contract("Waterfall").functions.operatorAccounts(DIRECT).call()
    _, cost, _, assigned, paid, _ = account
    who = story.accounts
    story.command("issuer", f"cluster appoint {DIRECT} --power operator --who {who[new]}")
    story.command("issuer", f"cluster dismiss-operator {DIRECT} --who {who[old]}")
    if turn.dice.random() < 0.6:
        balance_of = story.contract("Stablecoin").functions.balanceOf(story.address(old))
        before = balance_of.call()
        story.command(new, f"income withdraw-costs {DIRECT}")
        _follow_notices(story, old, about="withdraw-costs")
        is_paid = balance_of.call() - before >= min(cost, assigned) - paid - DUST
        story.findings.check(is_paid, "a former operator keeps its pay", old)


def _refinance(story, lender):
    terms = "--rate-bps 800 --periods 36 --lend-until DATE --beyond-income"
    if not story.command("issuer", f"loan refinance {OFFERED} {terms}"):
        return
    # The request, the wait for the vote, the vote, and its execution.
    for days in (1, 4, 7, 1):
        for name in reversed(story.accounts):
            _follow_notices(story, name, about="consent|vote")
        story.shortcut("simulate", story.running_clusters(), days, rent=2.5)
    story.order(lender, "lend", OFFERED, total=70_000, loan=2)


def propose(story, turn):
    holder, _ = _draw_holder(story, turn.dice, OFFERED)
    change = turn.dice.choice([{"operator": "TEST::17"}, {"related_party": "TEST::16"}])
    story.order(holder, "delegate", OFFERED)
    story.order(holder, "propose", OFFERED, **change)


def follow_advice(story, turn):
    _follow_notices(story, turn.actor)


def _follow_notices(story, name, about=""):
    """Send the advised orders whose command matches `about`. Vote for each proposal."""
    for notice in story.platform.notices(story.address(name)):
        if not re.search(about, notice.command):
            continue
        if notice.kind == "vote":
            proposals = story.send(notice.command, story.accounts[name])
            if vote := re.search(r"vote cast \d+ 0x\w+", proposals):
                story.command(name, f"{vote[0]} for")
        else:
            story.command(name, notice.command)


def lose_key(story, turn):
    """The actor is recovered in both live clusters, and goes on with a new wallet."""
    name = turn.actor
    lost = story.address(name)
    new = f"TEST::{int(INVESTORS[name].removeprefix('TEST::')) + 5}"
    holders = [row for cluster in (OFFERED, DIRECT) for row in story.platform.holders(cluster)]
    investor = next((row.investor_id for row in holders if row.owner == lost), None)
    if story.lost_wallets[name] or investor is None:
        return
    admission = f"--wallet {new} --investor-id {investor} --country 528 --class professional"
    if not story.command("issuer", f"investor admit {admission}"):
        return
    story.change_wallet(name, new)
    story.platform.fund(new, 900_000)
    orders = {}
    for cluster in (OFFERED, DIRECT):
        story.command(
            "agent", f"share freeze create {cluster} --wallet {lost} --whole --reference lost"
        )
        orders[cluster] = _make_legal_order(
            story, f"recover {cluster} --lost {lost} --replacement {new}"
        )
    story.shortcut("advance", days=15)
    for cluster, order in orders.items():
        if order:
            story.command(name, f"legal-order execute {order}")
        lifting = f"share freeze lift {cluster} --wallet {new}"
        if not story.command("agent", lifting):
            story.command("trustee", lifting)


def restrict_shares(story, turn):
    """Pledge shares, assign their income, freeze them, or take them away by legal order."""
    dice, cluster, actor = turn
    owner, shares = _draw_counterparty(story, turn)
    quantity = f"--shares {shares:f}"
    wallet = story.accounts[owner]
    kind = dice.choice(["pledge", "assign", "freeze", "seize"])
    if kind in ("pledge", "assign"):
        terms = f"--taker {PLEDGE_TAKER} --until {story.date(days_ahead=dice.choice([5, 400]))}"
        if kind == "assign":
            terms += f" --assign {shares:f} --payee {story.accounts[actor]}"
        story.command("issuer", f"pledge allow-taker --taker {PLEDGE_TAKER}")
        story.command(owner, f"pledge create {cluster} {quantity} {terms} --again")
        return
    freeze = f"share freeze create {cluster} --wallet {wallet} {quantity} --reference case"
    if not story.command("agent", freeze) or kind == "freeze":
        return
    seizure = f"transfer {cluster} --owner {wallet} --to {story.accounts[actor]} {quantity}"
    if order := _make_legal_order(story, seizure):
        story.command("trustee", f"share freeze confirm {cluster} --wallet {wallet}")
        story.shortcut("advance", days=31)
        story.command(actor, f"legal-order execute {order}")


def outlast_officer(story, turn):
    """A transfer agent resigns while its order is open. The other one adopts or cancels it."""
    dice, _, actor = turn
    owner, shares = _draw_holder(story, dice, DIRECT, besides=actor)
    deputy = story.address("deputy")
    wallet = story.accounts[owner]
    quantity = f"--shares {shares:f}"
    story.command("issuer", f"cluster appoint {DIRECT} --power transfer-agent --who {deputy}")
    story.command(
        "deputy", f"share freeze create {DIRECT} --wallet {wallet} {quantity} --reference case"
    )
    seizure = f"transfer {DIRECT} --owner {wallet} --to {story.accounts[actor]} {quantity}"
    order = _make_legal_order(story, seizure, agent="deputy")
    role = roles.over(roles.TRANSFER_AGENT, DIRECT)
    story.contract("Authority").functions.renounceRole(role, deputy).transact({"from": deputy})
    if order is None:
        return
    story.shortcut("advance", days=31)
    execution = f"legal-order execute {order}"
    story.findings.check(story.refusal(actor, execution), "an order waits for an agent", execution)
    check_advice(story)
    if dice.random() < 0.7:
        _follow_notices(story, "agent", about="legal-order adopt")
        story.command(actor, execution)
    else:
        story.command("agent", f"legal-order cancel {order}")
        story.command("trustee", f"share freeze lift {DIRECT} --wallet {wallet}")


def _make_legal_order(story, line, agent="agent"):
    """Return the number of the confirmed order, or None if it is refused."""
    if not story.command(agent, f"legal-order {line} --reference case"):
        return None
    done = story.findings.done
    number = done["legal-order recover"] + done["legal-order transfer"]
    story.command("trustee", f"legal-order confirm {number}")
    return number


def sell_cluster(story, turn):
    """A low price can be refused. The higher one repays all loans."""
    cluster = turn.cluster
    for dollars in (turn.dice.choice([30_000, 70_000, 150_000]), 150_000):
        if cluster in story.running_clusters():
            # The direct cluster has a quarter of the GPUs.
            story.shortcut("sell_cluster", cluster, dollars if cluster == OFFERED else dollars // 4)


def wind_up(story, turn):
    """Sell everything, and pay everybody. Then nothing has a value, and each gain is cash."""
    if (auction := story.platform.auction(OFFERED)).stage == "sold":
        # For a sold cluster, this only reports the last hour and pays out what is left.
        story.shortcut("sell_cluster", OFFERED, Decimal(auction.bids[0].amount_usd6) / USD)
    for cluster in (OFFERED, DIRECT):
        sell_cluster(story, turn._replace(cluster=cluster))
        # There is no keeper, and revenue can arrive after the sale.
        story.command("issuer", f"income distribute {cluster}")
    story.shortcut("advance", days=130)
    for name in INVESTORS:
        claim(story, turn._replace(actor=name))
    if not story.running_clusters():
        for name in INVESTORS:
            _check_the_end(story, name)


def _check_the_end(story, name):
    findings = story.findings
    held = story.platform.portfolio(story.address(name))
    total = held.total
    findings.check_equal("the end: nothing has a value", total.current_value_usd6, 0, name, DUST)
    can_be_taken = any(offer.covered_usd6 for offer in held.open_offers)
    findings.check(not can_be_taken, "the end: no offer can be taken", name)
    # A gain leaves out what came or went without a price, and its note says so.
    positions = story.positions(name)
    notes = " ".join(note for row in positions for note in row.notes)
    if not re.search("[Tt]ransfer|unknown|assigned", notes):
        gain = sum(row.current_gain_usd6 or 0 for row in positions)
        # Nobody claims for a lost wallet in a cluster that has not recovered it.
        lost = (story.platform.portfolio(wallet) for wallet in story.lost_wallets[name])
        cash = portfolio_cash(story, name) + sum(left.claimable_usd6 for left in lost)
        findings.check_equal("the end: gain is cash", gain, cash, name, DUST)


WEIGHTS = {
    pass_days: 5,
    trade: 5,
    cancel_offer: 1,
    give_shares: 3,
    give_loan: 1,
    subscribe: 2,
    borrow: 3,
    change_share_loan: 6,
    claim: 3,
    rent: 1,
    pay_revenue: 2,
    do_chores: 2,
    change_cluster_loan: 3,
    force_sale: 1,
    change_operator: 1,
    propose: 1,
    follow_advice: 3,
    lose_key: 1,
    restrict_shares: 2,
    outlast_officer: 1,
    sell_cluster: 0.5,
}
