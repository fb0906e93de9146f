"""Creating and paying a cluster on a plain Anvil, with and without the local chain's shortcuts."""

import pytest
from ape import chain
from eth_account import Account

import rackstream
from rackstream.base.keys import WELL_KNOWN_ACCOUNTS
from rackstream.chain.signer import AccountSigner
from rackstream.domain.errors import Conflict, InvalidInput, TransactionRefused
from rackstream.kit.local_node import NotLocal
from rackstream.own.clusters import gpu_models, template
from tests.support.features.crowd import crowd_of

ALICE, BOB = WELL_KNOWN_ACCOUNTS[1:3]
RACK = {"name": "My rack", "symbol": "MINE", "gpus": 8, "model": "H100"}


@pytest.fixture(scope="module")
def records(tmp_path_factory, accounts):
    folder = tmp_path_factory.mktemp("records")
    rackstream.deploy(chain.provider.http_uri, deployments=folder).close()
    return folder


@pytest.fixture
def platform(records, tmp_path):
    (tmp_path / "31337.json").write_bytes((records / "31337.json").read_bytes())
    with rackstream.connect(chain.provider.http_uri, deployments=tmp_path) as platform:
        yield platform


def test_create_cluster__planned_sent_and_repeated__shows_all_terms_and_acts_once(platform):
    stranger = Account.create()
    holders = {ALICE: 500, stranger: "0.5"}
    height = chain.blocks.height

    order, duplicate = (platform.create_cluster(**RACK, holders=holders) for _ in range(2))

    assert chain.blocks.height == height
    assert {f"{ALICE} receives 500 shares.", "No more shares can be issued."} < set(order.terms)
    assert order.send().details["status"] == "live"
    assert platform.portfolio(stranger).holdings[0].units == 500_000
    assert platform.web3.eth.get_balance(stranger.address) > 0

    # A repetition does nothing, and other terms under the same symbol are refused.
    with pytest.raises(rackstream.OutOfDate):
        duplicate.send()
    assert platform.create_cluster(**RACK, holders=holders).transactions == []
    with pytest.raises(Conflict, match="other holders"):
        platform.create_cluster(**RACK, holders={BOB: "500.5"})
    with pytest.raises(Conflict, match="already has the symbol"):
        platform.create_cluster(**RACK | {"gpus": 9})


def test_create_cluster__repeated_after_the_default_costs_rose__keeps_the_clusters_costs(platform):
    costs_of_0_14 = {"pue": 1.3, "contractedRate": "$0.20/GPU-hour"}
    platform.create_cluster(**RACK, spec=costs_of_0_14).send()

    assert platform.create_cluster(**RACK).transactions == []
    with pytest.raises(Conflict, match="other terms"):
        platform.create_cluster(**RACK, spec={"pue": 1.5})
    assert "PUE of 1.95, and $0.32" in " ".join(
        platform.create_cluster(**RACK | {"symbol": "NEW"}).terms
    )


def test_create_cluster__more_holders_than_fit_into_a_transaction__issues_to_all(platform):
    holders = dict.fromkeys(crowd_of(101), 2)

    platform.create_cluster(**RACK, holders=holders).send()

    assert {row.owner: row.units / 10**6 for row in platform.holders("MINE")} == holders


def test_create_cluster__by_an_issuer_from_its_file__names_the_registrar(platform, tmp_path):
    file = tmp_path / "cluster.toml"
    model = gpu_models.gpu_model_or_guess("L4")
    file.write_text("\n".join(template.cluster_lines(model, 2, name="Two", manifest=None)))

    with platform.as_account(ALICE) as issuer:
        with pytest.raises(rackstream.OtherPartyNeeded, match=rf"\(TEST::0\).*issuer='{ALICE}'"):
            issuer.create_cluster(file=file)
        assert "now makes the same call" in str(platform.create_cluster(file, issuer=ALICE).send())
        issuer.create_cluster(file=file, holders={BOB: 10}).send()

    assert str(platform.clusters()[0]) == "1: Two (RACK1), 2 × L4, live"


