"""A cluster file as a deal: its loans, its limits, its forecast and its accounts."""

import csv
import json
import tomllib
from datetime import date
from decimal import Decimal

import pytest
from click.testing import CliRunner

import rackstream
from rackstream.cli.root import rackstream as command
from rackstream.domain.errors import Incoherent, InvalidInput, Malformed, Oversized
from rackstream.domain.terms import Risk
from rackstream.library.creation.file_deal import file_deal
from rackstream.own.clusters import template
from rackstream.own.clusters.deal import file as deal_file
from rackstream.own.clusters.deal.forecast import Forecast
from rackstream.own.clusters.gpu_models import KNOWN_NAMES, find_gpu_model, usual_rent_usd6
from rackstream.own.clusters.offering_terms import LoanLimits
from tests.support.features.deal_files import EXAMPLES, write_80_percent_debt, write_deal

USD = 10**6
MONTH_GPU_HOURS = 8 * 730
ADDRESS = "0x" + "12" * 20
TWO_LOANS = [
    {"rank": 1, "maxPrincipal": "$90,000", "maxRate": "11%", "shortestTerm": 48},
    {"rank": 2, "maxPrincipal": "$30,000", "maxRate": "16%"},
]


def run_cluster(*words):
    result = CliRunner(mix_stderr=False).invoke(command, ["cluster", *map(str, words)])
    assert result.exit_code == 0, result.stderr
    return result


def offering_details(folder):
    (folder / "prospectus.pdf").write_text("terms")
    dates = {"closesAt": "2030-01-01", "deliverBy": "2030-06-01"}
    parties = dict.fromkeys(("payee", "operator", "transferAgent"), ADDRESS)
    return {"prospectus": "prospectus.pdf", "onOrder": "0%", **dates, **parties}


def returns(outlook):
    return [case.return_bps for case in outlook.cases]


def months_with_debt(case):
    return sum(month.lenders_usd6 > 0 for month in case.months)


@pytest.mark.parametrize("rate_bps", [0, 600, 1_100, 3_500])
def test_shortest_term__the_payment_limit_of_a_term__gives_that_term(rate_bps):
    # Above 100 periods, neighbouring terms can have the same limit.
    terms = [1, 2, 3, 12, 29, 36, 60, 84, 100]
    limits = [LoanLimits.over(USD, rate_bps, periods) for periods in terms]
    assert [limit.shortest_term for limit in limits] == terms


def test_shortest_term__no_payment_limit__is_36_periods():
    assert LoanLimits(principal_usd6=USD, rate_bps=1_200).shortest_term == 36


@pytest.mark.parametrize(("periods", "months"), [(24, 24), (48, 48), (60, 60)])
def test_outlook__a_loan__is_repaid_in_its_term_or_the_hardwares_life(tmp_path, periods, months):
    """The loan is $90,000 at 11 %, which compounds to 11.57 %. The hardware lasts 60 months."""
    flat = rackstream.outlook(write_deal(tmp_path, loan={"shortestTerm": periods})).cases[0]

    assert months_with_debt(flat) == months
    (lender,) = flat.lenders
    assert lender.lent_usd6 == 90_000 * USD
    assert lender.lost_usd6 == 0
    assert lender.return_bps == 1_157


def test_outlook__a_term_of_one_period__pays_only_interest_until_the_end(tmp_path):
    """The loan of $90,000 is due in month 60. Only the resale of the GPUs can repay it."""
    path = write_deal(tmp_path, loan={"shortestTerm": 1})
    unsold = rackstream.outlook(path)
    flat = unsold.cases[0]
    sold = rackstream.outlook(path, resale=12_000).cases[0]

    # Two months before the end, all of the principal is still owed.
    assert sold.months[57].debt_usd6 == pytest.approx(90_000 * USD, abs=1)
    assert flat.lenders[0].lost_usd6 > 50_000 * USD
    assert flat.default_month == 60
    assert unsold.warning
    assert sold.lenders[0].lost_usd6 == 0


