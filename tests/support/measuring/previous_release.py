"""A reporter that knows only versions 1 and 2 of the rules, as a process:
`python -m tests.support.measuring.previous_release`."""

import sys

from rackstream.domain.telemetry.rules import RULES
from rackstream.oracle.__main__ import main

if __name__ == "__main__":
    for version in [version for version in RULES if version > 2]:
        del RULES[version]
    sys.exit(main())
