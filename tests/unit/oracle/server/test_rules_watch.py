"""RulesWatch: compares the versions of the rules that peers publish."""

import httpx
import pytest

from rackstream.domain.errors import Malformed, PeerUnavailable
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.types import Address, Epoch
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.peers.client import Peer
from rackstream.oracle.server.quorum.rules_watch import RulesWatch

PEER = Address("0x2222222222222222222222222222222222222222")
NOW = Epoch(90)
OWN = RuleSchedule({1: Epoch(0), 2: Epoch(100)})
OWN_RULES = [{"version": 1, "firstEpoch": 0}, {"version": 2, "firstEpoch": 100}]


class EpochClock:
    """Shows the start of an epoch."""

    def now(self) -> int:
        return epoch_start(NOW)

    def now_ms(self) -> int:
        return self.now() * 1_000


def peer_that_answers(*answers: httpx.Response) -> Peer:
    """A peer that returns these responses in order."""
    given = iter(answers)
    transport = httpx.MockTransport(lambda _: next(given))
    return Peer(PEER, "http://peer.invalid", httpx.AsyncClient(transport=transport))


def readiness(status: int = 200, **fields: object) -> httpx.Response:
    return httpx.Response(status, json={"reporter": PEER, **fields})


async def agreement_metric_after(*answers: httpx.Response) -> list[str]:
    """The metric's values after one comparison for each response."""
    metrics = Metrics()
    peer = peer_that_answers(*answers)
    watch = RulesWatch(schedule=OWN, clock=EpochClock(), peers=lambda: [peer], metrics=metrics)
    for _ in answers:
        await watch.compare()
    lines = metrics.text().decode().splitlines()
    return [line.split()[-1] for line in lines if line.startswith("rackstream_peer_rules_agree{")]


@pytest.mark.asyncio
@pytest.mark.parametrize(
    ("answers", "values"),
    [
        pytest.param([readiness(rules=OWN_RULES)], ["1.0"], id="same rules"),
        pytest.param([readiness(503, rules=OWN_RULES)], ["1.0"], id="same rules, not ready"),
        pytest.param([readiness()], ["0.0"], id="no rules"),
        pytest.param([readiness(rules=OWN_RULES[:1])], ["0.0"], id="a version missing"),
        pytest.param([httpx.Response(502)], [], id="never answered"),
        pytest.param([readiness(), httpx.Response(502)], ["0.0"], id="an outage keeps the value"),
        pytest.param([readiness(), readiness(rules=OWN_RULES)], ["1.0"], id="upgraded"),
    ],
)
async def test_compare__peer_publishes_its_rules__metric_shows_whether_the_last_ones_agree(
    answers, values
):
    assert await agreement_metric_after(*answers) == values


@pytest.mark.asyncio
async def test_rule_schedule__another_reporter_answers__malformed():
    peer = peer_that_answers(httpx.Response(200, json={"reporter": "0x" + "11" * 20}))
    with pytest.raises(Malformed):
        await peer.rule_schedule()


@pytest.mark.asyncio
async def test_rule_schedule__invalid_url__unavailable():
    async with httpx.AsyncClient() as client:
        with pytest.raises(PeerUnavailable):
            await Peer(PEER, "http://[::1", client).rule_schedule()
