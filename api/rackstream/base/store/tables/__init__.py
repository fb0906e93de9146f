"""The tables of all services. Every database has all tables, but a service uses only its own.

Times are Unix milliseconds (`_ms`) or seconds (`_at`). Hashes, addresses and signatures are raw
bytes.
"""

# Importing these modules adds their tables to `metadata`.
from rackstream.base.store.tables import admissions, gateway, index, reporter
from rackstream.base.store.tables.common import metadata

__all__ = ["admissions", "gateway", "index", "metadata", "reporter"]