def test_shortcuts__with_another_stablecoin__are_refused(platform, tmp_path):
    coin = platform.contract("Stablecoin")
    url = chain.provider.http_uri
    with rackstream.deploy(url, deployments=tmp_path / "other", stablecoin=coin) as real:
        height = chain.blocks.height
        for shortcut in (
            lambda: real.advance(days=1),
            lambda: real.fund(BOB),
            lambda: real.report_hour(1),
        ):
            with pytest.raises(NotLocal):
                shortcut()
        with pytest.raises(InvalidInput, match="`agent` is missing"):
            real.create_cluster(**RACK)
        with pytest.raises(rackstream.OtherPartyNeeded, match=f"must first admit {BOB}"):
            real.create_cluster(**RACK, holders={BOB: 1}, agent=ALICE)

    assert chain.blocks.height == height


def test_pay__with_a_reference__pays_once_and_reaches_the_holder(platform):
    """Two references are paid. The reserve takes a tenth, and running costs a few dollars."""
    platform.create_cluster(**RACK, holders={ALICE: 1}).send()
    # These plans only mint the missing dollars. Each payment is planned when its order is sent.
    orders = [platform.pay("MINE", dollars=1_000, ref="a") for _ in range(2)]
    for order in orders:
        order.send()
    # The second order minted dollars without paying, so these two plan the payment itself.
    first, second = (platform.pay("MINE", dollars=1_000, ref="b") for _ in range(2))
    first.send()

    with pytest.raises(rackstream.OutOfDate):
        second.send()
    assert platform.cluster("MINE").received_usd6 == 2_000 * 10**6
    assert "distribute(1)" in str(platform.claim(ALICE))

    platform.distribute("MINE").send()
    chain.pending_timestamp += 2 * 86_400
    # On a local chain, even a holder without gas can claim.
    chain.provider.set_balance(ALICE, 0)
    due = platform.portfolio(ALICE).claimable_usd6
    with platform.as_account(ALICE) as alice:
        assert alice.claim().send().details["claims"][0]["amountUsd6"] == due > 1_790 * 10**6


def test_pay__dollars_are_minted_for_a_month__pays_at_the_first_send(platform):
    platform.create_cluster(**RACK).send()
    chain.mine(deltatime=31 * 86_400)

    with platform.as_account(BOB) as customer:
        order = customer.pay("MINE", 4_100, ref="a")
        assert "then streams for" in " ".join(order.terms)
        order.send()

    assert platform.cluster("MINE").received_usd6 == 4_100 * 10**6


def write_investors(folder, wallets):
    rows = [f"{wallet},INV-{number},NL,retail" for number, wallet in enumerate(wallets)]
    path = folder / "investors.csv"
    path.write_text("\n".join(["wallet,reference,country,class", *rows]))
    return path


def test_admit__list__signs_nothing_before_it_is_sent_and_admits_once(
    platform, tmp_path, monkeypatch
):
    investors = write_investors(tmp_path, [ALICE, BOB])
    with monkeypatch.context() as patch:
        patch.setattr(AccountSigner, "sign", lambda *_: pytest.fail("signed while planning"))
        order = platform.admit(investors, salt="secret")

    assert [step.text for step in order.transactions] == ["Admit 2 wallets."]
    assert "retail" in " ".join(order.terms)
    assert order.send().details["admitted"] == sorted([ALICE, BOB])
    assert platform.admit(investors, salt="secret").transactions == []


def test_admit__one_wallet__is_admitted_only_when_sent(platform):
    can_receive = platform.contract("IdentityRegistry").functions.canReceive(ALICE)

    order = platform.admit(
        wallet=ALICE, reference="ann", salt="secret", country="Netherlands", investor_class="retail"
    )

    assert not can_receive.call()
    order.send()
    assert can_receive.call()


