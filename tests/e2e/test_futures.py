"""Branches of a local platform, and sales below an auction's first floor."""

import json
import os
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from functools import partial
from pathlib import Path

import pandas as pd
import pytest

import rackstream
from rackstream.domain.errors import Conflict, NotFound
from rackstream.library.running.guards import branch_lock
from tests.compatibility.stored import get
from tests.e2e.test_deal import (
    ALICE,
    BANK,
    BOB,
    CAROL,
    DAN,
    FUND,
    START,
    USD,
    assert_flows_explain_wallets_and_rates,
    create,
    loan,
    refusal,
    rows_of,
)

CLAIMABLE = Path(__file__).with_name("claimable.mjs")


@pytest.fixture(scope="module")
def shared_platform():
    with rackstream.local(quiet=True, long_run=True, start=START) as platform:
        yield platform


@pytest.fixture
def platform(shared_platform):
    with shared_platform.branch():
        yield shared_platform


def test_branch__ended_by_an_error__restores_chain_record_and_reporter(platform):
    create(platform, share_price=None, loans=None).send()
    platform.report_hour("SPV", utilisation=0.25)
    gift = platform.as_account(ALICE).transfer("SPV", BOB, 1)

    def state():
        url = f"{platform.urls['reporter']}/v1/clusters"
        return (
            platform.web3.eth.get_block("latest").hash,
            (platform.deployments / "31337.json").read_text(),
            len(get(url)["clusters"]),
            get(f"{url}/1")["lastEpoch"],
        )

    # The branch changes chain, record and reporter, refuses a reset and a nested branch, and fails.
    before = state()
    with suppress(ZeroDivisionError), platform.branch():
        hour = platform.report_hour("SPV", utilisation=1)
        platform.create_cluster("B", "B", gpus=2, model="H100").send()
        platform.simulate(["SPV", "B"], 2, rent=2)
        stale = platform.as_account(ALICE).transfer("SPV", BOB, 2)
        assert platform.sell_cluster("B", 1_000).other_clusters == [1]
        with pytest.raises(Conflict, match="inside a branch"):
            platform.reset()
        platform.start_pages()
        with pytest.raises(Conflict, match="pages or a gateway"), platform.branch():
            pass
        raise ZeroDivisionError

    assert state() == before
    assert "pages" not in platform.urls
    # An order from the branch is void. One from before it is valid, and the hour is open again.
    with pytest.raises(Conflict, match="branch that has ended"):
        stale.send()
    assert gift.send().transactions
    assert platform.report_hour("SPV", utilisation=0.5) == hour
    assert [past.utilisation for past in platform.uptime("SPV").hours] == [0.5, 0.25]
    # Cluster 2 is gone. Its successor is unknown until its order is sent.
    other = platform.create_cluster("C", "C", gpus=4, model="H100")
    for name in ("C", 2):
        with pytest.raises(NotFound, match=r"add \.send"):
            platform.simulate(name, 1, rent=2)
    assert platform.cluster(other.send()).gpu_count == 4


@pytest.mark.parametrize("edge", ["begin", "end"])
def test_branch__ctrl_c_at_its_edge__is_left_before_the_interrupt_is_raised(shared_platform, edge):
    ctrl_c = threading.Timer(0.02, os.kill, [os.getpid(), signal.SIGINT])

    def future():
        if edge == "begin":
            ctrl_c.start()
        with shared_platform.branch() as branch:
            branch.fund(DAN)
            if edge == "end":
                ctrl_c.start()
        threading.Event().wait(60)

    # A background job starts with Ctrl-C ignored.
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    with pytest.raises(KeyboardInterrupt):
        future()
    signal.signal(signal.SIGINT, handler)

    assert shared_platform.balance(DAN).balance_usd6 == 0
    shared_platform.reset()  # Refused inside a branch.


