"""`rackstream statement --all-holders`, compared with each holder's own statement."""

import csv
import json
import sys
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest
from ape import chain

from rackstream.chain import roles
from rackstream.invest.statement.__main__ import main
from rackstream.kit.cli.accounts import name_of
from tests.support.chain.lagging import omitting
from tests.support.contracts.enforcement import EnforcedCluster, attest_replacement
from tests.support.contracts.income import OpenShare
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.crowd import counting_requests, crowd_of
from tests.support.features.marketplace import open_marketplace
from tests.support.features.share_loans import lend_to_holder, loans_of, stream_income


@pytest.fixture(scope="module")
def marketplace(request, scenario):
    """`holder` owes `customer`, who has shares too. `newcomer` has bought from `other_holder`."""
    marketplace = open_marketplace(request, scenario)
    lend_to_holder(marketplace)
    marketplace.scenario.attest(marketplace.customer)
    marketplace.share.transfer(marketplace.customer, 100 * SHARE, sender=marketplace.holder)
    stream_income(marketplace, 5_000 * USD)
    loans_of(marketplace).collect(1, marketplace.holder, sender=marketplace.customer)
    offer, _ = marketplace.post(marketplace.other_holder)
    marketplace.run(f"trade take {offer}", marketplace.newcomer)
    marketplace.share.claim(sender=marketplace.other_holder)
    stream_income(marketplace, 3_000 * USD)
    return marketplace


@pytest.fixture
def run_statement(marketplace, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("RACKSTREAM_RPC_URL", chain.provider.http_uri)
    monkeypatch.setenv("RACKSTREAM_CHAIN_ID", str(chain.chain_id))
    monkeypatch.setenv("RACKSTREAM_DEPLOYMENTS_DIR", str(marketplace.folder))
    today = datetime.fromtimestamp(chain.pending_timestamp, UTC).date()
    period = f"--from {today - timedelta(days=9)} --to {today + timedelta(days=99)}"

    def run(line):
        monkeypatch.setattr(sys, "argv", f"statement {line} {period} --format json".split())
        return main()

    return run


def summary_in(folder):
    rows = csv.DictReader((folder / "summary.csv").read_text().splitlines())
    return {row["holder"]: row for row in rows}


def test_all_holders__loan_trade_recovery_and_loss__each_equals_the_holders_own(
    marketplace, run_statement, tmp_path, transfer_agent, relayer
):
    """The holder has a loan from the customer. The newcomer bought 400 shares at $30.40 from the
    other holder, whose wallet is now replaced. Retiring the cluster makes that purchase a loss."""
    new_wallet = relayer
    scenario = marketplace.scenario
    system = scenario.system
    role = roles.over(roles.TRANSFER_AGENT, 1)
    system.authority.grantRole(role, transfer_agent, 0, sender=scenario.issuer)
    attest_replacement(scenario, marketplace.other_holder, new_wallet)
    held_share = OpenShare(scenario, 1, marketplace.share, relayer)
    EnforcedCluster(held_share, system.enforcement, transfer_agent, scenario.trustee).recover(
        marketplace.other_holder, new_wallet
    )
    system.registry.retire(1, sender=scenario.issuer)

    assert run_statement("--all-holders --out all") == 0

    summary = summary_in(tmp_path / "all")
    assert set(summary) == {
        account.address
        for account in (marketplace.holder, marketplace.newcomer, marketplace.customer, new_wallet)
    }
    for holder, row in summary.items():
        assert run_statement(f"--holder {name_of(holder)} --out own.json") == 0
        own = json.loads((tmp_path / "own.json").read_text())
        assert json.loads((tmp_path / "all" / row["file"]).read_text()) == own
    earned_usd6 = sum(Decimal(row["earned_usd"]) for row in summary.values()) * USD
    max_rounding_usd6 = 5
    assert 0 <= marketplace.share.streamState().fundedUsd6 - earned_usd6 <= max_rounding_usd6
    assert Decimal(summary[marketplace.newcomer.address]["lost_usd"]) == 400 * Decimal("30.40")
    assert Decimal(summary[marketplace.customer.address]["paid_usd"]) > 0


def test_all_holders__names__are_text_inside_the_files_and_no_path(
    marketplace, run_statement, tmp_path, capsys
):
    holder = marketplace.holder.address
    name = "=1+1/../Zoë"
    (tmp_path / "names.csv").write_text(f"wallet,name\n{holder},{name}\n", encoding="utf-8")

    assert run_statement("--all-holders --in-cluster 1 --names names.csv --out all") == 0

    row = summary_in(tmp_path / "all")[holder]
    assert row["name"] == f"'{name}"
    assert row["file"].endswith(f"-{holder}.json")
    assert json.loads((tmp_path / "all" / row["file"]).read_bytes())["name"] == name
    assert "The list has no name for 3 holders" in capsys.readouterr().err


def test_all_holders__more_holders__ask_for_no_more_events(marketplace, run_statement, tmp_path):
    def log_requests_for(wallets, cluster_id):
        with counting_requests() as counts:
            run_statement(f"--all-holders --in-cluster {cluster_id} --out all")
        assert set(summary_in(tmp_path / "all")) == set(wallets)
        return counts["eth_getLogs"]

    wallets = crowd_of(12)
    small, _ = marketplace.scenario.live_cluster(wallets[:1], [SHARE])
    large, _ = marketplace.scenario.live_cluster(wallets, [SHARE] * 12)

    assert log_requests_for(wallets[:1], small) == log_requests_for(wallets, large)


def test_all_holders__node_omits_transfers__writes_no_summary(run_statement, tmp_path):
    with omitting("ClusterShare.Transfer"):
        assert run_statement("--all-holders --out all") == 1

    assert not (tmp_path / "all" / "summary.csv").exists()
