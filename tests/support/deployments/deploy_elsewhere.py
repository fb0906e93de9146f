"""Deploys the system and registers a cluster on the anvil whose URL is the only argument.

Run in a folder that is not a checkout: see tests/integration/commands/test_outside_checkout.py.
"""

import sys
from pathlib import Path

from tests.support.chain.ape_chain import connected
from tests.support.contracts.scenario import default_spec


def main(url: str) -> None:
    with connected(url):
        from ape import accounts

        from rackstream.kit.deployment import contract_build
        from rackstream.own.clusters.cluster_file import ClusterFile
        from rackstream.own.clusters.plans import register
        from rackstream.own.platform.rollout import RoleHolders
        from tests.support.deployments.record import Record, roll_out

        assert not contract_build.is_checkout()
        deployer = accounts.test_accounts[0]
        records = Path("records")
        list(roll_out(deployer, RoleHolders.all_to(deployer.address), None, records))
        record = Record(records)
        cluster = ClusterFile("Node", "NODE", None, 10**12, default_spec(), None)
        record.send(deployer, register, cluster, deployer.address)
        assert Record(records).findings() == []
        assert record.system().share_at(record.deployment.share_of(1)).symbol() == "NODE"


if __name__ == "__main__":
    main(sys.argv[1])
