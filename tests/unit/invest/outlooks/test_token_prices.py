"""Token prices and throughputs in place of a rent."""

import re

import pytest

from rackstream.domain.errors import InvalidInput
from rackstream.invest.outlooks.messages import case_rows
from rackstream.invest.outlooks.schemas import outlook_answer
from rackstream.own.clusters import cluster_file, gpu_models, template
from rackstream.own.clusters.deal.forecast import Forecast
from rackstream.own.clusters.token_terms import read_token_sales

TOKENS = 'inputPrice = "$0.10"\ninputThroughput = 4000\noutputPrice = 0.4\noutputThroughput = 500'


@pytest.fixture
def cluster(tmp_path):
    lines = template.cluster_lines(
        gpu_models.gpu_model_or_guess("H100"), 8, name="A", manifest=None
    )
    (tmp_path / "a.toml").write_text(re.sub("(?m)^price .*", TOKENS, "\n".join(lines)))
    return cluster_file.read(tmp_path / "a.toml", needs_gpus=False)


def test_rent__deepseeks_published_day__is_within_a_tenth_of_a_per_cent():
    # DeepSeek, "V3/R1 Inference System Overview", 2025: $562,027 from 1,814 GPUs.
    gpu_seconds = 1_814 * 86_400
    sales = read_token_sales(
        {
            "cached_price": 0.14,
            "cached_throughput": 342e9 / gpu_seconds,
            "input_price": 0.55,
            "input_throughput": 266e9 / gpu_seconds,
            "output_price": 2.19,
            "output_throughput": 168e9 / gpu_seconds,
        }
    )

    assert sales.rent_down_usd6 * 1_814 * 24 == pytest.approx(562_027e6, rel=0.001)


def test_forecast__in_tokens__is_published_as_a_rent(cluster):
    """4,000 tokens a second at $0.10 per million, and 500 at $0.40, earn $2.16 an hour."""
    assert (
        cluster.forecast.documents
        == Forecast(price_usd6=2_160_000, utilisation_bps=7_000, is_stated=True).documents
    )


def test_outlook__at_its_break_even_token_prices__returns_nothing(cluster):
    """The throughputs are those of the cluster file. The break-even rent is rounded up to a cent,
    which leaves a return below 0.5 %."""
    outlook = cluster.outlook()
    flat = outlook_answer(outlook).cases[0]
    prices = {f"{kind}_price": usd6 / 1e6 for kind, usd6 in flat.break_even_token_prices.items()}

    even = outlook.assuming(**prices, input_throughput=4_000, output_throughput=500)

    assert 0 <= even.cases[0].return_bps < 50 < flat.return_bps
    assert "A million output tokens break even at" in case_rows(outlook, invested_usd6=10**9)


def test_outlook__in_tokens__has_income_and_cost_per_million(cluster):
    """Eight GPUs are busy for 70 % of a month's 730 hours, at 4,500 tokens a second each."""
    answer = outlook_answer(cluster.outlook())

    millions = 8 * 730 * 0.7 * 3_600 * 4_500 / 1e6
    month = answer.cases[0].months[0]
    assert answer.income_per_million_tokens_usd6 == pytest.approx(
        month.income_usd6 / millions, abs=1
    )
    assert answer.cost_per_million_tokens_usd6 == pytest.approx(
        month.operator_usd6 / millions, abs=1
    )


def test_assuming__a_rent__replaces_the_token_prices(cluster):
    assert cluster.outlook().assuming(rent=2).tokens is None


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"output_price": 1}, "give both"),
        ({"output_price": 1, "output_throughput": 5, "rent": 2}, "not both"),
        ({"output_price": 1, "output_throughput": 0}, "above 0"),
        ({"output_price": 1, "output_throughput": 10**7}, "per second for a single GPU"),
    ],
)
def test_read_token_sales__incomplete_or_absurd__is_refused(given, words):
    with pytest.raises(InvalidInput, match=words):
        read_token_sales(given)