def test_branch__in_several_threads__each_sees_only_its_own_future(shared_platform):
    def future(dollars):
        assert shared_platform.as_account(DAN).balance().balance_usd6 == 0
        with shared_platform.branch():
            shared_platform.fund(DAN, dollars)
            return shared_platform.balance(DAN).balance_usd6

    with ThreadPoolExecutor(2) as threads:
        assert list(threads.map(future, [1, 2, 3])) == [1 * USD, 2 * USD, 3 * USD]


def test_branch__that_waits_for_another_thread__lets_it_in_with_a_warning(
    platform, monkeypatch, caplog
):
    monkeypatch.setattr(branch_lock, "PATIENCE_SECONDS", 0.1)
    platform.fund(DAN, 7)

    with ThreadPoolExecutor(1) as threads:
        assert threads.submit(platform.balance, DAN).result().balance_usd6 == 7 * USD
    assert "undone with it" in caplog.text


def test_sell_cluster__after_a_crash__lets_auctions_fail_and_names_each_shortfall(platform):
    """An auction lasts 30 days. Each one that fails lowers the next one's floor by a quarter."""
    loans = [loan(90_000, rate="8%"), loan(35_000, lender=FUND, rate="15%")]
    create(platform, loans=loans).send()
    assert platform.simulate("SPV", 62, rent=0.4, utilisation=0.5).is_in_default
    platform.as_account(BANK).enforce("SPV", 0).send()
    assert "20 auctions" in refusal(platform, lambda: platform.sell_cluster("SPV", 0)).message

    # If the first auction has already expired, $110,000 wins the second and repays only the bank.
    with platform.branch():
        platform.advance(days=31)
        sale = platform.sell_cluster("SPV", dollars=110_000)
        assert [auction.is_sold for auction in sale.auctions] == [False, True]
        assert sale.days == 30
        assert [short.lender for short in sale.shortfalls] == [FUND]
    with platform.branch():
        platform.fund(DAN, 150_000)
        platform.as_account(DAN).bid("SPV", 150_000).send()
        # A bid must beat the leading one by 2%.
        assert refusal(platform, lambda: platform.sell_cluster(1, 85_000)).limit == 153_000 * USD
    # $85,000 reaches only the third floor, and all of it goes to the bank.
    sale = platform.sell_cluster("SPV", dollars=85_000)

    first, second, third = (auction.floor_usd6 for auction in sale.auctions)
    assert (second, third) == pytest.approx((first * 0.75, first * 0.75**2))
    assert sale.sold_by == "default"
    assert sale.days == 90
    assert sale.lenders_usd6 == 85_000 * USD
    years = (62 + 90) / 365
    unpaid = {short.lender: short.unpaid_usd6 / USD for short in sale.shortfalls}
    owed = {BANK: 90_000 * (1 + 0.08 * years) - 85_000, FUND: 35_000 * (1 + 0.15 * years)}
    assert unpaid == pytest.approx(owed, abs=5)
    assert "TEST::4 is short $37," in str(sale)
    assert rows_of(platform)[FUND].irr_bps == -10_000
    assert_flows_explain_wallets_and_rates(platform)


def test_sell_cluster__without_debt_below_the_floor__votes_twice_and_reports_prepayments(platform):
    create(platform, loans=None).send()
    platform.prepay("SPV", 36_500, days=365).send()
    platform.as_account(CAROL).prepay("SPV", 3_650, days=365).send()

    sale = platform.sell_cluster("SPV", dollars=45_000)

    assert sale.sold_by == "vote"
    assert len(sale.auctions) == 2
    assert sale.operator_usd6 + sale.holders_usd6 == 45_000 * USD
    # The last auction takes 30 days. The rest of the issuer's own $100 per day is then released,
    # and the rest of Carol's $10 per day is refunded.
    days_left = 365 - 30 - (sale.auctions[-1].start - sale.start) / timedelta(days=1)
    assert sale.prepaid_released_usd6 / USD == pytest.approx(100 * days_left, abs=10)
    assert sale.prepaid_refunded_usd6 == platform.balance(CAROL).balance_usd6 > 2_700 * USD
    assert str(sale).count("of unearned prepayments") == 2
    assert_flows_explain_wallets_and_rates(platform)


