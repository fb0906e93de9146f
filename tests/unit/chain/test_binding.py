"""Two runs of one account at once act like two runs in turn. `tests/e2e/guards` tries this with
every verb that spends or offers."""

import pytest
from ape import chain

import rackstream
from tests.support.cli.terminal import Terminal
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.crowd import held_back
from tests.support.features.marketplace import open_marketplace

VERBS = {
    "share issue": ("issuer", "2 --to {ben} --shares 100"),
    "share limits set": ("issuer", "1 --max-shares 2000"),
    "income pay": ("customer", "1 --dollars 500 --ref INV-1"),
}


@pytest.fixture(scope="module")
def marketplace(request, scenario, operator):
    """Allowances are unlimited, so no approval stops a repetition by chance."""
    marketplace = open_marketplace(request, scenario)
    marketplace.approve_all(marketplace.holder)
    marketplace.approve_all(marketplace.newcomer)
    for spender in marketplace.record.addresses().values():
        marketplace.stablecoin.approve(spender, 2**200, sender=marketplace.customer)
    return marketplace


@pytest.fixture(scope="module", autouse=True)
def unissued_share(marketplace):
    """The share of cluster 2, which is still funding."""
    return marketplace.scenario.open_funding(marketplace.scenario.register_cluster())


@pytest.fixture(scope="module")
def offer(marketplace):
    offer_id, _ = marketplace.post(marketplace.other_holder)
    return offer_id


@pytest.fixture(scope="module")
def terminal(marketplace):
    return Terminal(marketplace.folder)


@pytest.mark.parametrize("verb", VERBS)
def test_send__a_second_run_finishes_first__the_first_sends_nothing(
    request, terminal, marketplace, verb
):
    """The first run is held after planning, while a second run of the same command completes."""
    role, options = VERBS[verb]
    account = request.getfixturevalue(role)
    line = f"{verb} {options.format(ben=marketplace.newcomer.address)} --yes"
    nonce_after_second_run = []

    def second_run():
        terminal.ok(line, account)
        nonce_after_second_run.append(account.nonce)

    with held_back(second_run):
        first = terminal.run(line, account)

    assert first.exit_code == 1
    assert "plan it again" in first.stderr
    assert nonce_after_second_run == [account.nonce]


@pytest.mark.parametrize("held_at", ["fees", "send_raw"])
def test_send__the_account_sends_something_unrelated__takes_the_next_nonce(
    terminal, marketplace, unissued_share, issuer, held_at
):
    """The command is held at one of its steps, while the issuer sends another transaction."""
    line = f"share issue 2 --to {marketplace.newcomer.address} --shares 100 --yes"

    with held_back(lambda: issuer.transfer(marketplace.newcomer, 1), at=held_at):
        terminal.ok(line, issuer)

    assert unissued_share.balanceOf(marketplace.newcomer) == 100 * SHARE


@pytest.mark.parametrize("line", ["income pay 1 --dollars 7 --again", "payment deposit 7 --again"])
def test_send__a_repetition_is_intended__both_runs_pay(terminal, marketplace, line):
    before = marketplace.stablecoin.balanceOf(marketplace.customer)

    with held_back(lambda: terminal.ok(f"{line} --yes", marketplace.customer)):
        terminal.ok(f"{line} --yes", marketplace.customer)

    assert before - marketplace.stablecoin.balanceOf(marketplace.customer) == 2 * 7 * USD


def test_send__equal_orders_of_one_program__both_go_through(marketplace, offer):
    url = chain.provider.http_uri
    with rackstream.connect(
        url, account=marketplace.newcomer, deployments=marketplace.folder
    ) as platform:
        orders = [platform.buy(1, shares=100), platform.buy(1, shares=100)]
        for order in orders:
            order.send()

    assert marketplace.share.balanceOf(marketplace.newcomer) == 2 * 100 * SHARE
