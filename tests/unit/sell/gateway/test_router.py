"""Load spreads over equal servers, and conversations stay on theirs."""

import json
from collections import Counter

import pytest

from rackstream.sell.gateway.inference import router
from rackstream.sell.gateway.inference.fleet import Choice
from rackstream.sell.gateway.inference.request import WITHOUT_OUTPUT, Endpoint, InferenceRequest
from tests.unit.sell.gateway.test_fleet import CHEAP, served_model

LONG_PROMPT = "You answer questions about racks. " * 400


class Routing:
    def __init__(self, round_trips_ms=(0, 0, 0, 0)):
        self.router = router.Router()
        self.choices = [Choice(served_model("s"), CHEAP, CHEAP, 100) for _ in round_trips_ms]
        self.servers = [choice.served.upstream for choice in self.choices]
        for server, milliseconds in zip(self.servers, round_trips_ms, strict=True):
            server.round_trip_ms = milliseconds

    def server_for(self, *texts, endpoint=Endpoint.CHAT, salt=""):
        """Return the number of the server that gets the prompt."""
        messages = [
            {"role": ("user", "assistant")[n % 2], "content": text} for n, text in enumerate(texts)
        ]
        prompts = {
            Endpoint.RESPONSES: {"input": messages},
            Endpoint.COMPLETIONS: {"prompt": "\n".join(texts)},
        }
        body = {"model": "m"} | prompts.get(endpoint, {"messages": messages, "max_tokens": 1})
        request = InferenceRequest.parse(endpoint, json.dumps(body).encode())
        prompt = router.checksums_of(request, salt)
        server = self.router.choose(self.choices, prompt)
        self.router.remember(server, prompt)
        return self.servers.index(server)


@pytest.mark.parametrize(
    ("round_trips_ms", "expected"),
    [((9, 10), [6, 6]), ((0, 1, 0), [4, 4, 4]), ((40, 9, 11), [0, 6, 6]), ((150, 165), [6, 6])],
)
def test_choose__idle_servers__the_near_ones_take_turns(round_trips_ms, expected):
    """A server is near if its round trip is within 10 ms or 25% of the best one's."""
    routing = Routing(round_trips_ms)
    counts = Counter(routing.server_for("Hello") for _ in range(12))
    assert [counts[number] for number in range(len(expected))] == expected


@pytest.mark.parametrize("endpoint", sorted({*Endpoint} - WITHOUT_OUTPUT))
@pytest.mark.parametrize("shared", [(), (LONG_PROMPT, "An example answer")], ids=["bare", "shared"])
def test_choose__eight_conversations_on_four_servers__each_stays_on_its_server(endpoint, shared):
    routing = Routing()
    first = [routing.server_for(*shared, f"Rack {n}?", endpoint=endpoint) for n in range(8)]
    assert first == [0, 1, 2, 3] * 2
    for n in reversed(range(8)):
        for turns in (["Yes", "Why?"], ["Yes", "How?"], ["Yes", "Why?", "So", "Thanks"]):
            assert routing.server_for(*shared, f"Rack {n}?", *turns, endpoint=endpoint) == first[n]


def test_choose__server_overloaded__conversation_moves_for_good():
    routing = Routing()
    home = routing.servers[routing.server_for("Hi")]
    home.in_flight = 3
    assert routing.server_for("Hi", "Yes?", "Why?") == 0
    home.elsewhere = 4
    assert routing.server_for("Hi", "Yes?", "Why?", "So", "How?") == 1
    home.in_flight = home.elsewhere = 0
    assert routing.server_for("Hi", "Yes?", "Why?", "So", "How?", "Thus", "Thanks") == 1


@pytest.mark.parametrize("change", [{"cost_usd6": 101}, {"is_doubtful": True}])
def test_choose__server_is_no_longer_among_the_best__conversation_moves(change):
    routing = Routing()
    assert routing.server_for("Hi") == 0
    routing.choices[0] = routing.choices[0]._replace(**change)
    assert routing.server_for("Hi", "Yes?", "Why?") == 1


def test_choose__same_long_prompt__goes_to_the_same_server_only_with_the_same_salt():
    routing = Routing()
    assert [routing.server_for(LONG_PROMPT, salt=salt) for salt in "aaba"] == [0, 0, 1, 0]


def test_remember__too_many_prompts__forgets_the_oldest(monkeypatch):
    monkeypatch.setattr(router, "MAX_PROMPTS", 2)
    routing = Routing()
    assert [routing.server_for(text) for text in ("oldest", "middle", "newest")] == [0, 1, 2]

    assert routing.server_for("oldest", "answer", "follow-up") == 3, "the next server in turn"
    assert routing.server_for("newest", "answer", "follow-up") == 2, "the same server as before"
