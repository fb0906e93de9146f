"""Makes this machine a cluster that sells inference, for `rackstream up --model-server`.

The cluster has no history and no simulated customers. Its only income is from the user's requests.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from rackstream.base.files.config import read_text
from rackstream.domain.errors import ConfigurationError, SourceUnavailable
from rackstream.domain.formatting import UNIT
from rackstream.domain.payments.prices import Price
from rackstream.domain.types import EPOCH_SECONDS, ClusterId
from rackstream.host.machine import hardware
from rackstream.host.machine.hardware import Hardware
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.gpu_models import gpu_model_or_guess
from rackstream.sell.fleet import fleet_file
from rackstream.sell.fleet.model_servers import ModelServer, discover
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import spec_of
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.services import Telemetry
from rackstream.simulate.localnet.setup import inference, offers
from rackstream.simulate.localnet.setup.actors import Actors
from rackstream.simulate.localnet.setup.first_cluster import issue, next_cluster_id
from rackstream.simulate.localnet.setup.other_clusters import synthetic_gpus
from rackstream.simulate.up.saved_run import OwnCluster

_SYNTHETIC = "synthetic"
_SHARE_PRICE_USD = 10
_OPERATOR = dev_accounts.account(dev_accounts.OPERATOR)
_HOLDER = dev_accounts.HOLDERS[0]


@dataclass(frozen=True)
class Sale:
    """The model servers to sell, and the price for all their models. `key_file` has their API
    key."""

    servers: Sequence[ModelServer]
    price: Price
    key_file: Path | None


def find_sale(urls: Sequence[str], price: Price, key_file: Path | None) -> Sale:
    """Ask each server which models it serves. Raises the errors of `discover`."""
    key = read_text(key_file).strip() if key_file else None
    servers = {server.url: server for server in (discover(url, key) for url in urls)}
    return Sale(list(servers.values()), price, key_file.resolve() if key_file else None)


async def find_gpus() -> Hardware | str:
    """Return this machine's GPUs, or a message that says why none can be measured."""
    try:
        return await hardware.find({"source": "nvml"})
    except (ConfigurationError, SourceUnavailable) as error:
        return error.message


async def open_own(actors: Actors, found: Hardware | str, state: Path) -> OwnCluster:
    """Create a live cluster from this machine's GPUs, and offer half of its shares for sale. If
    `found` is an error message instead of hardware, the cluster gets one synthetic GPU."""
    is_real = isinstance(found, Hardware)
    own = OwnCluster(
        cluster_id=await next_cluster_id(actors),
        since=await actors.chain.now() // EPOCH_SECONDS * EPOCH_SECONDS,
        gpu_model=(found.model or "GPU") if isinstance(found, Hardware) else _SYNTHETIC,
        uuids=found.uuids if isinstance(found, Hardware) else [],
    )
    gpus = telemetry_of(own, state).gpus
    model = gpu_model_or_guess(own.gpu_model)
    spec = spec_of(model.name, "local", len(gpus), model.dollars * UNIT, gpus) | {
        # A driver can allow more than the board power, and energy above the maximum is not paid.
        "gpuMaxPowerWatts": model.max_watts * 5 // 4 if is_real else model.max_watts,
        "gpuIdlePowerWatts": model.idle_watts,
        "contractedRateUsd6PerGpuHour": 0,
    }
    shares = model.dollars * len(gpus) // _SHARE_PRICE_USD
    cluster = ClusterFile(
        name="This machine",
        symbol="MINE",
        issuer=None,
        authorised_shares=shares * UNIT,
        spec=spec,
        gpus=gpus,
    )
    await issue(actors, own.cluster_id, cluster, _OPERATOR, _OPERATOR, {_HOLDER: shares})
    await offers.sell(actors, _HOLDER, own.cluster_id, shares // 2, _SHARE_PRICE_USD * UNIT)
    return own


def telemetry_of(own: OwnCluster, state: Path) -> Telemetry:
    """Return the cluster's GPUs and agent. For a synthetic GPU, also write a trace to `state`."""
    cluster_id = ClusterId(own.cluster_id)
    agent = dev_accounts.OWN_AGENT
    anchor_ms = own.since * 1_000
    model = gpu_model_or_guess(own.gpu_model)
    if own.uuids:
        gpus = Hardware(own.uuids, {}).manifest(cluster_id, agent.address, own.since)
        return Telemetry(gpus, [agent], None, anchor_ms, is_repeated=False, is_measured=True)
    trace = state / "own-cluster.csv"
    gpus = synthetic_gpus(cluster_id, 1, agent, trace, anchor_ms)
    return Telemetry(
        gpus=gpus,
        agents=[agent],
        trace=trace,
        anchor_ms=anchor_ms,
        is_repeated=True,
        idle_watts=model.idle_watts,
        max_watts=model.max_watts,
    )


async def sell(
    actors: Actors, cluster_id: int, sale: Sale, fleet: Path, operator: Account = _OPERATOR
) -> None:
    """Sign a price quote for each model of the sale, and rewrite the gateway's fleet file."""
    cluster = ClusterId(cluster_id)
    names = {model.name: None for server in sale.servers for model in server.models}
    quotes = [
        await inference.sign_quote(actors, operator, cluster, name, sale.price) for name in names
    ]
    key = {"apiKeyFile": str(sale.key_file)} if sale.key_file else {}
    upstreams = [server.fleet_entry(cluster).to_json() | key for server in sale.servers]
    fleet_file.put_all(fleet, quotes, upstreams)
