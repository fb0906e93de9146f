"""Starts the command `rackstream`."""

import gc
import io
import sys
from collections.abc import Sequence

from rackstream.cli.root import rackstream


def main(arguments: Sequence[str] | None = None) -> int | str | None:
    """Run the named command, and return its exit status."""
    if arguments is None:
        # With the default threshold, garbage collection takes a fifth of a short command's time.
        gc.set_threshold(20_000)
        if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.errors == "strict":
            # An encoding such as Latin-1 has no tick.
            sys.stdout.reconfigure(errors="replace")
        arguments = sys.argv[1:]
    words = list(arguments)
    if words == ["help"]:
        words = ["--help"]
    try:
        rackstream.main(words, "rackstream")
    except SystemExit as ended:
        return ended.code


if __name__ == "__main__":
    sys.exit(main())
