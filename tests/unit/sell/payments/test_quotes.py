"""`rackstream model quote` and the fleet file."""

import json
from unittest.mock import Mock

import pytest
from ape import chain

from rackstream.domain.errors import Malformed
from rackstream.domain.payments.prices import Price, gateway_domain
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.host.machine.config import Sale
from rackstream.host.machine.prices import write_fleet
from rackstream.kit.cli.connection import Connection
from rackstream.kit.cli.run import Mode, Run
from rackstream.kit.deployment.network import signer_of
from rackstream.sell.fleet.fleet_file import Server, find_server, put_quote, read_quotes
from rackstream.sell.gateway.inference.fleet import load_fleet
from rackstream.sell.payments import plans
from tests.unit.sell.gateway.test_fleet import served_model, written

SERVER = Server(1, "http://127.0.0.1:9", 8, {"tiny": "tiny-1b"}, None)


@pytest.fixture
def fleet(tmp_path):
    return tmp_path / "gateway" / "fleet.json"


@pytest.fixture
def quote_options(income_cluster, fleet):
    """The cluster's id and the options that every quote needs."""
    return (
        f"{income_cluster.cluster_id} --model tiny --output 0.4 --until 2099-01-01 --fleet {fleet}"
    )


def test_quote__not_the_operator__refused(terminal, quote_options, holder):
    refusal = terminal.refused(f"model quote {quote_options} --input 0.2", holder)
    assert "is not the operator of cluster 1" in refusal


def test_quote__with_a_model_owner__needs_its_registration(
    record, terminal, quote_options, holder, operator
):
    line = f"model quote {quote_options} --input 0.2 --model-owner {holder}"
    assert f"{holder} has not registered the model 'tiny'" in terminal.refused(line, operator)
    record.send(holder, plans.register_model, "tiny", royalty_bps=500)
    assert terminal.ok(line, operator).endswith(f"; royalty to {holder}\n")


@pytest.fixture
def with_royalty(record, terminal, quote_options, holder, operator):
    record.send(holder, plans.register_model, "tiny", royalty_bps=500)
    server = f"--upstream {SERVER.url} --upstream-model tiny-1b --slots 2"
    terminal.ok(f"model quote {quote_options} --input 1 {server} --model-owner {holder}", operator)


def test_quote__new_price_alone__applies_at_once_and_keeps_royalty_and_server(
    terminal, quote_options, fleet, holder, operator, with_royalty
):
    done = terminal.json(f"model quote {quote_options} --input 2 --upstream {SERVER.url}", operator)

    assert done["result"]["validFrom"] < chain.blocks.head.timestamp
    assert read_quotes(fleet)[0].quote.model_owner == holder.address
    server = find_server(fleet, SERVER.url)
    assert (server.slots, server.models) == (2, {"tiny": "tiny-1b"})


def test_quote__no_royalty__ends_it(terminal, quote_options, fleet, holder, operator, with_royalty):
    line = f"model quote {quote_options} --input 2 --no-royalty"
    assert terminal.run(f"{line} --model-owner {holder}", operator).exit_code == 2

    terminal.ok(line, operator)

    assert read_quotes(fleet)[0].quote.model_owner is None


def test_write_fleet__new_price_of_apply__keeps_the_royalty(
    record, fleet, holder, operator, with_royalty
):
    sale = Sale(
        url=SERVER.url,
        models=("tiny",),
        price=Price(5, 6),
        api_key_file=None,
        gpus=(),
        cached_input=None,
        slots=None,
    )
    config = Mock(fleet=fleet, data=fleet.parent, sales=[sale])

    def apply(platform):
        connection = Connection([], platform.chain_id, "", signer_of(operator))
        run = Run(platform, connection, Mode(yes=True))
        return write_fleet(run, config, 1, [(sale, SERVER)])

    record.read(apply)

    (signed,) = read_quotes(fleet)
    assert (signed.quote.floor, signed.quote.model_owner) == (Price(5, 6), holder.address)


def test_quote__dry_run__shows_the_prices_and_writes_nothing(
    terminal, quote_options, fleet, operator
):
    result = terminal.run(
        f"model quote {quote_options} --input 0.2 --output 0.4 --dry-run --yes", operator
    )
    assert "input $0.20, output $0.40" in result.stderr
    assert not fleet.exists()


def test_quote__again_and_another_server__gateway_reads_the_newest(
    record, terminal, quote_options, fleet, operator
):
    """`quote_options` price the output of the model "tiny" at $0.40."""
    quote_options += " --upstream-model tiny-1b --upstream"
    terminal.ok(f"model quote {quote_options} {SERVER.url} --input 0.1 --uuids GPU-a", operator)
    terminal.ok(f"model quote {quote_options} {SERVER.url} --input 0.2", operator)
    second = terminal.run(
        f"model quote {quote_options} http://127.0.0.1:10 --input 0.2 --yes", operator
    )

    domain = gateway_domain(record.chain_id, record.deployment.address_of("InferencePayments"))
    served_models = load_fleet(fleet, domain).models["tiny"]

    assert [served.upstream.url for served in served_models] == [SERVER.url, "http://127.0.0.1:10"]
    assert [served.upstream.gpu_ids for served in served_models] == [{gpu_id_of("GPU-a")}, set()]
    assert {served.quote.floor for served in served_models} == {Price(200_000, 400_000)}
    assert {served.upstream_model for served in served_models} == {"tiny-1b"}
    assert second.stdout.startswith(
        "cluster 1, tiny, for a million tokens: input $0.20, output $0.40; "
    )


def test_put_quote__server_with_an_api_key__keeps_it(tmp_path):
    signed = served_model("a").signed
    fleet = written(tmp_path, signed, url=SERVER.url, apiKeyFile="key")

    put_quote(fleet, signed, SERVER)

    (entry,) = json.loads(fleet.read_text())["upstreams"]
    assert entry["apiKeyFile"] == "key"
    assert entry["slots"] == SERVER.slots


@pytest.mark.parametrize("text", ["", "{", "[]", '{"quotes": [1]}', '{"upstreams": null}'])
def test_put_quote__invalid_fleet_file__is_refused_and_unchanged(tmp_path, text):
    fleet = tmp_path / "fleet.json"
    fleet.write_text(text)

    with pytest.raises(Malformed, match=r"must be (valid )?JSON|expected a (JSON object|list)"):
        put_quote(fleet, served_model("a").signed, SERVER)

    assert fleet.read_text() == text


def test_quote__below_the_running_cost__warns_and_signs(terminal, quote_options, operator):
    for options, is_low in (
        ("--input 0.2", False),
        ("--input 0.000001 --output 0.000001", True),
        ("--input 0.2 --output-throughput 2000", False),
        ("--input 0.2 --output-throughput 20", True),
    ):
        result = terminal.run(f"model quote {quote_options} {options} --yes", operator)
        assert result.exit_code == 0
        assert ("a million tokens bring" in result.stderr) == is_low
