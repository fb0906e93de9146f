"""`rackstream cluster`, with the verbs that later features add to it."""

from __future__ import annotations

import rackstream.cli.cluster_revenue
import rackstream.features.income.commands  # noqa: F401
from rackstream.features.clusters.commands import cluster

__all__ = ["cluster"]
