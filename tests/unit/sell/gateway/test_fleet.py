"""The order of servers: first by recent failures, then by price and load."""

import asyncio
import codecs
import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from rackstream.domain.errors import ConfigurationError, NotFound, UpstreamUnavailable
from rackstream.domain.payments.prices import Price, Quote, SignedQuote, gateway_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.sell.gateway.errors import UnknownModel
from rackstream.sell.gateway.inference.answers import Usage
from rackstream.sell.gateway.inference.fleet import (
    Choice,
    ClusterHealth,
    Fleet,
    ServedModel,
    load_fleet,
)
from rackstream.sell.gateway.inference.upstream import ServerState, Upstream
from tests.unit.domain.test_model_statement import SIGNED

OPERATOR = Signer(b"\x01" * 32)
DOMAIN = gateway_domain(31337, Address("0x" + "5" * 40))
CHEAP, EXPENSIVE = Price(100, 100), Price(200, 200)
MAX_USAGE = Usage(1_000_000, 1_000_000)
FIRST, SECOND = ClusterId(1), ClusterId(2)
GOOD = ClusterHealth(is_live=True, is_reliable=True)


def served_model(
    name: str,
    cluster_id: ClusterId = FIRST,
    floor: Price = CHEAP,
    ceiling: Price | None = None,
    **terms: Any,
) -> ServedModel:
    quote = replace(Quote(cluster_id, "m", floor, ceiling or floor, 0, 2**40 - 1), **terms)
    signed = SignedQuote(quote, OPERATOR.address, OPERATOR.sign(quote.message(DOMAIN).digest))
    return ServedModel(signed, Upstream(f"http://{name}", stated_slots=10), "own", None)


def fleet(*served_models: ServedModel) -> Fleet:
    found = Fleet(served_models)
    found.health = dict.fromkeys(found.clusters, GOOD)
    return found


def order(fleet: Fleet, now: int = 1, regions: tuple[str, ...] = ()) -> list[str]:
    async def chosen() -> list[Choice]:
        return fleet.choices("m", MAX_USAGE, now, regions)

    return [choice.served.upstream.host for choice in asyncio.run(chosen())]


async def now() -> float:
    return asyncio.get_running_loop().time()


def test_choices__cheaper_but_busier__comes_first():
    cheap = served_model("cheap", FIRST, CHEAP)
    expensive = served_model("expensive", SECOND, EXPENSIVE)
    cheap.upstream.in_flight = 9

    assert order(fleet(expensive, cheap)) == ["cheap", "expensive"]


def test_choices__price_follows_load__less_loaded_cluster_comes_first():
    busy = served_model("busy", FIRST, floor=CHEAP, ceiling=EXPENSIVE)
    empty = served_model("empty", SECOND, floor=CHEAP, ceiling=EXPENSIVE)
    busy.upstream.in_flight = 5

    assert order(fleet(busy, empty)) == ["empty", "busy"]


async def test_choices__price_has_risen__also_returns_the_lowest_recent_price(monkeypatch):
    """The price is 100, plus 10 per request in flight. It is remembered for 300 seconds."""
    served = served_model("one", floor=Price(100, 100), ceiling=Price(200, 200))
    servers = fleet(served)

    def current_and_lowest(in_flight: int, second: float) -> tuple[int, int]:
        served.upstream.in_flight = in_flight
        with monkeypatch.context() as patch:
            patch.setattr(asyncio.get_running_loop(), "time", lambda: second)
            (choice,) = servers.choices("m", MAX_USAGE, now=1)
        return choice.price.output, choice.lowest_price.output

    assert current_and_lowest(in_flight=5, second=0) == (150, 150)
    assert current_and_lowest(in_flight=2, second=100) == (120, 120)
    assert current_and_lowest(in_flight=8, second=200) == (180, 120)
    assert current_and_lowest(in_flight=9, second=399) == (190, 120)
    assert current_and_lowest(in_flight=9, second=501) == (190, 190)


def test_choices__servers_down__come_last_unless_their_whole_cluster_is():
    down = served_model("down", FIRST)
    alone = served_model("alone", SECOND)
    down.upstream.state = alone.upstream.state = ServerState.DOWN
    assert order(fleet(down, alone, served_model("up", FIRST))) == ["up", "down"]
    with pytest.raises(UpstreamUnavailable):
        order(fleet(down, alone))


def test_choices__failed_recently__comes_last_for_a_while():
    failed = served_model("failed", FIRST, CHEAP)
    expensive = served_model("expensive", SECOND, EXPENSIVE)
    both = fleet(failed, expensive)
    failed.upstream.failed(asyncio.run(now()))
    assert order(both) == ["expensive", "failed"]
    failed.upstream.unavailable_until = 0.0
    assert order(both) == ["failed", "expensive"]