@pytest.mark.parametrize("periods", [1, 120])
def test_outlook__a_loan_outlives_the_hardware__holders_gain_nothing(tmp_path, periods):
    in_time = rackstream.outlook(write_deal(tmp_path, loan={"shortestTerm": 60}))
    late = rackstream.outlook(write_deal(tmp_path, loan={"shortestTerm": periods}))

    assert returns(late) == returns(in_time)
    assert late.cases[1].lenders[0].lost_usd6 > 30_000 * USD
    assert "Lenders may be left unpaid" in late.warning
    assert late.labels == ["Lenders may be left unpaid"]
    assert "sooner than agreed" in str(late)


def test_outlook__an_unknown_repayment__is_refused(tmp_path):
    with pytest.raises(Malformed) as refusal:
        rackstream.outlook(write_deal(tmp_path, loan={"repayment": "balloon"}))
    assert refusal.value.value == "balloon"


def test_outlook__80_percent_debt__is_computed_as_written_with_the_missing_amount(tmp_path):
    """Hardware of $200,000 is to carry a loan of $160,000, but the contracts lend only $129,430."""
    outlook = rackstream.outlook(write_80_percent_debt(tmp_path))

    assert outlook.cases[0].lenders[0].lent_usd6 == 160_000 * USD
    # After eight days of five years, 65 % of the book value is $129,430.
    assert "$30,570.00 of the hardware’s price is missing" in outlook.warning


def test_outlook__a_loan_that_the_shares_crowd_out__names_a_soft_cap_that_draws_it(tmp_path):
    """The soft cap of 1,100 shares at $100 leaves $90,000 of the hardware to the loans."""
    alone = rackstream.outlook(write_deal(tmp_path))
    crowded = rackstream.outlook(write_deal(tmp_path, loans=TWO_LOANS))
    advised = rackstream.outlook(write_deal(tmp_path, loans=TWO_LOANS, offering={"softCap": 800}))

    assert crowded.cases == alone.cases
    assert "$30,000 of the loans is not borrowed" in crowded.warning
    assert "lower softCap to 800" in crowded.warning
    assert advised.warning is None
    assert [lender.lent_usd6 for lender in advised.cases[0].lenders] == [90_000 * USD, 30_000 * USD]
    assert "at 16% is repaid next" in advised.notes[-1]
    assert "“" not in str(advised)


def test_outlook__unused_loans_above_the_contracts_limit__advises_only_up_to_it(tmp_path):
    """The contracts lend at most $129,430."""
    outlook = rackstream.outlook(write_deal(tmp_path, loan={"maxPrincipal": "$150,000"}))

    assert "To borrow $129,400 in all, lower softCap to 706" in outlook.warning
    advised = write_deal(tmp_path, loan={"maxPrincipal": "$150,000"}, offering={"softCap": 706})
    assert "lend at most 65 %" in rackstream.outlook(advised).warning


def test_outlook__a_loan_lowered_by_rounding_to_whole_shares__draws_no_warning(tmp_path):
    """Shares of $10,000 pay for $110,000 of the hardware, although $109,500 would do."""
    offering = {"price": "$10,000", "softCap": 1, "hardCap": 11}
    path = write_deal(tmp_path, offering=offering, loan={"maxPrincipal": "$90,500"})

    assert rackstream.outlook(path).warning is None


def test_check_and_order__unused_loans__warn(tmp_path):
    offering = {"softCap": 800, **offering_details(tmp_path)}
    deal = deal_file.read(write_deal(tmp_path, loans=TWO_LOANS, offering=offering))
    crowded = write_deal(tmp_path, loans=TWO_LOANS, offering=offering_details(tmp_path))

    def risks(shares):
        terms = file_deal(deal, {ADDRESS: shares * USD}, []).describe()
        return [term for term in terms if isinstance(term, Risk)]

    assert "lower softCap to 800" in run_cluster("check", crowded).stderr
    assert risks(800) == []
    (risk,) = risks(1_100)
    assert "sell only 800 shares" in risk


