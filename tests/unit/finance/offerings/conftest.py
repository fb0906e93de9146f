"""An offering that is open for ten days and delivered within a hundred. `issuer` is its sponsor."""

import pytest
from ape import chain

from rackstream.domain.formatting import utc
from rackstream.finance.offerings import creation
from rackstream.own.clusters import cluster_file
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import Scenario
from tests.support.features.offered import SPONSORS_FILE


@pytest.fixture(scope="module")
def scenario(record, deployer, registrar, kyc_provider, issuer, operator, trustee):
    return Scenario(record.system(), deployer, registrar, kyc_provider, issuer, operator, trustee)


@pytest.fixture(scope="module")
def path(tmp_path_factory, record):
    now = int(chain.pending_timestamp)
    path = tmp_path_factory.mktemp("sponsor") / "cluster.toml"
    text = SPONSORS_FILE.replace("2030-03-01", utc(now + 10 * DAY)[:10])
    text += '[forecast]\nprice = "$2.40"\nutilisation = "80%"\n'
    path.write_text(text.replace("2030-09-01", utc(now + 100 * DAY)[:10]))
    path.with_name("prospectus.pdf").write_bytes(b"the prospectus")
    return path


@pytest.fixture(scope="module")
def cluster(path):
    return cluster_file.read(path)


@pytest.fixture(scope="module")
def offered(record, cluster, issuer, trustee, registrar):
    """The cluster's id."""
    record.send(registrar, creation.create, cluster, issuer.address, trustee.address)
    record.send(issuer, creation.finalize, 1, cluster)
    record.send(registrar, creation.create, cluster)
    return 1
