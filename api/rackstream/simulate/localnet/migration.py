"""A program that migrates the database at RACKSTREAM_DATABASE_URL.

The other local databases start as copies of this one, so only one migration has to run.
"""

import os
import sys

from rackstream.base.store.database import migrate


def main() -> int:
    migrate(os.environ["RACKSTREAM_DATABASE_URL"])
    return 0


if __name__ == "__main__":
    sys.exit(main())