def test_sell_cluster__below_the_running_costs__shows_every_partys_money(platform):
    create(platform).send()
    # Two good days pay the bank. Then the rent falls below the operator's costs.
    platform.simulate("SPV", 2, rent=2.5, utilisation=1.0)
    due_usd6 = platform.portfolio(BANK).claimable_usd6
    platform.claim(BANK).send()
    assert due_usd6 == platform.balance(BANK).balance_usd6 > 0
    platform.simulate("SPV", 2, rent=0.3, utilisation=0.4)

    sale = platform.sell_cluster("SPV", dollars=90_000)

    state = platform.contract("Waterfall").functions.state(1).call()
    earned_usd6, _, shortfall_usd6 = state[3:6]
    assert sale.unpaid_operator_usd6 == shortfall_usd6 > 0
    assert "The operator is short" in str(sale)
    assert sale.reserve_to_operator_usd6 == sale.reserve_usd6 > 0
    # The sale's amounts can be exported.
    frame = pd.DataFrame([sale, sale])
    assert frame.price_usd6.sum() == 180_000 * USD
    assert frame.days[0] == sale.days
    assert sale.model_dump()["price_usd6"] == str(90_000 * USD)

    # `claim` reminds the operator of its pay until that is withdrawn.
    assert "withdraw_costs(1)" in str(platform.claim().send())
    platform.withdraw_costs("SPV", payee=DAN).send()
    assert platform.balance(DAN).balance_usd6 == earned_usd6
    assert "withdraw_costs" not in str(platform.claim().send())


def test_sell_cluster__holders_with_delegated_accounts__vote(platform):
    for holder in (ALICE, BOB):
        platform.web3.provider.make_request("anvil_setCode", [holder, "0xef0100" + "11" * 20])
    create(platform, loans=None).send()

    assert platform.sell_cluster("SPV", dollars=100_000).sold_by == "vote"


def test_export_abis__financed_cluster__lets_viem_read_a_holders_income(platform, tmp_path):
    create(platform).send()
    platform.simulate("SPV", 2, rent=3)
    node = platform.urls["chain"]
    place = ["--rpc-url", node, "--deployments", platform.deployments]
    export = [sys.executable, "-m", "rackstream", "platform", "export-abis", "--out", tmp_path]
    subprocess.run([*export, *place], check=True)

    due_usd6 = platform.contract("ClusterShare", "SPV").functions.claimableUsd6(ALICE).call()
    for name in ("rackstream.json", "rackstream.ts"):
        command = ["node", CLAIMABLE, tmp_path / name, node, ALICE]
        assert int(subprocess.check_output(command)) == due_usd6 > 0
    cluster = json.loads((tmp_path / "rackstream.json").read_text())["clusters"]["1"]
    assert cluster["Vehicle"]["address"] == platform.contract("Vehicle", "SPV").address
    assert cluster["Facility1"]["abi"] == "Facility"


def test_create_cluster__doubtful_or_changed_terms__warns_or_refuses(platform):
    # A five-month loan looks like a mistake for five years, and the forecast cannot repay it.
    terms = {"loans": [loan(months=5)], "forecast": {"rent": 1.5, "utilisation": 0.9}}
    outcome = create(platform, **terms).send()

    assert "set months to 60" in str(outcome)
    assert "the forecast income after running costs is only" in str(outcome)
    assert create(platform, **terms).transactions == []
    with pytest.raises(Conflict, match=r"another forecast.*reset\(\)"):
        create(platform, **terms | {"forecast": 2})
    for changes, words in (
        ({"holders": {ALICE: 0.6, BOB: 0.4}}, "600 and 400"),
        ({"loans": [loan(amount=5)]}, "lender, dollars, rate, months"),
        ({"spec": {"tarif": 1}}, "in spec: did you mean 'tariff'"),
        ({"gpus": 300_000}, "rackstream scenario"),
    ):
        assert words in refusal(platform, partial(create, platform, **changes)).message
