"""published.py: deployment records by URL."""

import json
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import httpx
import pytest

from rackstream.chain.record import downloads, published
from rackstream.chain.record.verification import RecordMismatch
from rackstream.domain.errors import ConfigurationError, DeploymentMalformed
from tests.support.chain.ape_chain import query_chain
from tests.support.cli.terminal import Terminal
from tests.support.deployments.record import Record
from tests.support.features.cluster_files import CLUSTER


class Quiet(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *arguments: object) -> None:
        """Silent."""


@pytest.fixture
def site(record: Record, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The folder of a web server that publishes the record; copies are kept in another one."""
    monkeypatch.setattr(published, "user_data_path", lambda _: tmp_path / "user")
    folder = tmp_path / "site"
    folder.mkdir()
    (folder / "record.json").write_text(record.path.read_text())
    return folder


@pytest.fixture
def url(site: Path) -> Iterator[str]:
    handler = partial(Quiet, directory=str(site))
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/record.json"
        server.shutdown()


def download_and_verify(url: str) -> Path:
    return query_chain(31337, lambda client: published.verified_folder(client, url, print))


def test_command__record_given_by_url__keeps_a_verified_copy_and_shows_the_registry_once(
    record, url
):
    first = Terminal(url).run("platform resume")
    second = Terminal(url).run("platform resume")

    assert first.exit_code == 0
    assert str(record.system().registry.address) in first.stderr
    assert second.stderr == ""
    assert Record(download_and_verify(url)).addresses() == record.addresses()


def test_verified_folder__download_fails__uses_the_last_verified_copy_if_there_is_one(site, url):
    folder = download_and_verify(url)
    (site / "record.json").unlink()
    assert download_and_verify(url) == folder
    with pytest.raises(ConfigurationError, match=r"cannot be downloaded from 127\.0\.0\.1"):
        download_and_verify(url.replace("record", "other"))


def test_verified_folder__contract_replaced_later__refused(record, site, url):
    download_and_verify(url)
    addresses = record.addresses()
    text = (site / "record.json").read_text()
    (site / "record.json").write_text(
        text.replace(addresses["Waterfall"], addresses["MetricsOracle"])
    )
    with pytest.raises(ConfigurationError, match="has changed since it was verified: Waterfall"):
        download_and_verify(url)


def test_verified_folder__unknown_source_hash__refused(record, site, url):
    source = record.deployment.contracts["Waterfall"].source_hash
    text = (site / "record.json").read_text()
    (site / "record.json").write_text(text.replace(source, "0x" + "11" * 32))
    with pytest.raises(RecordMismatch, match="Waterfall: source is"):
        download_and_verify(url)


def test_verified_folder__other_contract_with_a_genuine_transaction__refused(record, site, url):
    document = json.loads((site / "record.json").read_text())
    market, other = (document["contracts"][name] for name in ("ShareMarket", "Leases"))
    market.update(address=other["address"], codeHash=other["codeHash"])
    (site / "record.json").write_text(json.dumps(document))

    with pytest.raises(RecordMismatch, match="ShareMarket: transaction is"):
        download_and_verify(url)


def test_verified_folder__record_of_another_chain__refused(site, url):
    (site / "record.json").write_text('{"chainId": 1, "contracts": {}, "shares": {}}')
    with pytest.raises(DeploymentMalformed, match="it is for chain 1"):
        download_and_verify(url)


def test_verified_folder__too_slow_or_too_large__refused(url, monkeypatch):
    monkeypatch.setattr(downloads, "MAX_SECONDS", -1)
    with pytest.raises(ConfigurationError, match="ReadTimeout"):
        download_and_verify(url)
    monkeypatch.setattr(downloads, "MAX_BYTES", 1_000)
    with pytest.raises(DeploymentMalformed, match="more than 1000 bytes"):
        download_and_verify(url)


def test_require_safe__plain_http__is_allowed_only_on_this_machine():
    # These two do not raise.
    downloads.require_safe(httpx.Request("GET", "https://records.example/84532.json"))
    downloads.require_safe(httpx.Request("GET", "http://127.0.0.1/84532.json"))
    with pytest.raises(ConfigurationError, match="must begin with https://"):
        downloads.require_safe(httpx.Request("GET", "http://records.example/84532.json"))


def test_command__adds_contracts_to_a_published_record__refused(site, url):
    (site / "cluster.toml").write_text(CLUSTER)

    for line in (f"cluster register --file {site}/cluster.toml", "platform deploy"):
        assert "needs the record's own folder" in Terminal(url).refused(line)
