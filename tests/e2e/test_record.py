"""A cluster's record follows its age, and its pages follow each final hour, whatever they cache."""

import re

import httpx
import pytest

import rackstream
from rackstream.domain.errors import Oversized
from tests.support.website.pages import text_of, tips_of

HOLDER = "TEST::1"
BUYER = "TEST::2"
TOKENS = {"output_price": "0.60", "output_throughput": 1_000}


@pytest.fixture(scope="module")
def platform():
    with rackstream.local(quiet=True, long_run=True) as platform:
        platform.create_cluster(
            "Rack", "RACK", gpus=8, model="H100", holders={HOLDER: 2_400}
        ).send()
        yield platform


@pytest.fixture(scope="module")
def html(platform):
    """Returns a complete page at the newest block."""

    def get(path, **query):
        query["since"] = platform.web3.eth.block_number
        pages = (http.get(path, params=query).raise_for_status().text for _ in range(30))
        return next(page for page in pages if "page is incomplete" not in page)

    with httpx.Client(base_url=platform.start_pages()) as http:
        yield get


def test_record__from_the_first_hour_to_idle_days__is_current_and_warns(platform, html):
    assert "No hour is final" in html("/cluster/1")

    # The first hour shows at once, on an hourly axis, and without rows for money.
    platform.report_hour("RACK", uptime=1, utilisation=0.5)
    page = text_of(html("/cluster/1"))
    assert re.search(r"Since \d\d:00 (today|yesterday) GPUs, measured 100.00% up, 50% busy", page)
    assert "Where it went" not in page
    assert "rackstream audit --cluster 1" in page

    # A day has 8 GPUs × 50 % × 86,400 s × 1,000 tokens, at $0.60 per million.
    platform.simulate("RACK", 6, utilisation=0.5, **TOKENS)
    gpus, tokens, income, payouts, *_ = tips_of(html("/cluster/1"))
    assert len(gpus) == len(tokens) == len(income) == len(payouts) < 10
    assert tokens[3].endswith("345.6 million")
    assert income[3].endswith("$207.36")
    gpus, tokens, *_ = tips_of(html("/cluster/1", span="2d"))
    assert len(set(gpus[:24])) == 24
    assert len(set(tokens[:24])) == 1, "yesterday's hours share the day's total"

    # The customer leaves.
    platform.simulate("RACK", 5, utilisation=0.02, **TOKENS)
    holder = platform.as_account(HOLDER)
    holder.sell("RACK", 300, price=95).send()
    platform.fund(BUYER, 1_000)
    warnings = " ".join(platform.as_account(BUYER).buy("RACK", dollars=1_000).warnings)
    title = re.search(r"GPUs nearly idle since [^.]+", warnings)[0]
    assert title in html("/cluster/1")
    assert f'mark-of-notice">{title}' in html(f"/portfolio/{holder.address}")


def test_create_cluster__offering_with_a_long_name__registers_nothing(platform):
    with pytest.raises(Oversized, match="36, but the limit is 31"):
        platform.create_cluster(
            "é" * 18, "LONG", gpus=8, model="H100", holders={HOLDER: 2_400}, share_price=100
        ).send()

    assert len(platform.clusters()) == 1
