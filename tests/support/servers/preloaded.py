"""Prepares the fork server of `forked`, so that its services need not import or compile again."""

import gc
import os
from importlib import import_module

gc.disable()
# Otherwise numpy starts threads, which a fork would lose.
os.environ["OPENBLAS_NUM_THREADS"] = "1"

from rackstream.base.programs import PROGRAMS  # noqa: E402
from rackstream.simulate.localnet import fork_server, launcher  # noqa: E402
from tests.support.website.compiled_templates import share_compiled_templates  # noqa: E402

for module in (
    *(
        f"{PROGRAMS[name]}.__main__"
        for name in ("web", "keeper", "admissions", "client", "access", "audit")
    ),
    *("rackstream.kit.cli.run", "rackstream.host.machine.backup", "rackstream.host.machine.apply"),
    "rackstream.simulate.local.system",
    *("ape.cli", "ape.contracts", "ape.managers.project"),
    *("ape_foundry.provider", "ape_node.provider", "web3"),
    "tests.support.servers.forked_local",
):
    import_module(module)
share_compiled_templates()
fork_server.preload(launcher.PRELOADED)