def test_outlook__hardware_that_nobody_pays_for__is_bought_with_more_shares(tmp_path):
    """Twice the GPUs cost $400,000, of which the loan pays $90,000."""
    spec = {"gpuCount": 16, "pricePaid": "$400,000"}
    short = rackstream.outlook(write_deal(tmp_path, spec=spec))
    financed = write_deal(tmp_path, spec=spec, authorisedShares=3_100, offering={"hardCap": 3_100})

    assert short.cases == rackstream.outlook(financed).cases
    assert "$200,000.00 of the hardware’s price is missing" in short.warning
    assert "assume 3,100 shares" in short.warning


def test_funding__80_percent_debt_and_shares_to_spare__sells_them_instead(tmp_path):
    """The contracts lend at most $129,430 of the $200,000. Shares at $100 pay the rest."""
    terms = deal_file.read(write_80_percent_debt(tmp_path, hard_cap=1_000)).terms
    funding = terms.on_chain()

    assert funding.shares == 706
    assert funding.debt_usd6 == (200_000 - 706 * 100) * USD
    assert funding.missing_usd6 == 0
    assert terms.shortfall() is None


def test_check__80_percent_debt__warns_with_the_amount_and_shows_no_return(tmp_path):
    """The deal needs a loan of $160,000, but the contracts lend only $129,430."""
    checked = run_cluster("check", write_80_percent_debt(tmp_path, **offering_details(tmp_path)))

    assert "$30,570.00" in checked.stderr
    assert "There is no estimate" in checked.stdout
    assert "would earn" not in checked.stdout


def test_check__a_soft_cap_that_cannot_pay_for_the_hardware__warns(tmp_path):
    """900 shares at $100, and a loan of $90,000."""
    checked = run_cluster(
        "check", write_deal(tmp_path, offering={"softCap": 900, **offering_details(tmp_path)})
    )
    assert "bring $180,000.00, but the hardware costs $200,000.00" in checked.stderr


@pytest.mark.parametrize("model", KNOWN_NAMES)
def test_template__of_any_model__draws_no_warning_and_repays_its_loan(tmp_path, model):
    path = tmp_path / "cluster.toml"
    path.write_text(run_cluster("template", "--gpu", model, "--offering").stdout)
    deal = deal_file.read(path)

    assert [*deal.cluster.warnings(), *deal.terms.warnings()] == []
    assert deal.outlook().warning is None
    assert deal.outlook().cases[0].lowest_dscr_bps > 12_000


def test_outlook__fees__equal_a_rent_that_is_lower_by_as_much(tmp_path):
    net = rackstream.outlook(write_deal(tmp_path, forecast={"price": "$1.60"}))
    path = write_deal(tmp_path, forecast={"price": "$2.00", "fees": "20%"})

    assert returns(rackstream.outlook(path)) == returns(net)
    assert returns(rackstream.outlook(path, rent=2)) == returns(net)


def test_published__fees_and_fixed_months__leave_the_forecast_as_older_releases_read_it():
    forecast = Forecast(
        price_usd6=2 * USD, utilisation_bps=9_000, is_stated=True, fees_bps=2_000, fixed_months=24
    )
    net = Forecast(price_usd6=1_600_000, utilisation_bps=9_000, is_stated=True)

    assert forecast.documents["forecast.toml"] == net.published
    assert tomllib.loads(forecast.documents["contracts.toml"].decode()) == {
        "forecast": {"fixedMonths": 24}
    }
    assert Forecast.find(forecast.published).documents == forecast.documents


def test_outlook__fixed_months__add_a_fourth_case_and_leave_the_three(tmp_path):
    """The fourth case has the flat rent for 24 months, and then the middle case's."""
    plain = rackstream.outlook(write_deal(tmp_path))
    claimed = rackstream.outlook(write_deal(tmp_path, forecast={"fixedMonths": "2 years"}))

    assert plain.if_contracts_hold is None
    assert claimed.cases == plain.cases
    flat, middle, _, held = (
        [month.revenue_usd6 for month in case.months]
        for case in (*plain.cases, claimed.if_contracts_hold)
    )
    assert held == flat[:24] + middle[24:]


