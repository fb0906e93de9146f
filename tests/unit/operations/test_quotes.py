"""What `ape run quote` signs and writes."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest
from ape import chain, reverts
from ape.api import AccountAPI

from rackstream.domain.payments.prices import Price, Quote, gateway_domain
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.gateway.inference.fleet import load_fleet
from rackstream.operations import quotes
from rackstream.operations.deployment.system import DeploymentError, System
from rackstream.types import Address, ClusterId
from tests.support.scenario import SHARE, Scenario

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