def test_choices__unreliable_cluster__comes_after_the_most_expensive():
    doubtful = served_model("doubtful", FIRST, CHEAP)
    expensive = served_model("expensive", SECOND, EXPENSIVE)
    both = fleet(doubtful, expensive)
    both.health[FIRST] = ClusterHealth(is_live=True, is_reliable=False)

    assert order(both) == ["expensive", "doubtful"]


def test_choices__cluster_not_live_or_not_read_yet__is_left_out():
    dead = ClusterId(2)
    unread = ClusterId(3)
    servers = fleet(
        served_model("live"), served_model("dead", dead), served_model("unread", unread)
    )
    servers.health[dead] = ClusterHealth(is_live=False, is_reliable=False)
    del servers.health[unread]

    assert order(servers) == ["live"]


def test_choices__quote_outside_its_period__is_left_out_even_if_the_other_server_is_full():
    always = served_model("always")
    servers = fleet(always, served_model("brief", SECOND, valid_from=5, valid_until=10))
    assert order(servers, now=4) == ["always"]
    assert order(servers, now=5) == ["always", "brief"]
    assert order(servers, now=10) == ["always"]

    always.upstream.in_flight = always.upstream.slots
    assert order(servers, now=5) == ["brief", "always"]
    assert order(servers, now=10) == ["always"]


def test_has_price__the_only_quote__holds_for_its_period():
    servers = fleet(served_model("brief", valid_from=5, valid_until=10))

    assert [servers.has_price(now) for now in (4, 5, 9, 10)] == [False, True, True, False]


def test_quote_days__a_quote_has_a_successor__counts_to_the_later_end():
    servers = fleet(
        served_model("next", valid_until=30 * DAY_SECONDS),
        served_model("old", valid_until=DAY_SECONDS),
    )

    assert list(servers.quote_days(2 * DAY_SECONDS).values()) == [28]


def test_choices__only_server_with_a_valid_quote_is_leased__is_unavailable():
    leased = served_model("leased")
    servers = fleet(leased, served_model("expired", SECOND, valid_until=10))
    leased.upstream.is_leased = True

    with pytest.raises(UpstreamUnavailable):
        order(servers, now=10)


@pytest.mark.parametrize(
    ("near_price", "round_trip_ms", "first"),
    [(105, 80, "near"), (105, 9, "far"), (119, 5_000, "near"), (121, 5_000, "far")],
)
def test_choices__far_server_is_cheaper__wins_only_if_much_cheaper(
    near_price, round_trip_ms, first
):
    """Every full 10 ms of round trip count as 2% more cost, up to 20%."""
    far = served_model("far", FIRST, Price(100, 100))
    near = served_model("near", SECOND, Price(near_price, near_price))
    far.upstream.round_trip_ms, near.upstream.round_trip_ms = round_trip_ms, 1

    assert order(fleet(far, near))[0] == first


def test_choices__regions__never_leaves_them():
    """Europe is full and expensive. A region matches by whole words, so "eu" does and "e" does
    not."""
    europe = served_model("europe", SECOND, EXPENSIVE)
    both = fleet(served_model("america", FIRST), europe)
    both.health = {FIRST: replace(GOOD, region="us-east"), SECOND: replace(GOOD, region="EU-west")}
    europe.upstream.in_flight = europe.upstream.slots
    assert order(both, regions=("eu",)) == order(both, regions=("ap", "eu-west")) == ["europe"]
    with pytest.raises(NotFound, match="its regions: EU-west, us-east"):
        order(both, regions=("e",))


def test_choices__thousand_servers__counts_the_load_once(monkeypatch):
    one = served_model("one")
    large = fleet(
        *(replace(one, upstream=Upstream(f"http://s{n}", stated_slots=10)) for n in range(1_000))
    )
    counted = []
    monkeypatch.setattr(large, "load_bps", lambda cluster_id: counted.append(cluster_id) or 0)

    assert len(order(large)) == 1_000
    assert counted == [FIRST]


def test_adopt__new_price_and_servers__remaining_servers_keep_their_load():
    kept = served_model("kept")
    running = fleet(kept, served_model("gone", SECOND))
    kept.upstream.in_flight = 3
    running.adopt(
        fleet(served_model("kept", FIRST, EXPENSIVE), served_model("new", FIRST, EXPENSIVE))
    )

    assert order(running) == ["new", "kept"]
    assert running.models["m"][0].upstream is kept.upstream
    assert running.clusters == [FIRST]
    assert running.models["m"][0].quote.floor == EXPENSIVE


