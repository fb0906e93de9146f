"""`rackstream` with the machine's clock, in a forked process, which has not read sitecustomize."""

import runpy
import sys

from rackstream.__main__ import main

if __name__ == "__main__":
    runpy.run_module("tests.support.operating.sitecustomize")
    sys.exit(main())
