"""Which days of sales a gateway publishes."""

import pytest

from rackstream.domain.errors import NotFound
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.sell.gateway.sales_routes import published_days


def test_published_days__public_chain__leaves_out_today():
    assert list(published_days(today=10, count=3, chain_id=8453, setting=True)) == [8, 9]


@pytest.mark.parametrize(
    ("chain_id", "setting"),
    [
        pytest.param(8453, None, id="off by default on a public chain"),
        pytest.param(LOCAL_CHAIN_ID, False, id="switched off on a local chain"),
    ],
)
def test_published_days__without_consent__is_refused(chain_id, setting):
    with pytest.raises(NotFound):
        published_days(today=10, count=3, chain_id=chain_id, setting=setting)
