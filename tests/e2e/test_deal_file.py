"""One cluster file, three answers: its outlook, its offering's outlook, and a run on the contracts.

`RACKSTREAM_DEALS=20 pytest -s` runs that many generated deals, and prints their returns.
"""

import csv
import os
from decimal import Decimal
from random import Random

import pytest

import rackstream
from rackstream.base.keys import WELL_KNOWN_ACCOUNTS
from rackstream.domain.errors import InvalidInput
from rackstream.library.shortcuts.financing import Financing
from rackstream.library.shortcuts.role_play import StandIn
from tests.e2e.test_deal import START, refusal
from tests.e2e.test_simulate import run
from tests.support.features.deal_files import EXAMPLES, write_80_percent_debt, write_deal

ALICE, BANK, SUPPLIER, OPERATOR = WELL_KNOWN_ACCOUNTS[1:5]
USD = 10**6
ONE_POINT_BPS = 100
SALE_DAYS = 42
DEALS = int(os.environ.get("RACKSTREAM_DEALS", "1"))


@pytest.fixture(scope="module")
def shared_platform():
    with rackstream.local(quiet=True, long_run=True, start=START) as platform:
        yield platform


@pytest.fixture
def platform(shared_platform):
    yield shared_platform
    shared_platform.reset()


class Interrupted(Exception):
    pass


def stop_before(monkeypatch, stage):
    async def interrupt(*_):
        raise Interrupted

    monkeypatch.setattr(Financing, stage, interrupt)


def generated_deal(folder, seed):
    """Returns the file, its life in days, and its rent, utilisation and yearly change of rent."""
    random = Random(seed)
    years = 2 + seed % 4
    debt = random.randrange(20, 56) * 2_000
    shares = (200_000 - debt) // 100
    utilisation = random.randrange(60, 100) / 100
    change = random.choice([0, -0.1])
    # Over its life, the hardware earns this multiple of its price after running costs.
    multiple = 1 + years * random.uniform(0.06, 0.14)
    margin = multiple * 200_000 / (8 * 8_760 * years)
    rent = round((margin + 0.44) / utilisation / (1 + change) ** (years / 2), 2)
    loan = {
        "maxPrincipal": debt,
        "maxRate": f"{random.randrange(6, 16)}%",
        "shortestTerm": 12 * years - random.randrange(0, 4),
    }
    path = write_deal(
        folder,
        authorisedShares=shares,
        spec={"life": f"{years} years"},
        forecast={"price": rent, "utilisation": f"{utilisation:.0%}"},
        offering={"softCap": shares, "hardCap": shares},
        loan=loan,
    )
    return path, 365 * years, rent, utilisation, change


def read_accounts(platform, command, path):
    run(platform, f"{command} --csv {path}")
    with path.open() as file:
        return list(csv.DictReader(file))


def total_usd6(months, column):
    return sum(Decimal(month[column]) for month in months) * USD


def assert_accounts_match_the_stablecoin(platform, months, equity_usd6, sale):
    for row in platform.returns("SPV").rows:
        platform.claim(row.owner).send()
    coin = platform.contract("Stablecoin")
    waterfall = platform.contract("Waterfall").address

    def transferred_usd6(**parties):
        return sum(log.args.value for log in coin.events.Transfer.get_logs(parties, from_block=1))

    # The sale pays the operator's arrears through the waterfall too.
    assert total_usd6(months, "revenue") == transferred_usd6(to=waterfall) - sale.operator_usd6
    # The first transfer to each investor is the mint of the dollars that it invests.
    paid_out = transferred_usd6(to=StandIn.INVESTOR.address) - equity_usd6
    assert total_usd6(months, "payouts") == pytest.approx(paid_out, abs=2)
    interest = coin.functions.balanceOf(BANK).call() - (200_000 * USD - equity_usd6)
    assert total_usd6(months, "interest") == pytest.approx(interest, abs=2)
    assert total_usd6(months, "profit") == total_usd6(months, "payouts") - equity_usd6