def test_outlook__yearly_rents__give_one_case_whose_last_rent_stays(tmp_path):
    path = write_deal(tmp_path)
    (case,) = rackstream.outlook(path, rent=[2, 1.26], utilisation=1.0).cases

    rents = [month.revenue_usd6 / MONTH_GPU_HOURS / USD for month in case.months]
    assert rents == [2] * 12 + [1.26] * 48


def test_outlook__yearly_rents_scaled_to_break_even__return_each_dollar(tmp_path):
    path = write_deal(tmp_path)
    (case,) = rackstream.outlook(path, rent=[2, 2 * 0.63], utilisation=1.0).cases
    rent = case.break_even_rent_usd6 / USD

    (even,) = rackstream.outlook(path, rent=[rent, rent * 0.63], utilisation=1.0).cases

    assert even.back_per_dollar_usd6 == pytest.approx(USD, rel=0.025)


@pytest.mark.parametrize(
    ("assumed", "error"),
    [({"rent": [2] * 6}, Oversized), ({"rent": [2, 1], "rent_change": -5}, Incoherent)],
    ids=["six rents for five years", "both yearly rents and a yearly change"],
)
def test_outlook__yearly_rents_that_make_no_sense__are_refused(tmp_path, assumed, error):
    with pytest.raises(error):
        rackstream.outlook(write_deal(tmp_path), **assumed)


def test_outlook__two_loans_in_a_crash__cost_the_junior_lender_first(tmp_path):
    """The senior lender earns its 8 %, which compounds to 8.29 %."""
    senior = {"rank": 1, "maxPrincipal": "$50,000", "maxRate": "8%"}
    junior = {"rank": 2, "maxPrincipal": "$40,000", "maxRate": "15%"}
    path = write_deal(tmp_path, loans=[senior, junior])
    (case,) = rackstream.outlook(path, rent=[1.5, 0.68]).cases

    first, second = case.lenders
    assert first.lost_usd6 == 0
    assert first.return_bps == 829
    assert second.lost_usd6 == case.months[-1].debt_usd6 > 0
    assert second.return_bps < 0
    assert first.received_usd6 + second.received_usd6 == sum(m.lenders_usd6 for m in case.months)


@pytest.mark.parametrize("rent", ["1.50", "0.80"])
def test_csv__of_an_outlook__has_profits_that_add_up_to_the_owners_gain(tmp_path, rent):
    """Eight GPUs cost $200,000, of which the owners paid $110,000."""
    path = tmp_path / "plan.csv"
    run_cluster(
        "outlook", "--file", write_deal(tmp_path), "--rent", rent, "--resale", 900, "--csv", path
    )
    with path.open() as file:
        months = list(csv.DictReader(file))

    def total(column):
        return sum(Decimal(month[column]) for month in months)

    assert [month["month"] for month in months] == [str(number) for number in range(1, 61)]
    assert total("depreciation") == 200_000
    assert total("resale") == 8 * 900
    assert total("profit") == total("payouts") - 110_000 - Decimal(months[-1]["debt"])


def test_sensitivity__each_pair__equals_its_outlook(tmp_path):
    path = write_deal(tmp_path)
    rows = rackstream.sensitivity(path, rent=[0.9, 2], utilisation=[0.5, 1.0], resale=100)

    assert [(row.rent_usd6, row.utilisation_bps) for row in rows] == [
        (900_000, 5_000),
        (900_000, 10_000),
        (2 * USD, 5_000),
        (2 * USD, 10_000),
    ]
    for row in rows:
        pair = {"rent": row.rent_usd6 / USD, "utilisation": row.utilisation_bps / 10_000}
        _, middle, _ = rackstream.outlook(path, resale=100, **pair).cases
        assert row.return_bps == middle.return_bps
        assert row.default_month == middle.default_month
        assert row.lenders_lost_usd6 == middle.lenders[0].lost_usd6
    options = ["--rent", "0.9 2", "--utilisation", "50 100", "--resale", 100, "--json"]
    printed = json.loads(run_cluster("sensitivity", path, *options).stdout)
    assert printed == [row.model_dump(mode="json", by_alias=True) for row in rows]


