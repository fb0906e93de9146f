"""Two investors do the same in two clusters. One loses her key, and must end up like the other."""

from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

import pytest
from ape import chain

import rackstream
from tests.support.contracts.borrowing import offer_and_borrow
from tests.support.contracts.enforcement import attest_replacement
from tests.support.contracts.oracle import ReporterGroup, let_name_reporters, reporter_keys
from tests.support.contracts.scenario import USD
from tests.support.features.owners import call_last, days_later

CLUSTERS = (1, 2)
ROUNDING_USD6 = 5
"""The contracts round each wallet's amounts down, and a recovered investor has two wallets."""


@contextmanager
def in_the_same_second():
    """Income and interest count by the second, so this is as good as one block."""
    chain.provider.make_request("anvil_setBlockTimestampInterval", [0])
    try:
        yield
    finally:
        chain.provider.make_request("anvil_removeBlockTimestampInterval", [])


class Twins:
    """`ann` is always the wallet whose key Ann has."""

    def __init__(self, terminal, platform, clusters, ann, twin):
        self.terminal = terminal
        self.platform = platform
        self.clusters = clusters
        self.ann = ann
        self.twin = twin
        self.first_day = self.today

    @property
    def today(self):
        return datetime.fromtimestamp(chain.pending_timestamp, UTC).date()

    def do(self, line):
        with in_the_same_second():
            return [self.terminal.json(line, investor) for investor in (self.ann, self.twin)]

    def earn(self, payer):
        for cluster in self.clusters:
            cluster.earn(payer, 30_000 * USD)
        days_later(2)

    def statement(self, owner):
        days = {"first_day": self.first_day, "last_day": self.today + timedelta(days=1)}
        found = self.platform.statement(owner=owner, **days)
        parts = ("earned", "paid", "interest_paid", "trades", "losses")
        amounts = {part: getattr(found, part).usd6 for part in parts}
        return amounts | {"transfers": len(found.transfers), "trade rows": len(found.trades.rows)}

    def holdings(self, owner):
        portfolio = self.platform.portfolio(owner)
        amounts = {"claimable": portfolio.claimable_usd6, "irr": portfolio.annual_return.irr_bps}
        for position in portfolio.positions:
            for name, value in position:
                if name.endswith(("usd6", "units")) or name == "is_cost_known":
                    amounts[position.cluster_id, position.kind, name] = value
        for cluster_id in CLUSTERS:
            for row in self.platform.returns(cluster_id, owner).rows:
                for name, value in row:
                    if name.endswith(("usd6", "bps")):
                        amounts["returns", cluster_id, row.role, name] = value
        return amounts

    def compare(self, read):
        """Return what both have."""
        with in_the_same_second():
            expected = read(self.twin)
            assert read(self.ann) == pytest.approx(expected, abs=ROUNDING_USD6)
        return expected


