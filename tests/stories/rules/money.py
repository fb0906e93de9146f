"""Portfolios, statements, returns, cap tables and accounts agree with each other, and with the
stablecoin's transfers."""

from collections import Counter
from decimal import Decimal

from tests.stories.cash import invested_transfers, logs, portfolio_cash
from tests.stories.findings import DUST, USD
from tests.stories.opening import EQUITY
from tests.stories.story import DIRECT, INVESTORS, OFFERED, PLANNED

_SHARES = "shares"
_CLUSTER_LOAN = "loan to the cluster"
_SUPPORT = "paid for the cluster's loan"
_LENT = "lent against shares"
_BORROWED = "borrowed against shares"
_KINDS_BY_ROLE = {"holder": (_SHARES, "subscription", _SUPPORT), "lender": (_CLUSTER_LOAN,)}


def check_money(story):
    returns = {
        cluster: result
        for cluster in (OFFERED, DIRECT, PLANNED)
        if (result := story.findings.attempt("read returns", story.platform.returns, cluster))
    }
    all_positions = []
    for name in INVESTORS:
        positions = story.positions(name)
        _check_portfolio(story, name, positions)
        _check_statement(story, name, positions)
        for cluster, result in returns.items():
            _check_returns(story, name, _in(cluster, positions), result)
        all_positions += positions
    for cluster in (OFFERED, DIRECT):
        positions = _in(cluster, all_positions)
        _check_holdings(story, cluster, positions)
        _check_accounts(story, cluster, positions)


def _in(cluster, positions):
    return [row for row in positions if row.cluster_id == cluster]


def _of_kind(positions, *kinds):
    return [row for row in positions if row.kind in kinds]


def _total(rows, *fields):
    return sum(getattr(row, field) for row in rows for field in fields)


def _units(lines):
    return sum(int(line["units"]) for line in lines)


def _check_portfolio(story, name, positions):
    net = _total(positions, "taken_out_usd6") - _total(positions, "paid_usd6")
    story.findings.check_equal("cash: portfolio", net, portfolio_cash(story, name), name)
    for row in positions:
        lowest = min(row.current_value_usd6, row.income_usd6, row.lost_usd6)
        story.findings.check(
            row.kind == _BORROWED or lowest >= 0, "no negative holding", (name, row)
        )


def _check_statement(story, name, positions):
    findings = story.findings
    owner = story.address(name)
    today = story.date(days_ahead=0)
    days = {"first_day": story.first_day, "last_day": today}
    statement = findings.attempt("read statement", story.platform.statement, owner, **days)
    if statement is None:
        rule = "everybody with a position has a statement"
        findings.check(not positions, rule, f"{name}: {findings.last_refusal}")
        return
    _check_payments(story, name, statement)

    # A portfolio values a transfer at its time. A statement knows no cost for it.
    if not any("Transfers count" in note for row in positions for note in row.notes):
        losses = statement.losses.usd6, _total(positions, "lost_usd6")
        findings.check_equal("losses: statement and portfolio", *losses, name, DUST)

    for balance in statement.balances:
        cluster = balance["cluster"]
        about = f"{name} in cluster {cluster}"
        shares = _of_kind(_in(cluster, positions), _SHARES)
        closing = int(Decimal(balance["closing_shares"]) * USD)
        findings.check_equal(
            "shares: statement and portfolio", closing, _total(shares, "units"), about
        )
        earned = _units(
            line
            for line in statement.earned.rows
            if line["cluster"] == cluster and "assigned" not in line["source"]
        )
        income = _total(shares, "income_usd6")
        findings.check_equal("income: statement and portfolio", earned, income, about, DUST)

    by_day = Counter()
    for table, column in [("earned", "day"), ("paid", "paid_at"), ("interest_paid", "paid_at")]:
        for line in getattr(statement, table).rows:
            by_day[table, line[column][:10]] += int(line["units"])
    for (table, day), units in by_day.items():
        if day < today:
            findings.check_unchanged("statement", (owner, table, day), units)


def _check_payments(story, name, statement):
    """A statement has each transfer, apart from the principal of loans against shares."""
    moved = invested_transfers(story, name)
    listed = Counter()
    # The proceeds of a sale are among the payments too.
    purchases = [line for line in statement.trades.rows if line["kind"] != "sale"]
    for line in statement.paid.rows + purchases:
        listed[line["transaction"]] += int(line["units"])
    loan_logs = logs(story, address=story.contract("ShareLoans").address)
    for transaction in {*moved, *listed} - {log["transactionHash"] for log in loan_logs}:
        about = f"{name} in {transaction[:10]}"
        story.findings.check_equal(
            "cash: statement", listed[transaction], moved[transaction], about
        )


