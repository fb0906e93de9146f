"""Real llama.cpp and Ollama behind one gateway. `.ci/install-model-servers` installs them."""

import os
import shutil
import subprocess
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from pathlib import Path

import httpx
import pytest

from rackstream.domain.payments.prices import Quote, SignedQuote, gateway_domain
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.sell.fleet import fleet_file
from rackstream.sell.fleet.model_servers import ModelServer, discover
from tests.support.gateway.model_servers import installed_servers
from tests.support.gateway.selling import (
    FLOOR,
    FOREVER,
    OPERATOR,
    USD,
    Customer,
    GatewaySetup,
    until,
)
from tests.support.measuring.reporting import CLUSTER
from tests.support.servers.ports import standing_ports

CACHED_PRICE = 20_000
OLLAMA_CONTEXT = 192
SYSTEM = "A rack holds servers. " * 14
"""Ollama's own system prompt: longer than the room that a request without a declaration has."""


@dataclass
class Sale:
    """`servers` are by the names that customers use."""

    shop: GatewaySetup
    customer: Customer
    servers: dict[str, ModelServer]

    def post(self, path, **body):
        headers = {"x-api-key": self.customer.api_key}
        return httpx.post(self.shop.gateway.url + path, json=body, headers=headers, timeout=300)

    def direct(self, path, model, **body):
        """The same request, without the gateway."""
        server = self.servers[model]
        body["model"] = server.models[0].upstream_name
        return httpx.post(server.url + path, json=body, timeout=300).json()

    def receipt(self, receipt_id):
        url = f"{self.shop.gateway.url}/v1/receipts/{receipt_id}"
        until(lambda: not httpx.get(url).json().get("isOpen", True), "the receipt closed")
        return httpx.get(url).json()["receipt"]

    def models(self):
        return {
            model["id"]: model
            for model in httpx.get(f"{self.shop.gateway.url}/v1/models").json()["data"]
        }

    def quote(self, name, price=FLOOR, server=None):
        quote = Quote(CLUSTER, name, price, price, 0, FOREVER, None, CACHED_PRICE)
        digest = quote.message(gateway_domain(LOCAL_CHAIN_ID, self.shop.payments)).digest
        signed = SignedQuote(quote, OPERATOR.address, OPERATOR.signer.sign(digest))
        fleet_file.put_quote(self.shop.fleet, signed, server)


def answers(url):
    with suppress(httpx.TransportError):
        return httpx.get(f"{url}/v1/models").status_code == 200
    return False


@pytest.fixture(scope="package")
def urls(tmp_path_factory):
    """Of llama.cpp with SmolLM2, llama.cpp with MiniLM, Ollama with both, llama.cpp with SmolVLM,
    and llama.cpp with a reranker."""
    folder = installed_servers()
    home = tmp_path_factory.mktemp("servers")
    shutil.copytree(folder / "blobs/blobs", home / "models/blobs", copy_function=os.symlink)
    shutil.copytree(folder / "blobs/manifests", home / "models/manifests")
    chat, embedding, ollama, vision, rerank = ports = standing_ports(5)
    llama = [folder / "llama/bin/llama-server", "--host", "127.0.0.1", "-t", "1"]
    llama += ["--no-webui", "--offline", "--port"]
    tools = ["--chat-template-file", Path(__file__).with_name("tools.jinja")]
    images = ["--mmproj", folder / "projector.gguf", "-fa", "off", "--no-warmup"]
    commands = [
        [*llama, str(chat), "-m", folder / "smol.gguf", "-c", "1024", "-np", "2", *tools],
        [*llama, str(embedding), "-m", folder / "mini.gguf", "--embeddings"],
        [folder / "ollama/bin/ollama", "serve"],
        [*llama, str(vision), "-m", folder / "vision.gguf", "-c", "512", "-np", "1", *images],
        [*llama, str(rerank), "-m", folder / "rerank.gguf", "--reranking"],
    ]
    environment = {
        "HOME": str(home),
        "OLLAMA_HOST": f"127.0.0.1:{ollama}",
        "OLLAMA_MODELS": str(home / "models"),
        "OLLAMA_NO_CLOUD": "1",
    }
    found = [f"http://127.0.0.1:{port}" for port in ports]
    with ExitStack() as stack:
        log = stack.enter_context((home / "servers.log").open("w"))
        for command in commands:
            process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)
            stack.enter_context(process)
            stack.callback(process.terminate)
        until(lambda: all(map(answers, found)), f"the servers answer ({log.name})", 120)
        for name, more in (("smol", {"system": SYSTEM}), ("mini", {})):
            parameters = {"num_ctx": OLLAMA_CONTEXT, "num_thread": 1}
            model = {"model": name, "from": name, "parameters": parameters, "stream": False}
            httpx.post(f"{found[2]}/api/create", json=model | more, timeout=60).raise_for_status()
        yield found


@pytest.fixture(scope="package")
def sale(urls, chain_state, postgres, tmp_path_factory):
    """A gateway that gets its servers while it runs, as `discover` describes them."""
    folder = tmp_path_factory.mktemp("sale")
    gateway_setup = GatewaySetup.open(
        chain_state, folder, postgres.migrated_url(folder.name), upstreams=urls[:1], has_model=False
    )
    try:
        sale = Sale(gateway_setup, gateway_setup.customer(0, 5 * USD), {})
        fleet_file.remove_server(gateway_setup.fleet, urls[0])
        for url in urls:
            server = discover(f"{url}/v1")
            prefix = server.software.lower().removesuffix(".cpp")
            for model in server.models:
                name = f"{prefix}-{model.name}"
                sale.servers[name] = replace(server, models=(model,))
                entry = replace(server.fleet_entry(CLUSTER), models={name: model.upstream_name})
                sale.quote(name, server=entry)
        until(
            lambda: {name for name, one in sale.models().items() if one["kind"]} == {*sale.servers},
            "the gateway knows the models",
            120,
        )
        yield sale
    finally:
        gateway_setup.close()


@pytest.fixture(autouse=True)
def _servers_stay_trusted(sale):
    yield
    metrics = httpx.get(f"{sale.shop.gateway.url}/metrics").text
    assert "overclaimed_total{" not in metrics
    assert "upstream_failures_total{" not in metrics
