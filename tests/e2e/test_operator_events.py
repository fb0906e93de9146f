"""Follows the operator guide's table "When something changes" on an offered cluster with a loan.

Uptime is what the real reporter computes from samples that each machine signs with its own key.
"""

import re
import shutil
from contextlib import chdir

import pytest

import rackstream
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.host.machine import keystores, successors
from tests.support.cli.hosting import run
from tests.support.operator_site import (
    HOLDER,
    LENDER,
    OPERATOR,
    RENT,
    SPONSOR,
    SUCCESSOR,
    TRUSTEE,
    Site,
)

USD = 10**6
PRICE = 140_000
SHARES = 1_000
LIFE_SECONDS = 5 * 365 * 86_400


def check(site, *, up, of):
    """Measure an hour and earn for a day. Then compare uptime, book value and rent."""
    assert site.measure() == (up, of)

    days = site.platform.simulate(1, 1, uptime=up / of, utilisation=0.4, rent=RENT)
    age = site.now() - epoch_start(site.read(lambda chain: chain.cluster(1)).first_epoch)
    state = site.read(lambda chain: chain.waterfall.state(1))
    hardware_usd6 = PRICE * USD * of / 4 * (1 - age / LIFE_SECONDS)
    cluster = site.platform.cluster(1)
    unstreamed_usd6 = state.holders_assigned - cluster.streamed_usd6
    equity_usd6 = hardware_usd6 + state.reserve_assigned + unstreamed_usd6 - days.debt_usd6
    assert site.platform.portfolio(HOLDER).valuation.book_usd6 == pytest.approx(
        equity_usd6, rel=0.001
    )
    assert cluster.forecast.rent_usd6 == pytest.approx(RENT * USD, rel=0.005)


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with rackstream.local(tmp_path / "chain", quiet=True) as platform:
        platform.create_cluster(
            "Cloud",
            "CLD",
            gpus=4,
            model="H100",
            holders={HOLDER: SHARES},
            share_price=130,
            loans=[{"lender": LENDER, "dollars": 10_000, "rate": "11%", "months": 48}],
            issuer=SPONSOR,
            operator=OPERATOR,
            forecast={"rent": 2.5, "utilisation": 0.7},
        ).send()
        platform.simulate(1, 31, rent=RENT)
        site = Site(platform, tmp_path, monkeypatch)
        site.install("first", ["GPU-a", "GPU-b"], f"--cluster 1 --account {OPERATOR}")
        site.install("node", ["GPU-c", "GPU-d"])
        site.change_gpus("--add-gpus ../node/gpus.json")
        site.await_change()
        site.by(HOLDER, "vote delegate 1")
        yield site


def replace_dead_gpu(site):
    site.running["node"] = ["GPU-c"]
    check(site, up=3, of=4)
    site.at("node", "apply --replace-gpu GPU-d GPU-e")
    site.running["node"].append("GPU-e")
    site.change_gpus("--replace-gpu GPU-d GPU-e")
    site.await_change()


def restore_after_maintenance(site):
    site.at("node", "backup ../node.tar")
    shutil.copy(site.folder / "node/keys/backup.password", site.folder)
    shutil.rmtree(site.folder / "node")
    gpus = site.running.pop("node")
    check(site, up=2, of=4)
    site.at("node", "restore ../node.tar --password-file ../backup.password --yes")
    site.running["node"] = gpus


def replace_key(site):
    def due():
        return site.read(lambda chain: successors.find_due(site.file("node"), chain))

    site.at("node", "key replace agent --yes")
    site.change_gpus("--replace-node GPU-c ../node/gpus.json")
    assert due() == []
    site.await_change()
    assert due() == ["agent"]
    keystores.retire(site.file("node").keys, "agent")


def replace_machine(site):
    del site.running["node"]
    site.install("new", ["GPU-f", "GPU-g"])
    site.change_gpus("--replace-node GPU-c ../new/gpus.json")
    site.await_change()


def lose_machine(site):
    del site.running["new"]
    site.follow(site.change_gpus("--remove-node GPU-f"))


def pay_insurance(site):
    site.platform.fund(OPERATOR, 65_000)
    site.by(OPERATOR, "loan repay 1 --total 10000")
    site.by(OPERATOR, "income pay 1 --dollars 55000 --one-off --ref claim-1")


def raise_costs(site):
    site.follow(site.by(TRUSTEE, "cluster spec schedule 1 --set tariff=0.13"))
    epoch = epoch_at(site.now())
    spec, _ = site.read(lambda chain: chain.registry.spec_at(1, epoch))
    assert spec.tariff_usd6_per_kwh == 130_000


def hand_over(site):
    def duties():
        with chdir(site.folder / "first"):
            return run("status").output

    proposed = site.by(
        HOLDER, f"vote propose 1 --operator {SUCCESSOR} --dismiss-operator {OPERATOR}"
    )
    assert "keeps the pay for its own hours" in proposed
    site.vote(proposed)
    site.wait(14 * 86_400)
    assert "withdraw-costs" not in duties()
    for line in re.findall(
        r"`rackstream (consent execute .*?)`", site.at("first", "consent list 1")
    ):
        site.by(SUCCESSOR, line)
    assert "no final cost" in site.by(SUCCESSOR, "income withdraw-costs 1")
    assert "withdraw-costs" in duties()
    site.by(OPERATOR, "income withdraw-costs 1")
    assert "withdraw-costs" not in duties()
    assert "is not" in site.by(SPONSOR, f"cluster dismiss-operator 1 --who {OPERATOR}")


def test_operators_guide__each_event__leaves_uptime_book_value_and_rent_right(site):
    for event in (replace_dead_gpu, restore_after_maintenance, replace_key, replace_machine):
        event(site)
        check(site, up=4, of=4)
    for event in (lose_machine, raise_costs, hand_over, pay_insurance):
        event(site)
        check(site, up=2, of=2)
