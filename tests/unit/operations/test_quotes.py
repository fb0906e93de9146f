"""What `ape run quote` signs and writes."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest
from ape import chain, reverts
from ape.api import AccountAPI

from rackstream.deployment.system import System
from rackstream.domain.payments.prices import Price, Quote, gateway_domain
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.errors import DeploymentError, Malformed
from rackstream.gateway.inference.fleet import load_fleet
from rackstream.operations import quotes
from rackstream.types import Address, ClusterId
from tests.support.scenario import SHARE, Scenario
from tests.unit.gateway.test_fleet import served_model, written

UNTIL = 2**33


def quote(cluster_id: int, price: int = 200_000) -> Quote:
    floor, ceiling = Price(price, 2 * price), Price(2 * price, 4 * price)
    return Quote(ClusterId(cluster_id), "tiny", floor, ceiling, 0, UNTIL)


def server(cluster_id: int, url: str = "http://127.0.0.1:9") -> quotes.Server:
    return quotes.Server(cluster_id, url, 8, {"tiny": "tiny-1b"}, None)


def test_sign__somebody_else__refused(system: System, holder: AccountAPI) -> None:
    with pytest.raises(DeploymentError, match="is not the operator of cluster 1"):
        quotes.sign(system, quote(1), holder)


def test_sign__with_a_models_owner__who_has_registered_it_alone(
    system: System, scenario: Scenario, holder: AccountAPI, operator: AccountAPI
) -> None:
    live_cluster, _ = scenario.live_cluster([holder], [1_000 * SHARE])
    asked = replace(quote(live_cluster), model_owner=Address(str(holder.address)))
    with reverts(system.models.ModelRegistry_Unknown, modelId=asked.work.model_id):
        quotes.sign(system, asked, operator)
    system.models.register("tiny", holder, 500, bytes(32), sender=holder)
    signed = quotes.sign(system, asked, operator)
    assert quotes.describe(signed).endswith(f"; royalty to {holder.address}")


def test_put__again_and_another_server__gateway_reads_the_newest(
    system: System, scenario: Scenario, holder: AccountAPI, operator: AccountAPI, tmp_path: Path
) -> None:
    live_cluster, _ = scenario.live_cluster([holder], [1_000 * SHARE])
    fleet = tmp_path / "gateway" / "fleet.json"
    for price, gpus in ((100_000, ("GPU-a",)), (200_000, ())):
        signed = quotes.sign(system, quote(live_cluster, price), operator)
        quotes.put(fleet, signed, replace(server(live_cluster), gpus=gpus))
    quotes.put(fleet, signed, server(live_cluster, "http://127.0.0.1:10"))

    domain = gateway_domain(int(chain.chain_id), Address(str(system.payments.address)))
    served_models = load_fleet(fleet, domain).models["tiny"]

    assert [served.upstream.url for served in served_models] == [
        "http://127.0.0.1:9",
        "http://127.0.0.1:10",
    ]
    assert [served.upstream.gpu_ids for served in served_models] == [{gpu_id_of("GPU-a")}, set()]
    assert {served.quote.floor for served in served_models} == {Price(200_000, 400_000)}
    assert {served.upstream_model for served in served_models} == {"tiny-1b"}
    assert quotes.describe(signed).startswith(
        f"cluster {live_cluster}, tiny, for a million tokens: input $0.200000, output $0.400000; "
    )


def test_put__server_with_an_api_key__keeps_it(tmp_path: Path) -> None:
    signed = served_model("a").signed
    fleet = written(tmp_path, signed, url=server(1).url, apiKeyFile="key")

    quotes.put(fleet, signed, server(1))

    (entry,) = json.loads(fleet.read_text())["upstreams"]
    assert (entry["apiKeyFile"], entry["slots"]) == ("key", 8)


@pytest.mark.parametrize("text", ["", "{", "[]", '{"quotes": [1]}', '{"upstreams": null}'])
def test_put__invalid_fleet_file__is_refused_and_unchanged(tmp_path: Path, text: str) -> None:
    fleet = tmp_path / "fleet.json"
    fleet.write_text(text)

    with pytest.raises(Malformed, match="expected"):
        quotes.put(fleet, served_model("a").signed, server(1))

    assert fleet.read_text() == text
