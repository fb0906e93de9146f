"""Snapshots of investors' and lenders' screens at 80 columns, with the figures that they sign.

After an intended change, run this file with `--snapshot-update`, and check each changed figure.
"""

import re
from datetime import UTC, datetime

import pytest
from ape import chain
from rich.text import Text

from rackstream.base.keys import WELL_KNOWN_ACCOUNTS
from tests.support.contracts.borrowing import offer_and_borrow
from tests.support.contracts.oracle import ReporterGroup, let_name_reporters, reporter_keys
from tests.support.contracts.scenario import USD
from tests.support.features.owners import days_later, proposal_in

START = int(datetime(2090, 1, 1, tzinfo=UTC).timestamp())

SCREENS = (
    *("subscribe", "unsubscribe", "lend", "claim as lender"),
    *("offer to sell", "offer to buy", "offers", "buy", "sell", "take", "cancel", "spread"),
    *("offer a loan", "loan offers", "borrow", "repay", "call a loan"),
    *("clusters", "cluster", "uptime", "portfolio", "portfolio of a lender"),
    *("claim", "claim for somebody else", "transfer", "propose", "vote", "enforce", "bid"),
    "portfolio of a subscriber",
    *("returns", "notices", "loan", "loan against shares", "auction"),
)


class Recorder:
    """Runs commands, and keeps what each has printed."""

    def __init__(self, terminal):
        self._terminal = terminal
        self.screens = {}

    def run(self, name, line, account):
        """`name` is None for a step that only moves the story on."""
        result = self._terminal.run(line, account)
        assert result.exit_code == 0, f"{line}: {result.stderr}"
        text = Text.from_ansi(result.stderr + result.stdout).plain
        self.screens[name] = f"$ rackstream {_masked(line)}\n{_masked(text)}"
        return text

    def post(self, name, line, account):
        return re.search(r"Offer (\w+) is posted", self.run(name, line, account))[1]


def _masked(text):
    """Contracts' addresses, and ids made of them, depend on the tests that ran before."""

    def mask(found):
        return found[0] if found[0] in WELL_KNOWN_ACCOUNTS else re.sub("[^x…]", "0", found[0])

    return re.sub(r"0x[0-9a-fA-F…]+", mask, re.sub(r"Transaction 0x\w+\n", "", text))


@pytest.fixture(scope="module")
def recorder(terminal):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("COLUMNS", "80")
        for module in ("screen", "run"):
            patch.setattr(f"rackstream.kit.cli.{module}.is_terminal", lambda _: True)
        yield Recorder(terminal)


@pytest.fixture(scope="module")
def screens(
    recorder,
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
    customer,
):
    """The hardware costs $300,000. Its 1,500 shares cost $100 each, and `relayer` lends $100,000 at
    12 %. The cluster earns $30,000, and later defaults."""
    chain.mine(timestamp=START)
    scenario = recorded_scenario
    run = recorder.run
    cluster = offer_and_borrow(scenario, issuer, newcomer, transfer_agent, relayer, has_spare=True)
    let_name_reporters(scenario.system, oracle_admin, admin)
    keys = tuple(reporter_keys(4))
    scenario.system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    scenario.attest(holder, other_holder, issuer)
    for account in (other_holder, relayer, customer):
        scenario.give_usd(account, 400_000 * USD)

    run("subscribe", "offering subscribe 1 --shares 10", other_holder)
    run("portfolio of a subscriber", "portfolio view", other_holder)
    run("unsubscribe", "offering unsubscribe 1", other_holder)
    cluster.sell([holder, other_holder, issuer], [1_000, 10, 490])
    cluster.accept(ReporterGroup(scenario.system.oracle, keys, keeper))
    cluster.open_loan()
    run("lend", "loan fund 1 --amount 100000", relayer)
    cluster.earn(customer, 30_000 * USD)

    ask = recorder.post("offer to sell", "trade sell 1 --shares 200 --price 130", holder)
    run(None, "trade sell 1 --shares 100 --price 125", issuer)
    bid = recorder.post("offer to buy", "trade buy 1 --shares 50 --price 120", other_holder)
    run("offers", "trade list 1", None)
    run("buy", "trade buy 1 --dollars 5000", other_holder)
    run("sell", "trade sell 1 --shares 20", issuer)
    run("take", f"trade take {ask} --shares 10", other_holder)
    run("cancel", f"trade cancel {bid}", other_holder)
    run("spread", "portfolio buy --dollars 1000 --operator-cap 100", other_holder)

    terms = "--dollars 20000 --limit 50 --rate-bps 1000 --notice-days 7"
    loan = recorder.post("offer a loan", f"share-loan offer 1 {terms}", customer)
    run("loan offers", "share-loan list 1", None)
    run(None, f"share-loan admit 1 --borrower {holder}", kyc_provider)
    run("borrow", f"share-loan borrow {loan} --dollars 10000", holder)
    run("repay", "share-loan repay 1 --dollars 4000", holder)
    run("loan against shares", f"share-loan view 1 --borrower {holder}", None)
    run("call a loan", f"share-loan call 1 --borrower {holder}", customer)

    run("clusters", "cluster list", None)
    run("cluster", "cluster view 1", None)
    run("uptime", "cluster uptime 1", None)
    chain.mine(timestamp=int(chain.pending_timestamp) + 3_600)
    run("portfolio", "portfolio view", holder)
    run("claim for somebody else", f"income claim --owner {holder} --dry-run", keeper)
    run("claim", "income claim", holder)
    run("transfer", f"share transfer 1 --to {other_holder} --shares 5", holder)

    run(None, "vote delegate 1", holder)
    proposal = proposal_in(run("propose", f"vote propose 1 --operator {keeper}", holder))
    days_later(4)
    run("vote", f"vote cast 1 {proposal} for", holder)
    cluster.earn(customer, 5_000 * USD)
    run("portfolio of a lender", "portfolio view", relayer)
    run("loan", "loan view 1", None)
    run("returns", f"cluster returns 1 --owner {holder}", None)
    run("notices", "portfolio notices", holder)
    run("claim as lender", "loan claim 1", relayer)

    days_later(80)
    run("enforce", "auction enforce 1 --amount 250000", relayer)
    run("bid", "auction bid 1 --amount 270000", customer)
    run("auction", "auction view 1", None)
    return recorder.screens


@pytest.mark.parametrize("name", SCREENS)
def test_screen__in_the_story__is_as_recorded(screens, name, snapshot):
    assert screens[name] == snapshot


def test_reviews__in_the_story__fit_24_lines(screens):
    """A subscription also shows the terms that it accepts. They come before its heading."""
    reviews = {
        name: re.search(r"^[^\n]*, as .*^Sign\?", screen, re.MULTILINE | re.DOTALL)[0]
        for name, screen in screens.items()
        if name and "Sign?" in screen
    }

    assert [name for name, review in reviews.items() if len(review.splitlines()) > 24] == []