def test_sensitivity__too_many_pairs__is_refused(tmp_path):
    with pytest.raises(Oversized) as refusal:
        rackstream.sensitivity(write_deal(tmp_path), rent=range(1, 201), utilisation=range(2, 101))
    assert refusal.value.value == 200 * 99
    assert refusal.value.limit == 10_000


def test_plot__defaults_and_losses__are_named_in_the_legend(tmp_path):
    rackstream.sensitivity(write_deal(tmp_path)).plot(tmp_path / "map.svg")
    picture = (tmp_path / "map.svg").read_text()
    assert "a loan defaults" in picture
    assert "lenders lose money" in picture


def test_published_deals__as_the_manual_lists_them__have_our_figures():
    """The manual recomputes four published deals, with the assumptions below."""

    def percent(case):
        return f"{(case.return_bps + 5) // 10 / 10} %"

    loan = rackstream.outlook(EXAMPLES / "deals/gpu_loan.toml").cases[0]
    contract = EXAMPLES / "deals/fixed_contract.toml"
    prepaid = {"price": 66.55, "rent": [2.914, 2.914, 1.9427]}
    with_space = {"price": 66.55, "rent": [2.4454, 2.4454, 1.4741]}
    assumed = {"rent_change": -20, "resale": 2_487.50}
    (pool,) = rackstream.outlook(EXAMPLES / "deals/rental_pool.toml", **assumed).cases
    inference = rackstream.outlook(EXAMPLES / "deals/inference.toml").cases[0]
    figures = [
        f"${inference.months[0].revenue_usd6 * 24 // 730 // USD:,}",
        f"${loan.months[7].debt_usd6 // USD:,}",
        percent(rackstream.outlook(contract).if_contracts_hold),
        percent(rackstream.outlook(contract, **prepaid).cases[0]),
        percent(rackstream.outlook(contract, **with_space).cases[0]),
        f"${sum(month.payouts_usd6 for month in pool.months) // USD:,}",
        f"month {pool.payback_month}",
        percent(pool),
    ]
    manual = (EXAMPLES.parent / "docs/underwrite.md").read_text()
    assert [figure for figure in figures if f"| {figure} |" not in manual] == []


@pytest.mark.parametrize(
    ("changes", "names"),
    [
        ({"forecast": {"price": "$8.00"}}, "high rent"),
        ({"spec": {"life": "10 years"}}, "long life"),
        ({"loan": {"maxRate": "0%"}}, "cheap loan"),
        ({"offering": {"maxContractedRate": "$0.60/GPU-hour"}}, "costs can rise"),
        ({"spec": {"life": "7 years"}, "forecast": {"price": "$3.00"}}, "high rent, long life"),
    ],
)
def test_outlook__terms_far_from_the_template__are_named_in_one_label(tmp_path, changes, names):
    outlook = rackstream.outlook(write_deal(tmp_path, **changes))

    assert outlook.labels == [f"Unusual terms: {names}"]
    assert outlook.notes[0].startswith("Unusual terms raise this return: ")


def test_outlook__the_template_and_the_readmes_deal__have_no_label(tmp_path):
    model = find_gpu_model("H100")
    lines = template.cluster_lines(model, 8, name="Rack", manifest=None)
    lines += template.offering_lines(model, 8, date(2030, 1, 1))
    (tmp_path / "template.toml").write_text("\n".join(lines))

    assert rackstream.outlook(tmp_path / "template.toml").labels == []
    assert rackstream.outlook(write_deal(tmp_path)).labels == []


def test_sensitivity__a_list_that_it_does_not_vary__is_refused(tmp_path):
    with pytest.raises(InvalidInput, match="resale takes one value, but got 2"):
        rackstream.sensitivity(write_deal(tmp_path), rent=2, utilisation=70, resale=[0, 5_000])


@pytest.mark.parametrize(
    ("model", "dollars", "cents"),
    [("H800", 25_000, 200), ("H800", 100, 50), ("H800", 10**6, 550), ("H100", 10**6, 200)],
)
def test_usual_rent__an_unknown_gpu__follows_its_price_within_limits(model, dollars, cents):
    assert usual_rent_usd6(model, dollars * USD) == cents * USD // 100