def _check_returns(story, name, positions, returns):
    findings = story.findings
    wallets = story.wallets(name)
    for role, kinds in _KINDS_BY_ROLE.items():
        rows = [row for row in returns.rows if row.owner in wallets and row.role == role]
        if not rows:
            continue
        own = _of_kind(positions, *kinds)
        about = f"{name} as {role} of cluster {returns.cluster_id}"
        net = sum(row.received_usd6 - (row.invested_usd6 or 0) for row in rows)
        result = _total(own, "current_value_usd6", "taken_out_usd6") - _total(own, "paid_usd6")
        findings.check_equal(
            "returns: result", net + _total(rows, "value_usd6"), result, about, DUST
        )
        lost = _total(rows, "lost_usd6"), _total(own, "lost_usd6")
        findings.check_equal("returns: lost", *lost, about, DUST)
        moved = sum(
            flow.amount_usd6
            for flow in returns.flows
            if flow.owner in wallets and flow.role == role and not flow.is_transfer
        )
        findings.check_equal("returns: flows", moved, net, about, DUST)
        gains = [row.current_gain_usd6 for row in own]
        if len(rows) == 1 and None not in [rows[0].irr_bps, *gains] and abs(sum(gains)) >= USD:
            has_its_sign = rows[0].irr_bps * sum(gains) >= 0
            findings.check(has_its_sign, "a return has its gain's sign", (about, rows[0], gains))


def _check_holdings(story, cluster, positions):
    findings = story.findings
    share = story.contract("ClusterShare", cluster).functions
    supply = share.totalSupply().call()
    holders = story.platform.holders(cluster)
    findings.check_equal("cap table: total", _total(holders, "units"), supply, cluster)
    for row in holders:
        balance = share.balanceOf(row.owner).call()
        findings.check_equal("cap table: balance", row.units, balance, (cluster, row.owner))
    held = _total(_of_kind(positions, _SHARES), "units")
    findings.check_equal("portfolios hold all shares", held, supply, cluster)

    if lent := _of_kind(positions, _CLUSTER_LOAN):
        received = _total(lent, "income_usd6", "returned_usd6")
        paid = _total(story.platform.loans(cluster), "paid_usd6")
        findings.check_equal("lenders get what the loans pay", received, paid, cluster, DUST)
    net = _total(_of_kind(positions, _LENT, _BORROWED), "current_value_usd6")
    findings.check(net >= -DUST, "borrowers owe no more than lenders hold", (cluster, net))


def _check_accounts(story, cluster, positions):
    findings = story.findings
    periods = story.platform.history(cluster).rows
    waterfall = story.platform.cluster(cluster).waterfall
    *closed, newest = periods
    for row in closed:
        costs = row.running_cost_usd6, row.interest_usd6, row.depreciation_usd6
        figures = row.revenue_usd6, *costs, row.debt_usd6, row.payouts_usd6
        findings.check_unchanged("history", (cluster, row.start), figures)

    def check(subject, in_accounts, elsewhere, slack=0):
        findings.check_equal(f"accounts: {subject}", in_accounts, elsewhere, cluster, slack)

    reserve = waterfall.reserve
    check("holders", _total(periods, "holders_usd6"), waterfall.holders.assigned_usd6)
    check("lenders", _total(periods, "lenders_usd6"), _total(waterfall.tranches, "assigned_usd6"))
    check("reserve", newest.reserve_balance_usd6, reserve.assigned_usd6 - reserve.drawn_usd6)
    if cluster != OFFERED:
        return
    if cluster in story.running_clusters():
        check("debt", newest.debt_usd6, _total(story.platform.loans(cluster), "debt_usd6"), DUST)
    elif not newest.reserve_balance_usd6 and not waterfall.undistributed_usd6:
        paid_in = EQUITY * USD + _total(_of_kind(positions, _SUPPORT), "paid_usd6")
        result = _total(periods, "payouts_usd6") - paid_in - newest.debt_usd6
        check("profit of a whole life", _total(periods, "profit_usd6"), result, USD)
