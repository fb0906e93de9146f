"""`rackstream` with the machine's clock, in a forked process, which has not read sitecustomize.

`serve` forks its services too. tests/integration/commands/test_live.py starts them as users do.
`audit` gets threads, because each process of its pool would import the code again.
With RACKSTREAM_LIE, its reporter is the dishonest one of tests/support/measuring/liar.py.
With TEST_USER, it runs as that user, in a new interpreter, which has read sitecustomize.
"""

import os
import runpy
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from rackstream.__main__ import main
from rackstream.host.machine import programs
from rackstream.kit.processes import Program
from rackstream.oracle.audit import __main__ as audit
from rackstream.simulate.localnet.launcher import Launcher, PythonProgram


def program(*, name, command, launcher, **options):
    if name == "reporter" and "RACKSTREAM_LIE" in os.environ:
        command = [sys.executable, "-m", "tests.support.measuring.liar"]
        options["environment"]["PYTHONPATH"] += f"{os.pathsep}{Path(__file__).parents[3]}"
        return Program(name=name, command=command, **options)
    return PythonProgram(name=name, command=command, launcher=launcher, **options)


if __name__ == "__main__":
    if user := int(os.environ.get("TEST_USER", 0)):
        os.setgroups([])
        os.setgid(user)
        os.setuid(user)
    else:
        runpy.run_module("tests.support.operating.sitecustomize")
    audit.ProcessPoolExecutor = lambda count, _: ThreadPoolExecutor(count)
    with ExitStack() as stack:
        if sys.argv[1:] == ["serve"]:
            programs.Program = partial(program, launcher=stack.enter_context(Launcher()))
        sys.exit(main())
