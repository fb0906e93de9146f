"""Your own tests: `pytest test_my_cluster.py`. Each test gets an empty `platform`."""

import pytest

pytest_plugins = ["rackstream.testing"]


@pytest.fixture
def holders(platform):
    alice, bob = platform.accounts[1:3]
    shares = {alice: 75, bob: 25}
    platform.create_cluster("My rack", "MINE", gpus=4, model="A100", holders=shares).send()
    return alice, bob


def test_income_is_split_by_shares(platform, holders):
    platform.report_hour("MINE", uptime=1, utilisation=0.8, watts=300)
    platform.pay("MINE", dollars=400).send()
    platform.distribute("MINE").send()
    platform.advance(days=2)

    alice, bob = (platform.portfolio(holder).claimable_usd6 for holder in holders)

    assert bob > 80_000_000
    assert alice == pytest.approx(3 * bob)


def test_an_outage_is_on_chain(platform, holders):
    platform.report_hour("MINE", uptime=0.5, utilisation=0.25, watts=100)

    (hour,) = platform.uptime("MINE").hours

    assert hour.available_gpu_seconds == 4 * 1800
    assert hour.energy_wh == 4 * 100
