"""Files of daily rates, as the ECB and exchanges publish them."""

import zipfile
from datetime import date
from decimal import Decimal
from fractions import Fraction

import pytest

from rackstream.domain.errors import InvalidInput
from rackstream.invest.portfolios.rate_file import RateFiles, find_rates

ECB = """Date,USD,JPY,CYP,GBP,
2026-04-09,1.2,180,N/A,0.9,
2026-04-07,1.5,181.5,N/A,0.75,
2026-04-02,1.25,160,N/A,0.8,
"""


def _file(folder, name, text):
    (folder / name).write_text(text)
    return [folder / name]


@pytest.fixture
def ecb_rates(tmp_path):
    with zipfile.ZipFile(tmp_path / "eurofxref-hist.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("eurofxref-hist.csv", ECB)
    return find_rates("eur", [tmp_path / "eurofxref-hist.zip"])


def april(day):
    return date(2026, 4, day)


def test_find_rates__zip_of_the_ecb__names_its_source(ecb_rates):
    assert ecb_rates.source == "eurofxref-hist.zip (ECB euro reference rates)"


def test_on__day_without_a_rate__has_the_last_one_only_while_the_ecb_is_closed(ecb_rates):
    """The file has 2, 7 and 9 April. The ECB is closed for Easter from 3 to 6 April."""
    for day in (2, 3, 4, 5, 6):
        assert ecb_rates.on(april(day)).day == april(2)
    assert ecb_rates.on(april(7)).day == april(7)
    for day in (1, 8, 10, 11):
        assert ecb_rates.on(april(day)) is None


def test_total_down__several_days__needs_the_rate_of_each(ecb_rates):
    """A dollar is €0.80 on 2 April, and €0.666… on 7 April. 8 April has no rate."""
    a_dollar_each = [(april(2), 10**6), (april(7), 10**6)]

    assert ecb_rates.total_down(a_dollar_each) == Decimal("1.46666666")
    assert ecb_rates.total_down([*a_dollar_each, (april(8), 1)]) is None


def test_newest__last_rate_is_of_9_april__lasts_five_days(ecb_rates):
    assert ecb_rates.newest(april(14)).day == april(9)
    assert ecb_rates.newest(april(15)) is None


@pytest.mark.parametrize(
    ("currency", "name", "text", "per_dollar"),
    [
        ("JPY", "r.csv", ECB, 160 / Fraction("1.25")),
        ("GBP", "r.csv", ECB, Fraction("0.80") / Fraction("1.25")),
        ("EUR", "r.csv", "Date, USD, JPY, \n02 April 2026, 1.25, 160, \n", 1 / Fraction("1.25")),
        ("BTC", "XBTUSD_1440.csv", "1775088000,1,9,1,80000.0,5.5,7\n", Fraction(1, 80_000)),
        (
            "BTC",
            "BTCUSDT-1d.csv",
            "1775088000000000,1,9,1,80000.00000000,5,7\n",
            Fraction(1, 80_000),
        ),
        (
            "BTC",
            "btc-usd-max.csv",
            "snapped_at,price\n2026-04-02 00:00:00 UTC,50\n",
            Fraction(1, 50),
        ),
        (
            "BTC",
            "d.csv",
            "title\nunix,date,symbol,close\n1,2026-04-02,BTC/USD,50\n",
            Fraction(1, 50),
        ),
        ("JPY", "USDJPY.csv", "Date;Close\n02.04.2026;150,5\n13.04.2026;1\n", Fraction("150.5")),
    ],
)
def test_find_rates__published_formats__give_the_exact_rate(
    tmp_path, currency, name, text, per_dollar
):
    """In `ECB`, a euro is $1.25, ¥160 or £0.80 on 2 April. Only the ECB's rates last over
    holidays."""
    rates = find_rates(currency, _file(tmp_path, name, text))
    assert rates.on(date(2026, 4, 2)).per_dollar == per_dollar
    assert rates.is_ecb or rates.on(date(2026, 4, 4)) is None


@pytest.mark.parametrize(
    ("currency", "name", "text", "words"),
    [
        ("CYP", "r.csv", ECB, "no rates of CYP"),
        ("BTC", "r.csv", ECB, "no rates of BTC"),
        ("BTC", "BTC-EUR.csv", "date,close\n2026-04-02,5\n", "put BTC-USD in its"),
        ("BTC", "BTC-USD.csv", "date,symbol,close\n2026-04-02,ETHUSD,5\n", "put BTC-USD in its"),
        ("BTC", "BTC-USD.csv", "date,close\n2026-04-02,0\n", "row 2: close is '0'"),
        ("BTC", "BTC-USD.csv", "date,close\n02/04/2026,5\n", "dates=day-first"),
        (
            "BTC",
            "BTC-USD.csv",
            "date,close\n2026-04-02 01:00,5\n2026-04-02 02:00,6\n",
            "second rate",
        ),
    ],
)
def test_find_rates__unclear_file__is_refused(tmp_path, currency, name, text, words):
    with pytest.raises(InvalidInput, match=words):
        find_rates(currency, _file(tmp_path, name, text))


def test_rate_files__file_replaced__is_read_again(tmp_path):
    files = RateFiles(_file(tmp_path, "r.csv", ECB))
    assert files.find("EUR").on(date(2026, 4, 8)) is None
    _file(tmp_path, "r.csv", ECB + "2026-04-08,2,1,1,1,\n")  # A euro is $2.
    assert files.find("EUR").on(date(2026, 4, 8)).per_dollar == Fraction(1, 2)
