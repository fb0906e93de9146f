"""`rackstream cluster`: the verbs that need no later feature. `cli/cluster.py` adds the others."""

from __future__ import annotations

from rackstream.kit.cli.nouns import Noun

cluster = Noun("cluster", "See clusters; register, run and retire them.")
