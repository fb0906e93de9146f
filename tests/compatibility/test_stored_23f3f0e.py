"""The stored platform of contract release 0.9.0 has an invoice whose instalments are running."""

from contextlib import closing

import pytest

import rackstream
from tests.compatibility.stored import Stored

DAY = 86_400
HOLDER = "TEST::10"


@pytest.fixture(scope="module")
def stored(postgres, tmp_path_factory):
    with closing(Stored("23f3f0e", tmp_path_factory.mktemp("stored"), postgres.url)) as stored:
        stored.start_chain()
        stored.confirm()
        yield stored


def test_invoice__only_a_holder_claims__streams_to_its_end(stored):
    with rackstream.connect(stored.chain_url, deployments=stored.deployments) as platform:
        holder = platform.as_account(HOLDER)
        before = platform.portfolio(HOLDER)
        assert before.streaming.instalments_usd6 > 3_000 * 10**6

        for _ in range(17):
            stored.rpc("evm_increaseTime", 2 * DAY)
            stored.rpc("evm_mine")
            holder.claim().send()

        after = platform.portfolio(HOLDER)
    assert after.streaming.to_come_usd6 == 0
    expected_usd6 = before.earned_usd6 + before.streaming.to_come_usd6
    assert after.earned_usd6 == pytest.approx(expected_usd6, abs=3)
