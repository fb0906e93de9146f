"""`rackstream income`, and a cluster's reserve and proceeds."""

from decimal import Decimal

import pytest
from ape import chain

from rackstream.chain import roles
from rackstream.domain.errors import TransactionRefused
from rackstream.invest.portfolios.account import AccountReader
from rackstream.invest.portfolios.claims import plan_wallet_claim
from rackstream.own.income.reader import daily_cost
from tests.support.contracts.scenario import EPOCH_SECONDS, SHARE, USD, current_epoch

WHOLE = 2**64 - 1


@pytest.fixture(scope="module", autouse=True)
def shares(recorded_scenario, holder, other_holder, customer):
    """Cluster 1 is `holder`'s, cluster 2 is held 3 to 1, and cluster 3 has no share token yet."""
    # Well before the first measured hour, so that there is no running cost.
    chain.mine(timestamp=(current_epoch() + 1) * EPOCH_SECONDS)
    _, first = recorded_scenario.live_cluster([holder], [10 * SHARE])
    _, second = recorded_scenario.live_cluster([holder, other_holder], [3 * SHARE, SHARE])
    recorded_scenario.register_cluster()
    recorded_scenario.give_usd(customer, 1_000 * USD)
    return first, second


@pytest.fixture
def stream_income(recorded_scenario, customer):
    """Streams $9 to the holders of cluster 1, and $18 to those of cluster 2."""

    def run():
        for cluster_id in (1, 2):
            waterfall = recorded_scenario.system.waterfall
            usd6 = cluster_id * 10 * USD
            recorded_scenario.system.stablecoin.approve(waterfall, usd6, sender=customer)
            waterfall.receiveIncome(cluster_id, usd6, 0, bytes(32), sender=customer)
            waterfall.distribute(cluster_id, sender=customer)
        # Without a block: the income is there only at the pending one.
        chain.pending_timestamp += 2 * 86_400

    return run


def balance(recorded_scenario, account):
    return recorded_scenario.system.stablecoin.balanceOf(account)


def run_without_transaction(terminal, line, account=None):
    height = chain.blocks.height
    text = terminal.ok(line, account)
    assert chain.blocks.height == height
    return text


def test_pay__unknown_symbol__says_where_to_find_the_clusters(terminal, customer):
    result = terminal.run("income pay SHED --dollars 30", customer)

    assert "no cluster has the symbol 'SHED': `rackstream cluster list`" in result.stderr


def test_pay__same_reference_again__sends_nothing(terminal, recorded_scenario, customer):
    """A payment of rent states its terms, and a repeated reference is never paid. The customer
    starts with $1,000."""
    pay = "income pay 1 --dollars 30 --kind lease"

    first = terminal.run(f"{pay} --ref 'invoice 7'", customer)
    assert first.stdout.count("$30.00 paid to cluster 1, transaction 0x") == 1

    # 8 GPUs × 24 hours × ($0.25 + 0.7 kW × PUE 1.3 × $0.0929 per kWh), rounded up.
    assert "running cost is up to $64.24 a day" in first.stderr
    assert "`rackstream income distribute 1" in first.stderr

    # Invoice 7 is not paid again. The same amount for invoice 8, or for none, needs --again.
    assert "nothing sent" in run_without_transaction(terminal, f"{pay} --ref 'invoice 7'", customer)
    terminal.run("income pay 1 --dollars 30 --ref 'invoice 8' --again", customer)
    assert "--again" in terminal.refused(pay, customer)
    for _ in range(2):
        terminal.ok(f"{pay} --again", customer)

    assert recorded_scenario.system.waterfall.state(1).received == 4 * 30 * USD
    assert balance(recorded_scenario, customer) == (1_000 - 4 * 30) * USD


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("income pay 1 --dollars 1000.000001", "has $1,000.00, and this needs $1,000.000001"),
        ("income pay 3 --dollars 1", "Cluster 3 has not gone live"),
        ("income pay 9 --dollars 1", "cluster 9 is not known"),
        ("income distribute 3 --dry-run", "Cluster 3 has not gone live"),
        ("income claim --cluster 3", "cluster 3 has no share token yet"),
        ("cluster deposit-proceeds 1 --dollars 1 --kind sale --reference a", "is not retired"),
        ("cluster deposit-proceeds 1 --dollars 1001 --kind sale --reference a", "has $1,000.00"),
    ],
)
def test_verb__would_fail__is_refused_before_anything_is_sent(terminal, customer, line, words):
    assert words in terminal.refused(line, customer)


