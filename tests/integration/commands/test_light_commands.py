"""The commands that investors run most load none of the slow packages."""

import os
import subprocess
import sys

import pytest
from ape import chain

from tests.support.deployments.fixtures import income_cluster, record, records  # noqa: F401


@pytest.mark.usefixtures("income_cluster")
@pytest.mark.parametrize("line", ["cluster list", "portfolio view TEST::11"])
def test_reading_verb__as_a_process__imports_no_slow_package(records, line):  # noqa: F811
    environment = {
        "RACKSTREAM_RPC_URL": chain.provider.http_uri,
        "RACKSTREAM_DEPLOYMENTS_DIR": str(records),
    }
    done = subprocess.run(
        [sys.executable, "-X", "importtime", "-m", "rackstream", *line.split()],
        env=os.environ | environment,
        capture_output=True,
        text=True,
        check=True,
    )

    # The command really read the chain, where the cluster has 1,000 shares.
    assert "1,000" in done.stdout
    imported = {row.rpartition("|")[2].strip() for row in done.stderr.splitlines()}
    assert "click" in imported
    assert not imported & {"ape", "web3", "fastapi"}