@pytest.mark.parametrize("seed", range(DEALS))
def test_deal__of_a_generated_file__returns_what_both_outlooks_say(
    platform, tmp_path, monkeypatch, seed
):
    path, days, rent, utilisation, change = generated_deal(tmp_path, seed)
    assumed = {"rent_change": f"{change:.0%}", "resale": 3_000}
    (planned,) = rackstream.outlook(path, **assumed).cases

    with monkeypatch.context() as patch:
        stop_before(patch, "_go_live")
        with pytest.raises(Interrupted):
            platform.create_cluster(file=path, lenders=BANK).send()
    assert platform.outlook("SPV", **assumed).cases == [planned]

    platform.create_cluster(file=path, lenders=BANK).send()
    rents = [rent * (1 + change) ** (day / 365) for day in range(days)]
    # The cluster keeps running while it is sold.
    platform.simulate("SPV", days - SALE_DAYS, utilisation=utilisation, rent=rents[:-SALE_DAYS])
    sale = platform.sell_cluster("SPV", dollars=8 * 3_000)
    rows = {row.owner: row for row in platform.returns("SPV").rows}
    holder = rows[StandIn.INVESTOR.address]

    print(f"\n{days} days: {planned.return_bps} bps planned, {holder.irr_bps} bps on chain")
    assert sale.days == SALE_DAYS
    assert holder.irr_bps == pytest.approx(planned.return_bps, abs=ONE_POINT_BPS)
    planned_usd6 = sum(month.payouts_usd6 for month in planned.months)
    assert holder.received_usd6 == pytest.approx(planned_usd6, rel=0.015)
    assert rows[BANK].irr_bps == pytest.approx(planned.lenders[0].return_bps, abs=15)

    actual = read_accounts(platform, "cluster history SPV", tmp_path / "actual.csv")
    assert total_usd6(actual, "resale") == sale.price_usd6
    assert_accounts_match_the_stablecoin(platform, actual, holder.invested_usd6, sale)


def test_deal__of_the_published_loan__owes_what_its_lender_published(platform):
    platform.create_cluster(file=EXAMPLES / "deals/gpu_loan.toml").send()
    simulation = platform.simulate("LOAN", days=241, utilisation=0.9, rent=2.50)

    # The schedule begins a day after the loan is drawn, and is stored in basis points.
    assert simulation.debt_usd6 == pytest.approx(380_806.70 * USD, rel=0.002)


def test_create__a_file_with_its_own_parties_and_a_spare_loan__keeps_its_terms(platform, tmp_path):
    """The hardware costs $200,000. The rent is the forecast's $2.00 less 20% fees."""
    senior = {"rank": 1, "maxPrincipal": "$50,000", "maxRate": "8%", "refinanceable": True}
    bullet = {"rank": 2, "maxPrincipal": "$40,000", "maxRate": "15%", "shortestTerm": 1}
    offering = {"payee": SUPPLIER, "operator": OPERATOR, "onOrder": "50%", "maxShares": 2_000}
    forecast = {"price": "$2.00", "fees": "20%", "fixedMonths": 12}
    path = write_deal(tmp_path, loans=[senior, bullet], offering=offering, forecast=forecast)
    before = platform.balance(SUPPLIER).balance_usd6

    platform.create_cluster(file=path, holders={ALICE: 1_100}).send()

    assert platform.balance(SUPPLIER).balance_usd6 - before == 200_000 * USD
    assert platform.cluster("SPV").payers.offices["operator"] == [OPERATOR]
    assert not platform.create_cluster(file=path, holders={ALICE: 1_100}).transactions
    outlook = platform.outlook("SPV")
    planned = rackstream.outlook(path)
    assert outlook.rent_usd6 == 1_600_000
    found = [outlook.cases[1].return_bps, outlook.if_contracts_hold.return_bps]
    expected = [planned.cases[1].return_bps, planned.if_contracts_hold.return_bps]
    assert found == pytest.approx(expected, abs=ONE_POINT_BPS)


def test_create__a_file_that_cannot_be_financed__is_refused_before_anything_is_sent(
    platform, tmp_path
):
    # This deal needs a loan of $160,000. Only 65% of the book value, $129,430, can be lent.
    short = refusal(platform, lambda: platform.create_cluster(file=write_80_percent_debt(tmp_path)))
    assert short.value == (160_000 - 129_430) * USD

    # This deal must sell 1,100 shares, and its file sets their price.
    path = write_deal(tmp_path)
    few = refusal(platform, lambda: platform.create_cluster(file=path, holders={ALICE: 900}))
    assert few.value == 900
    assert few.limit == 1_100
    with pytest.raises(InvalidInput, match="leave out share_price"):
        platform.create_cluster(file=path, holders={ALICE: 1_100}, share_price=100)


def test_outlook__five_years_of_rent_prepaid__is_the_same_in_all_cases(platform, tmp_path):
    platform.create_cluster(file=write_deal(tmp_path)).send()
    platform.prepay("SPV", dollars=8 * 1.50 * 24 * 1_825, days=1_825).send()
    platform.simulate("SPV", days=35, utilisation=1, revenue=0)

    flat, *falling = platform.outlook("SPV").cases

    assert [case.default_month for case in falling] == [None, None]
    assert [case.return_bps for case in falling] == pytest.approx([flat.return_bps] * 2, abs=5)
