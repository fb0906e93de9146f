"""`rackstream` with the machine's clock, in a forked process, which has not read sitecustomize.

`serve` forks its services too. tests/integration/commands/test_live.py starts them as users do.
"""

import runpy
import sys
from contextlib import ExitStack
from functools import partial

from rackstream.__main__ import main
from rackstream.dev.localnet.launcher import Launcher, PythonProgram
from rackstream.hosting import programs

if __name__ == "__main__":
    runpy.run_module("tests.support.operating.sitecustomize")
    with ExitStack() as stack:
        if sys.argv[1:] == ["serve"]:
            programs.Program = partial(PythonProgram, launcher=stack.enter_context(Launcher()))
        sys.exit(main())