def test_admit__by_no_kyc_provider__is_refused_when_planned(platform, tmp_path):
    with platform.as_account(BOB) as stranger, pytest.raises(TransactionRefused, match="provider"):
        stranger.admit(write_investors(tmp_path, [ALICE]), salt="secret")


def test_import_income__invoices__are_paid_when_sent_and_only_once(platform, tmp_path):
    platform.create_cluster(**RACK).send()
    platform.fund(platform.address, 1_000)
    today = platform.advance(days=2).date()
    invoices = tmp_path / "invoices.csv"
    invoices.write_text(f"date,amount,reference\n{today},120.50,INV-1\n{today},80,INV-2\n")

    with pytest.raises(Conflict, match=r"you expected \$200.00"):
        platform.import_income("MINE", invoices, expect=200)
    order = platform.import_income("MINE", invoices, not_income="INV-2")

    assert platform.cluster("MINE").received_usd6 == 0
    assert order.send().details["amountUsd6"] == 120_500_000
    assert platform.import_income("MINE", invoices).send().details["amountUsd6"] == 80_000_000
    assert platform.import_income("MINE", invoices).transactions == []


def test_audit__distributed_income__agrees_and_lists_its_findings(platform):
    for symbol in ("OTHER", "MINE"):
        platform.create_cluster(**RACK | {"symbol": symbol}).send()
    platform.pay("MINE", 100).send()
    platform.distribute("MINE").send()

    audit = platform.audit("MINE")

    assert audit.agrees
    assert audit.clusters == [2]
    assert {finding.section for finding in audit.findings} >= {"waterfall", "holders"}
    assert str(audit).endswith("Everything that could be checked agrees.")


def test_transfer__by_a_real_account__moves_the_shares_once_and_leaves_the_income(platform):
    holder = Account.create()
    platform.create_cluster(**RACK, holders={holder: 100}).send()
    platform.pay("MINE", dollars=1_000).send()
    platform.distribute("MINE").send()
    platform.advance(days=2)
    earned = platform.portfolio(holder).claimable_usd6

    # The sender must hold the shares, and the recipient must be set up with `fund`.
    with pytest.raises(TransactionRefused, match=r"holds 0 shares.*as_account"):
        platform.transfer("MINE", BOB, 40)

    with platform.as_account(holder) as own:
        with pytest.raises(TransactionRefused, match=rf"fund\('{BOB}'\)"):
            own.transfer("MINE", BOB, 40)
        platform.fund(BOB)
        order, duplicate = (own.transfer("MINE", BOB, 40) for _ in range(2))
        order.send()
        with pytest.raises(rackstream.OutOfDate):
            duplicate.send()
        with pytest.raises(Conflict, match="again=True"):
            own.transfer("MINE", BOB, 40)

    (received,) = platform.portfolio(BOB).holdings
    assert received.units == 40 * 10**6
    assert received.earned_usd6 == 0
    assert platform.portfolio(holder).claimable_usd6 == earned > 0


def test_statement__chain_is_in_another_year__takes_the_chains(platform):
    platform.create_cluster(**RACK, holders={ALICE: 1}).send()

    assert platform.advance(days=800).year == platform.statement(ALICE).year


def test_readings__after_a_revert__equal_those_of_a_new_connection(platform, tmp_path):
    platform.create_cluster(**RACK, holders={ALICE: 500}).send()
    platform.fund(BOB)
    alice = platform.as_account(ALICE)
    platform.portfolio(ALICE)
    snapshot = chain.snapshot()
    platform.pay("MINE", dollars=1_000).send()
    alice.transfer("MINE", BOB, 100).send()
    platform.portfolio(ALICE)

    chain.restore(snapshot)
    platform.pay("MINE", dollars=2_000).send()
    alice.transfer("MINE", BOB, 300).send()
    alice.close()

    assert [position.units for position in platform.portfolio(ALICE).positions] == [200 * 10**6]
    with rackstream.connect(chain.provider.http_uri, deployments=tmp_path) as fresh:
        assert platform.returns("MINE").model_dump() == fresh.returns("MINE").model_dump()
