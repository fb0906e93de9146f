"""From the `[[sell]]` sections to the gateway's fleet file and settings."""

import json
from dataclasses import replace
from unittest.mock import Mock

import pytest

from rackstream.domain.errors import InvalidInput, UpstreamUnavailable
from rackstream.host.machine import config, prices, programs
from rackstream.host.machine.keystores import ensure_key
from rackstream.sell.fleet.model_servers import Kind, Model, ModelServer
from tests.support.cli.hosting import edit, run


def add_sell_section(path, host, extra_lines=""):
    section = (
        f'[[sell]]\nurl = "http://{host}"\nmodels = ["m"]\ninput = 2\noutput = 8\n{extra_lines}\n'
    )
    edit(path, "[web]", section + "[web]")


@pytest.mark.parametrize(
    ("first", "second", "message"),
    [
        ("slots = 0", "", "slots is 0"),
        ('images = "yes"', "", "true or false"),
        ("imageTokens = 100", "", "imageTokens is 100"),
        ('slots = "many"', "", "slots is 'many'"),
        ("slots = 8", "slots = 9", "different values for `slots`"),
        ("cachedInput = 0", "", "two prices"),
        ("cachedInput = 3", "cachedInput = 3", r"\$3.00, above the input price of \$2.00"),
    ],
)
def test_read__wrong_slots_or_cached_price__is_refused(path, first, second, message):
    """`first` and `second` are extra lines of two [[sell]] sections for the same server and model.
    Both have an input price of $2."""
    add_sell_section(path, host="a", extra_lines=first)
    add_sell_section(path, host="a", extra_lines=second)
    with pytest.raises(InvalidInput, match=message):
        config.read(path)


def test_read__price_with_an_ambiguous_comma__is_refused(path):
    add_sell_section(path, host="a")
    edit(path, "input = 2", 'input = "$1,250"')

    with pytest.raises(InvalidInput, match="1,250"):
        config.read(path)

    edit(path, '"$1,250"', '"$1.250"')
    assert config.read(path).sales[0].price.input == 1_250_000


def test_apply__servers_are_down__known_ones_stay_and_get_the_changes(path, deployer, monkeypatch):
    running = set()

    def discover(url, _):
        if url not in running:
            raise UpstreamUnavailable(f"{url} does not answer")
        return ModelServer(
            url,
            software="vLLM",
            models=(
                Model(
                    name="m",
                    upstream_name="/models/m",
                    kind=Kind.CHAT,
                    context_tokens=4_096,
                    template_tokens=30,
                ),
            ),
            unsellable=("whisper",),
        )

    monkeypatch.setattr(prices, "discover", discover)
    add_sell_section(
        path, host="a", extra_lines='cachedInput = "$0.50"\nslots = 1024\nimageTokens = 8192'
    )
    edit(path, 'models = ["m"]', 'models = ["m", "whisper"]\nimages = true')
    add_sell_section(path, host="b", extra_lines='cachedInput = "$0.50"')
    written = config.read(path)
    deployer.transfer(
        written.connection.find_signer(str(written.keys / "owner.json")).address, 10**19
    )

    # Neither server has ever answered.
    assert run("apply --yes").exit_code == 1

    # Only a runs: it enters the fleet with the file's settings.
    running = {"http://a"}
    output = run("apply --yes").output
    assert "($0.50 if cached)" in output
    assert "To sell m there, start it" in output
    (before,) = json.loads(written.fleet.read_text())["upstreams"]
    assert before["slots"] == 1_024
    assert before.pop("imageTokens") == 8_192
    assert before["images"] == {"m": True}
    assert "is not a chat, embedding or reranking model" in output
    edit(path, ', "whisper"]\nimages = true', "]")
    del before["images"]

    # Only b runs: it joins without slots, and a stays with the edited settings.
    running = {"http://b"}
    edit(path, "slots = 1024\nimageTokens = 8192", "slots = 512")
    edit(path, 'cachedInput = "$0.50"', "cachedInput = 0")
    assert "It stays in the fleet" in run("apply --yes").output
    fleet = json.loads(written.fleet.read_text())
    del before["slots"]
    assert fleet["upstreams"] == [before | {"slots": 512}, before | {"url": "http://b"}]
    assert [quote["cachedInput"] for quote in fleet["quotes"]] == [0]


def test_apply__replace_gpu__updates_the_fleet_file_and_warns_of_an_unknown_gpu(
    path, deployer, monkeypatch
):
    model = Model(
        name="m",
        upstream_name="/models/m",
        kind=Kind.CHAT,
        context_tokens=4_096,
        template_tokens=30,
    )
    monkeypatch.setattr(
        prices,
        "discover",
        lambda url, _: ModelServer(url, software="vLLM", models=(model,), unsellable=()),
    )
    add_sell_section(path, host="a", extra_lines='gpus = ["GPU-a", "GPU-gone"]')
    deployer.transfer(ensure_key(path.with_name("keys"), "owner"), 10**19)
    run("apply --yes")

    output = run("apply --replace-gpu GPU-a GPU-z --yes").output

    (server,) = json.loads(config.read(path).fleet.read_text())["upstreams"]
    assert server["gpus"] == ["GPU-z", "GPU-gone"]
    assert "gpus.json does not have GPU-gone." in output


def test_program_of__published_gateway__allows_the_platforms_pages_to_call_it(path, monkeypatch):
    monkeypatch.setattr(programs.deployments, "load", Mock())
    add_sell_section(
        path,
        host="a",
        extra_lines='[gateway]\npublicUrl = "https://gateway.example"\nwhenFull = "reject"',
    )
    joined = replace(config.read(path), platform="https://invest.example/platform.json")

    environment = programs.program_of(joined, "gateway", None).environment

    assert "https://invest.example" in environment["RACKSTREAM_GATEWAY_CORS_ORIGINS"].split(",")
    assert environment["RACKSTREAM_GATEWAY_WHEN_FULL"] == "reject"