def test_daily_cost__eight_gpus__is_their_maximum(record):
    # 8 GPUs × 24 h × (0.7 kW × PUE 1.3 × $0.0929 + $0.25), rounded up to a cent
    assert record.read(lambda platform: daily_cost(platform, 1)) == 64_240_000


def test_distribute__prepaid_lease__gives_the_holders_what_was_announced(terminal, customer):
    """No cost is due yet, and the reserve takes a tenth."""
    terminal.ok("income pay 1 --dollars 1000 --kind lease", customer)
    height = chain.blocks.height

    terms = terminal.json("income distribute 1 --dry-run")["terms"]
    assert terms[0] == "holders would get $900.00"
    assert chain.blocks.height == height

    split = terminal.json("income distribute 1")
    amounts = [int(split[f"{name}Usd6"]) for name in ("reserve", "holders", "shortfall")]
    assert amounts == [100 * USD, 900 * USD, 0]
    assert "holders   $0.00\n" in terminal.run("income distribute 1").stdout


def test_claim__two_clusters__are_paid_in_one_transaction(
    terminal, recorded_scenario, stream_income, holder, keeper
):
    """The holder is owed all of $9, and three quarters of $18. Each stream rounds down a unit."""
    stream_income()

    document = terminal.json(f"income claim --owner {holder.address}", keeper)

    assert document["claims"] == [
        {"clusterId": 1, "payee": holder.address, "amountUsd6": str(9 * USD - 1)},
        {"clusterId": 2, "payee": holder.address, "amountUsd6": str(13_500_000 - 1)},
    ]
    assert len(document["steps"]) == 1
    assert balance(recorded_scenario, holder) == 9_000_000 + 13_500_000 - 2
    for account in (holder, keeper):
        assert run_without_transaction(terminal, "income claim", account).endswith(
            "has no income to claim\n"
        )


def test_claim__before_anything_has_streamed__says_to_claim_later(terminal, customer, holder):
    terminal.ok("income pay 1 --dollars 0.0001", customer)
    terminal.ok("income distribute 1")

    assert "Cluster 1 is streaming income" in run_without_transaction(
        terminal, "income claim", holder
    )


def test_claim__more_clusters_than_fit_in_one_transaction__are_all_paid(
    terminal, recorded_scenario, stream_income, holder, monkeypatch
):
    """The holder is owed $9 and $13.50 by two clusters. Each stream rounds down a unit."""
    stream_income()
    monkeypatch.setattr("rackstream.own.income.plans.claims.MAX_CLAIMS", 1)

    assert len(terminal.json("income claim", holder)["steps"]) == 2
    assert balance(recorded_scenario, holder) == 9_000_000 + 13_500_000 - 2


def test_claim__holder_is_blacklisted__advises_another_payee(
    terminal, recorded_scenario, stream_income, holder
):
    stream_income()
    recorded_scenario.system.stablecoin.blacklist(holder, sender=recorded_scenario.deployer)

    result = terminal.run("income claim", holder)

    assert result.exit_code == 1
    assert " ".join(result.stderr.split()).endswith("call the share’s setPayee.")


