"""The tables of a service's database. Every database has all of them; a service uses its own.

Times are Unix milliseconds (`_ms`) or seconds (`_at`). Hashes, addresses and signatures are raw
bytes.
"""

# Importing these modules adds their tables to `metadata`.
from rackstream.store.tables import admissions, gateway, index, reporter
from rackstream.store.tables.common import metadata

__all__ = ["admissions", "gateway", "index", "metadata", "reporter"]
