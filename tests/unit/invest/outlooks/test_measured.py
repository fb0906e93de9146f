"""Advances and power refunds in the outlook of eight GPUs that earn $268.80 a day."""

from dataclasses import replace

import pytest

from rackstream.invest.outlooks.advances import with_advances
from rackstream.invest.outlooks.measured import measured_outlook
from rackstream.own.clusters.deal import file as deal_file
from rackstream.own.income.status import describe_day
from tests.support.features.businesses import FIRST, USD, Business, Customer, direct
from tests.support.features.deal_files import EXAMPLES

DAILY_RENT = 268_800_000
TODAY = 111
BUSINESS = Business([Customer("daily")])


@pytest.fixture(scope="module")
def outlook_after():
    deal = deal_file.read(EXAMPLES / "five_years.toml").outlook().deal

    def outlook_after(payments):
        ledger = BUSINESS.ledger(TODAY, payments)
        return with_advances(measured_outlook(deal, 100 * USD, ledger, ledger.estimate), ledger)

    return outlook_after


def daily(part=1, **marks):
    return [
        direct(day + 1, DAILY_RENT * part, range(day, day + 1), **marks) for day in range(TODAY)
    ]


def advance(days, part=1, **marks):
    return direct(days.start, len(days) * DAILY_RENT * part, days, **marks)


def date_of(day):
    return describe_day((FIRST + 24 * day) * 3_600)


def test_outlook__a_year_was_paid_ahead__has_no_income_until_it_ends(outlook_after):
    """253.5 days of the year are left, which is 8.3 months."""
    outlook = outlook_after([advance(range(365))])

    flat, *_ = outlook.cases
    incomes = [month.income_usd6 for month in flat.months]
    assert incomes[:8] == [0] * 8
    assert incomes[9] == pytest.approx(DAILY_RENT * 730 / 24, rel=0.001)
    assert outlook.labels == ["Rent was paid early"]
    assert outlook.warning == (
        "$68,141 of future rent was paid early, and does not come again."
        f" Expect little or no rent until {date_of(364)}."
    )


@pytest.mark.parametrize(
    ("payments", "effect"),
    [
        ([*daily(0.5), advance(range(365), 0.5)], f"less rent until {date_of(364)}."),
        (
            [advance(range(200), 0.5), advance(range(365), 0.5)],
            f"little or no rent until {date_of(199)}, and less than usual until {date_of(364)}.",
        ),
    ],
)
def test_outlook__only_some_rent_was_paid_ahead__says_that_less_arrives(
    outlook_after, payments, effect
):
    assert outlook_after(payments).warning.endswith(effect)


def test_outlook__months_are_paid_in_advance__has_a_note_but_no_warning(outlook_after):
    outlook = outlook_after([advance(range(start, start + 30)) for start in range(-10, 111, 30)])

    assert outlook.warning is None
    assert outlook.notes[-1].endswith(f"Expect little or no rent until {date_of(139)}.")


def test_outlook__a_contract_holds_the_advance__deducts_nothing(outlook_after):
    assert not outlook_after([advance(range(365), prepaid_in=FIRST)]).deal.advances


REFUND = {"is_one_off": True, "is_power_refund": True}


def test_outlook__rent_is_called_a_power_refund__only_a_note_restores_its_return(outlook_after):
    as_rent = outlook_after(daily(1.2))
    refunded = outlook_after([*daily(), *daily(0.2, **REFUND)])

    assert refunded.cases == outlook_after(daily()).cases
    assert any(note.endswith(f"is {as_rent.return_range} a year.") for note in refunded.remarks)


def test_outlook__a_huge_refund__is_capped_like_rent(outlook_after):
    """The cap is 25 % above the usual rent of $2."""
    outlook = outlook_after([*daily(), direct(TODAY, 500 * DAILY_RENT, **REFUND)])

    assert outlook.power_refund_usd6 == USD // 2


def test_outlook__the_visitor_names_a_rent__is_no_longer_uneven(outlook_after):
    payments = daily()
    payments[-30:] = [replace(paid, amount_usd6=paid.amount_usd6 // 2) for paid in payments[-30:]]
    outlook = outlook_after(payments)

    assert "Uneven revenue" in outlook.labels
    assert "$" not in outlook.doubts[0].text
    assert outlook.uneven_returns_bps == [
        outlook.middle_case.return_bps,
        outlook.assuming(rent=2).middle_case.return_bps,
    ]
    assert outlook.assuming(rent=2).labels == []
    assert outlook.assuming(rent=2).uneven_returns_bps == []