def test_claim__one_cluster_cannot_pay__fails_after_the_others_paid(
    terminal, recorded_scenario, shares, stream_income, holder, issuer, transfer_agent
):
    """The holder is frozen in cluster 1. Cluster 2 owes it $13.50, less a unit of rounding."""
    stream_income()
    role = roles.over(roles.TRANSFER_AGENT, 1)
    recorded_scenario.system.authority.grantRole(role, transfer_agent, 0, sender=issuer)
    recorded_scenario.system.enforcement.freeze(
        1, holder, WHOLE, b"\x0d" * 32, sender=transfer_agent
    )

    result = terminal.run("income claim", holder)

    assert result.exit_code == 1
    assert "Error: Cluster 1 cannot pay now." in result.stderr
    assert balance(recorded_scenario, holder) == 13_500_000 - 1
    assert "all frozen" in terminal.ok("portfolio view", holder)


def test_claim__assigned_income__goes_to_its_payee(
    terminal, recorded_scenario, shares, stream_income, holder, admin, relayer, keeper
):
    """Five of ten shares earn half of $9, less a unit of rounding."""
    taker = relayer
    payee = keeper
    recorded_scenario.system.authority.grantRole(roles.ENCUMBRANCER_ROLE, taker, 0, sender=admin)
    shares[0].encumber(taker, 8 * SHARE, sender=holder)
    shares[0].assignIncome(taker, 5 * SHARE, payee, sender=holder)
    line = f"income claim --owner {holder.address} --assigned-to {payee.address}"
    assert "has no income to claim" in run_without_transaction(terminal, line)
    stream_income()

    assert f"cluster 1: $4.499999 paid to {payee.address}" in terminal.ok(line)

    assert balance(recorded_scenario, payee) == 4_500_000 - 1
    assert "has no income to claim" in run_without_transaction(terminal, line)


def test_claim__by_the_payee_of_assigned_income__pays_what_its_portfolio_shows(
    terminal, recorded_scenario, shares, stream_income, holder, admin, relayer, keeper
):
    taker = relayer
    payee = keeper
    recorded_scenario.system.authority.grantRole(roles.ENCUMBRANCER_ROLE, taker, 0, sender=admin)
    shares[0].encumber(taker, 8 * SHARE, sender=holder)
    shares[0].assignIncome(taker, 5 * SHARE, payee, sender=holder)
    stream_income()

    assert terminal.json("portfolio view", payee)["claimableUsd6"] == str(4_500_000 - 1)
    assert "$4.49" in terminal.ok("portfolio view", payee)
    assert "$4.499999 paid out: income assigned to you" in terminal.ok("income claim", payee)

    assert balance(recorded_scenario, payee) == 4_500_000 - 1
    assert terminal.json("portfolio view", payee)["claimableUsd6"] == "0"


def test_withdraw_costs__lapsed_hours__pay_the_contracted_rate(
    terminal, recorded_scenario, customer, operator
):
    """Two hours have gone unreported for a day. Each pays eight GPUs at $0.25."""
    nothing = "there is no final cost to withdraw yet\n"
    assert run_without_transaction(terminal, "income withdraw-costs 1", operator) == nothing
    terminal.ok("income pay 1 --dollars 1000", customer)
    # Two hours whose grace is over without a report: their energy lapses, the rate does not.
    chain.mine(
        timestamp=(recorded_scenario.system.registry.cluster(1).firstEpoch + 2) * 3_600 + 86_400
    )
    terminal.ok("income distribute 1")

    paid = terminal.json("income withdraw-costs 1", operator)["amountUsd6"]

    assert int(paid) == balance(recorded_scenario, operator) == 2 * 8 * 250_000
    assert terminal.run("income withdraw-costs 1", operator).stdout == nothing


def test_draw_reserve__same_document_again__pays_once(
    terminal, recorded_scenario, stream_income, trustee, keeper
):
    """A quarter of the $1 reserve is drawn. Repeated, incomplete and excessive draws pay
    nothing."""
    payee = keeper
    stream_income()
    options = f"--dollars 0.25 --payee {payee.address} --reference inv"

    assert terminal.json(f"cluster draw-reserve 1 {options}", trustee)["reserveUsd6"] == "750000"
    again = terminal.run(f"cluster draw-reserve 1 {options} --yes", trustee)

    assert again.stdout.startswith("nothing sent: 0x")
    assert balance(recorded_scenario, payee) == 250_000

    # An excessive draw is refused.
    too_much = f"cluster draw-reserve 1 {options} --dollars 1"
    assert "the reserve holds only $0.75" in terminal.refused(too_much, trustee)