@pytest.fixture
def twins(
    terminal,
    record,
    recorded_scenario,
    admin,
    oracle_admin,
    kyc_provider,
    issuer,
    transfer_agent,
    keeper,
    holder,
    other_holder,
    newcomer,
    relayer,
):
    """In each cluster, both subscribe 400 of 1,500 shares at $100, buy 20, sell 10, lend $50,000,
    borrow $5,000 against shares, and lend $4,000 against another holder's."""
    scenario = recorded_scenario
    clusters = [
        offer_and_borrow(scenario, issuer, newcomer, transfer_agent, relayer, name, has_spare=True)
        for name in ("One", "Two")
    ]
    let_name_reporters(scenario.system, oracle_admin, admin)
    keys = tuple(reporter_keys(4))
    scenario.system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    investors = {holder: 400, other_holder: 400, issuer: 350, relayer: 350}
    scenario.attest(holder, other_holder, issuer)
    for investor in investors:
        scenario.give_usd(investor, 400_000 * USD)
    with rackstream.connect(chain.provider, deployments=record.directory) as platform:
        twins = Twins(terminal, platform, clusters, holder, other_holder)
        for cluster in clusters:
            for investor, count in investors.items():
                cluster.raised.subscribe(investor, count)
        clusters[-1].raised.close()
        for number, cluster in zip(CLUSTERS, clusters, strict=True):
            cluster.raised.allot(investors)
            cluster.raised.go_live()
            cluster.accept(ReporterGroup(scenario.system.oracle, keys, keeper))
            cluster.open_loan()
            twins.do(f"loan fund {number} --amount 50000")
            terminal.ok(f"trade sell {number} --shares 40 --price 110", issuer)
            twins.do(f"trade buy {number} --shares 20")
            terminal.ok(f"trade buy {number} --shares 20 --price 90", relayer)
            twins.do(f"trade sell {number} --shares 10")
            for borrower in investors:
                terminal.ok(f"share-loan admit {number} --borrower {borrower}", kyc_provider)
            offer = f"share-loan offer {number} --limit 50 --rate-bps 1000 --notice-days 7"
            lent = terminal.json(f"{offer} --dollars 10000", relayer)
            twins.do(f"share-loan borrow {lent['offerId']} --dollars 5000")
            offers = twins.do(f"{offer} --dollars 4000")
            with in_the_same_second():
                for posted, borrower in zip(offers, (issuer, relayer), strict=True):
                    terminal.ok(f"share-loan borrow {posted['offerId']} --dollars 4000", borrower)
        yield twins


def test_twins__one_is_recovered_cluster_by_cluster__have_the_same_figures(
    twins, terminal, accounts, recorded_scenario, customer, issuer, relayer, keeper
):
    lost = twins.ann

    def recover(cluster_id):
        """Follow the printed steps."""
        while True:
            clusters = terminal.json(f"portfolio lost-key {lost}")["clusters"]
            step = next(row["nextStep"] for row in clusters if row["clusterId"] == cluster_id)
            if step is None:
                return
            if step["role"] == "new wallet":
                days_later(14)
            line = step["command"].replace("NEW_WALLET", customer.address)
            terminal.ok(line.removeprefix("rackstream"), accounts[step["accounts"][0]])

    twins.earn(keeper)
    twins.do("income claim")
    # The loans' payments of this round stay in the lost wallet's name.
    twins.earn(keeper)
    assert twins.compare(twins.statement)["earned"] > 0

    attest_replacement(recorded_scenario, lost, customer)
    recover(1)
    twins.ann = customer
    twins.earn(keeper)
    twins.compare(twins.statement)
    for line in (f"income claim --owner {lost}", f"loan claim 2 --owner {lost}"):
        assert "reported lost" in terminal.refused(line, keeper)
        assert terminal.json(f"{line} --dry-run", lost)["steps"]
    assert "money-waiting" not in {notice.kind for notice in twins.platform.notices(lost)}
    assert {position.cluster_id for position in twins.platform.portfolio(lost).positions} == {2}

    recover(2)
    twins.compare(twins.statement)
    twins.compare(twins.holdings)
    assert twins.platform.portfolio(lost).positions == []

    twins.do("income claim")
    with in_the_same_second():
        for borrower in (twins.ann, twins.twin, issuer, relayer):
            terminal.ok(f"share-loan collect 1 --borrower {borrower}", keeper)
    twins.compare(twins.statement)
    twins.compare(twins.holdings)

    # Cluster 2 defaults, and its hardware is sold at a loss to the holders.
    days_later(150)
    terminal.ok("auction enforce 2 --amount 0", twins.twin)
    terminal.ok("auction bid 2 --amount 205000", issuer)
    days_later(30)
    call_last(terminal, 2)
    terminal.ok("auction close 2", keeper)
    days_later(2)
    assert twins.compare(twins.statement)["losses"] > 0
    twins.compare(twins.holdings)

    twins.do("income claim")
    twins.compare(twins.statement)
    twins.compare(twins.holdings)
    paid = twins.platform.statement(owner=customer, first_day=twins.first_day, last_day=twins.today)
    recent = [row for row in paid.paid.rows if row["kind"].startswith("loan")][-1]
    assert recent["paid_to"] == customer.address