def test_choices__model_without_quote__is_unknown():
    with pytest.raises(UnknownModel):
        fleet(served_model("other", model="other")).choices("m", MAX_USAGE, now=1)


# -- the operator's file --------------------------------------------------------------------------


def written(folder: Path, quote: SignedQuote, **changes: object) -> Path:
    server = {"clusterId": 1, "url": "http://server/", "slots": 2, "models": {"m": "own"}}
    content = {"quotes": [quote.to_json()], "upstreams": [server | changes]}
    path = folder / "fleet.json"
    path.write_text(json.dumps(content))
    return path


def test_load_fleet__two_quotes__uses_the_one_valid_longer(tmp_path):
    older = served_model("a", valid_until=10).signed
    newer = served_model("a", floor=EXPENSIVE, valid_until=20).signed
    path = written(tmp_path, older)
    content = json.loads(path.read_text())
    content["quotes"].append(newer.to_json())
    path.write_text(json.dumps(content))
    (found,) = load_fleet(path, DOMAIN).models["m"]

    assert found.signed == newer


def test_load_fleet__byte_order_mark_and_trailing_slash__are_ignored(tmp_path):
    path = written(tmp_path, served_model("a").signed, url="http://server/", models={"m": "own"})
    # As Windows' editors save it.
    path.write_bytes(codecs.BOM_UTF8 + path.read_bytes())
    (found,) = load_fleet(path, DOMAIN).models["m"]

    assert found.upstream.url == "http://server"
    assert found.upstream_model == "own"


@pytest.mark.parametrize(
    "changes",
    [
        {"slots": 0},
        {"gpus": "GPU-a"},
        {"gpus": [0]},
        {"url": "ftp://server"},
        {"tokenizer": "unheard-of"},
        {"tokenizer": {"name": "demo"}},
        {"apiKeyFile": "\0"},
        {"GPUs": ["GPU-a"]},
        {"models": {"unquoted": "own"}},
        {"clusterId": 2},
        {"apiKeyFile": "/nowhere"},
    ],
    ids=str,
)
def test_load_fleet__invalid_upstream__is_rejected(tmp_path, changes):
    with pytest.raises(ConfigurationError):
        load_fleet(written(tmp_path, served_model("a").signed, **changes), DOMAIN)


def test_load_fleet__quote_with_wrong_signature__is_rejected(tmp_path):
    signed = served_model("a").signed
    forged = replace(signed, operator=Signer(b"\x02" * 32).address)
    with pytest.raises(ConfigurationError):
        load_fleet(written(tmp_path, forged), DOMAIN)


def test_load_fleet__model_statement__is_loaded_unless_duplicated_or_by_another_owner(tmp_path):
    served = served_model("here", model="llama-3-70b", model_owner=SIGNED.statement.owner)
    content = {
        "quotes": [served.signed.to_json()],
        "upstreams": [
            {"clusterId": 1, "url": "http://here", "slots": 1, "models": {"llama-3-70b": "own"}}
        ],
        "statements": [SIGNED.to_json()],
    }
    path = tmp_path / "fleet.json"
    path.write_text(json.dumps(content))
    assert load_fleet(path, DOMAIN).statements == {"llama-3-70b": SIGNED}

    path.write_text(json.dumps(content | {"statements": 2 * [SIGNED.to_json()]}))
    with pytest.raises(ConfigurationError, match="two statements about"):
        load_fleet(path, DOMAIN)
    other = SIGNED.to_json() | {"owner": OPERATOR.address}
    path.write_text(json.dumps(content | {"statements": [other]}))
    with pytest.raises(ConfigurationError, match="names the owner"):
        load_fleet(path, DOMAIN)


def test_load_fleet__misspelt_and_duplicate_keys__fail_the_check_but_only_warn_a_service(tmp_path):
    path = written(tmp_path, served_model("a").signed, GPUs=["GPU-a"])
    with pytest.raises(ConfigurationError, match="'GPUs' in upstream 1: did you mean 'gpus'"):
        load_fleet(path, DOMAIN)
    path.write_text(path.read_text().replace('"slots": 2', '"slots": 2, "slots": 3'))

    mistakes = []
    (server,) = load_fleet(path, DOMAIN, mistakes.append).servers(FIRST)

    assert [mistake.value for mistake in mistakes] == ["slots", "GPUs"]
    assert server.slots == 3


def test_load_fleet__utf_16__is_read_and_so_is_its_key_file(tmp_path):
    key = tmp_path / "key"
    key.write_text("secret\r\n", "utf-16")
    path = written(tmp_path, served_model("a").signed, apiKeyFile=str(key))
    path.write_text(path.read_text(), "utf-16")

    assert load_fleet(path, DOMAIN).servers(FIRST)[0].headers == {"authorization": "Bearer secret"}