def test_deposit_proceeds__sale_and_insurance__reach_the_final_holders(
    terminal, recorded_scenario, issuer, customer, holder, other_holder, attacker
):
    """Three deposits total $100. The shares are split 3 to 1."""
    recorded_scenario.system.registry.retire(2, sender=issuer)
    chain.mine(timestamp=chain.pending_timestamp + 2 * 86_400)
    cost_usd6 = recorded_scenario.system.waterfall.state(2).operatorShortfall
    terminal.ok(f"income pay 2 --dollars {Decimal(cost_usd6) / USD} --one-off", customer)
    options = "--dollars 40 --kind sale --reference contract-7"

    terminal.ok(f"cluster deposit-proceeds 2 {options}", customer)
    assert "--again" in terminal.refused(f"cluster deposit-proceeds 2 {options}", customer)
    terminal.run(f"cluster deposit-proceeds 2 {options} --again", customer)
    terminal.ok("cluster deposit-proceeds 2 --dollars 20 --kind insurance --reference a", customer)

    claim = f"income claim-proceeds 2 --owner {holder.address}"
    assert terminal.json(claim, attacker)["amountUsd6"] == str(75 * USD)
    assert terminal.run("income claim-proceeds 2 --yes", other_holder).stdout.startswith(
        "$25.00 of"
    )
    for line in (claim, "income claim-proceeds 2"):
        assert "has no proceeds to claim" in run_without_transaction(terminal, line, attacker)
    assert balance(recorded_scenario, holder) == 75 * USD


def test_reading_verbs__json__have_the_schema_of_the_rest_api(terminal, stream_income, holder):
    """The clusters received $10 and $20, of which holders get 90 %. The holder owns all of the
    first and three quarters of the second, less a unit of rounding each."""
    stream_income()
    assert "$22.49" in terminal.ok("portfolio view", holder), "also on a quiet chain"
    chain.mine()

    listed = terminal.json("cluster list")["clusters"]
    viewed = terminal.json("cluster view 2")
    portfolio = terminal.json(f"portfolio view {holder.address}")
    quality = terminal.json("cluster quality 1 --hours 100")

    assert [cluster["status"] for cluster in listed] == ["live", "live", "proposed"]
    assert viewed["supplyUnits"] == str(4 * SHARE)
    assert viewed["waterfall"]["holders"]["assignedUsd6"] == str(18 * USD)
    assert portfolio["claimableUsd6"] == str(9_000_000 + 13_500_000 - 2)
    assert sum(int(hour["paidUsd6"]) for hour in quality) == 10 * USD

    assert "Quality of cluster 1" in terminal.run("cluster quality 1").stdout

    # No hour has been reported, and no inference sold.
    assert terminal.json("cluster uptime 1")["hours"] == terminal.json("cluster inference 1") == []


def test_plan_wallet_claim__more_clusters_than_fit__claims_the_largest_first(
    record, stream_income, holder, keeper, monkeypatch
):
    """Cluster 1 owes the holder just under $9, and cluster 2 just under $13.50."""
    stream_income()
    chain.mine()
    monkeypatch.setattr("rackstream.invest.portfolios.claims.MAX_CLAIMS", 1)

    def plan(owner):
        return record.read(
            lambda platform: plan_wallet_claim(
                AccountReader(platform), owner.address, [1, 2], is_batch=False
            )
        )

    (step,) = plan(holder).steps

    assert step.text.startswith("Cluster 2 pays $13.49 to 0x")
    assert step.text.endswith("Claim again for the other 1.")

    # A wallet without shares gets no plan.
    with pytest.raises(TransactionRefused, match="nothing to claim yet"):
        plan(keeper)
