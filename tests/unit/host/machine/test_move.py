"""A machine follows the guide's steps from a direct cluster to one that can borrow."""

import re

from ape import chain

from rackstream.host.machine import config
from rackstream.host.machine.gpus.owned import set_aside_old_outbox
from rackstream.host.machine.keystores import ensure_key
from rackstream.oracle.agent.outbox import Outbox, read_cluster_id
from tests.support.cli.hosting import run

DAY = 86_400


def test_apply__direct_cluster_gets_the_section_owned__moves_once_the_shares_exist(path, deployer):
    deployer.transfer(ensure_key(path.with_name("keys"), "owner"), 10**19)
    assert run("apply --yes").exit_code == 0
    text = re.sub(r'(?m)^symbol = "\w+"', 'symbol = "MOVED"', path.read_text())
    path.write_text(f'{text}\n[cluster.owned]\nage = "1 year"\n')

    waiting = run("apply --yes")

    assert waiting.exit_code == 1
    assert config.read(path).gpus.cluster_id == 1

    chain.mine(timestamp=chain.pending_timestamp + DAY + 60)
    moved = run("apply --yes")

    assert moved.exit_code == 0, moved.output
    assert config.read(path).gpus.cluster_id == 2
    assert "`rackstream cluster retire 1`" in moved.output
    assert run("cluster retire 1 --yes").exit_code == 0
    assert "cluster retire" not in run("apply --yes").output

    file = config.read(path)
    outbox = file.data / "agent" / "outbox.sqlite"
    owner = {"agent": deployer.address, "chain_id": 1, "oracle": deployer.address, "reporters": []}
    Outbox(outbox, cluster_id=1, **owner).close()
    set_aside_old_outbox(file)
    Outbox(outbox, cluster_id=2, **owner).close()
    assert read_cluster_id(outbox.with_stem("outbox-of-cluster-1")) == 1
