"""What a connection of the library keeps between its commands, each of which has a new client."""

import sqlite3
import weakref
from collections.abc import Hashable
from functools import cached_property
from typing import Any

from rackstream.chain.connection.kept_events import KeptEvents
from rackstream.chain.deployments import Deployment
from rackstream.chain.scanning.event_tables import SCHEMA
from rackstream.chain.views import Block


class ChainMemory:
    """Everything in here names the block that it was read at, and is used only while the chain has
    that block. Commands must use it one after another.

    `verified` maps a kind of check to the deployment record that passed it last, and to the block.
    `replays` has what readers have computed from events. Each entry names its last event.
    """

    def __init__(self) -> None:
        self.verified: dict[str, tuple[Deployment, Block]] = {}
        self.events = KeptEvents()
        self.replays: dict[Hashable, Any] = {}

    @cached_property
    def local_events(self) -> sqlite3.Connection:
        """The tables of a `LocalEventCache`."""
        # A notebook runs each of the library's calls in another thread.
        database = sqlite3.connect(":memory:", check_same_thread=False)
        weakref.finalize(self, database.close)
        database.executescript(SCHEMA)
        return database
