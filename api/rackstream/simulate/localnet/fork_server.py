"""A `Launcher`'s fork server: `python -m rackstream.simulate.localnet.fork_server MODULE…`

The server imports the modules, then reads one JSON request per line. For each request, it forks a
child process to run a service, and prints the child's process id. When standard input closes, the
server and all its children exit.
"""

import gc
import json
import os
import signal
import sys
from collections.abc import Iterable
from importlib import import_module
from pathlib import Path
from typing import Any

import numpy as np

from rackstream.base.http.tls import tls_context
from rackstream.chain.abi import contract_abi, raw_abis
from rackstream.domain.signing.hash_arrays import MIN_VECTORISED, keccak256_array
from rackstream.kit.processes import end_with_parent, name_process

_GC_THRESHOLD = 20_000


def preload(modules: Iterable[str]) -> None:
    """Import the modules, and fill the caches that each service would fill for itself."""
    # Garbage collection would free nothing here, and its writes would unshare memory after a fork.
    gc.disable()
    for module in modules:
        import_module(module)
    # The services inherit this context, with the root certificates of this environment.
    tls_context()
    for contract in raw_abis():
        contract_abi(contract)
    # This compiles the hash function.
    keccak256_array(np.zeros(MIN_VECTORISED, "V32"))
    gc.freeze()
    gc.set_threshold(_GC_THRESHOLD)
    gc.enable()


def main() -> int:
    preload(sys.argv[1:])
    # Children are removed as soon as they end.
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    for line in sys.stdin:
        if (pid := os.fork()) == 0:
            status = _run_service(json.loads(line))
            sys.stdout.flush()
            sys.stderr.flush()
            # Tearing the interpreter down would copy all the memory that it shares.
            os._exit(status)
        print(pid, flush=True)
    return 0


def _run_service(request: dict[str, Any]) -> int:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    # Linux divides a busy CPU among sessions, so in one session all services would get one share.
    os.setsid()
    end_with_parent()
    name_process(request["name"])
    with open(os.devnull) as nothing, Path(request["log"]).open("ab") as log:
        os.dup2(nothing.fileno(), sys.stdin.fileno())
        os.dup2(log.fileno(), sys.stdout.fileno())
        os.dup2(log.fileno(), sys.stderr.fileno())
    os.chdir(request["directory"])
    os.environ.clear()
    os.environ.update(request["environment"])
    sys.argv = [request["module"]]
    module = import_module(request["module"])
    if hasattr(module, "__path__"):
        module = import_module(f"{module.__name__}.__main__")
    status: int = module.main()
    return status


if __name__ == "__main__":
    sys.exit(main())
