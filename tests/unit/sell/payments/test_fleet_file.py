"""Servers in the fleet file."""

import json

import pytest
from click.testing import CliRunner

from rackstream.domain.errors import NotFound
from rackstream.domain.payments.prices import Price, Quote, SignedQuote
from rackstream.sell.fleet import fleet_file
from rackstream.sell.payments.commands.models import model


def add_server(fleet, url, models):
    for name in models:
        signed = SignedQuote(Quote(1, name, Price(1, 1), Price(1, 1), 0, 1), "0x", bytes(65))
        fleet_file.put_quote(fleet, signed, fleet_file.Server(1, url, 1, {name: name}, None))


def test_remove_server__one_model_then_all__leaves_the_others(tmp_path):
    fleet = tmp_path / "fleet.json"
    add_server(fleet, "http://a/v1/", models=["x"])
    add_server(fleet, "http://a", models=["y", "z"])
    add_server(fleet, "http://b", models=["x"])

    def left_after(*words):
        done = CliRunner().invoke(model, ["remove-server", *words, "--fleet", str(fleet)])
        assert done.exit_code == 0, done.output
        return {
            upstream["url"]: [*upstream["models"]]
            for upstream in json.loads(fleet.read_text())["upstreams"]
        }

    assert left_after("http://a", "--model", "y") == {"http://a": ["x", "z"], "http://b": ["x"]}
    assert left_after("http://a/v1") == {"http://b": ["x"]}
    with pytest.raises(NotFound):
        fleet_file.remove_server(fleet, "http://a")
