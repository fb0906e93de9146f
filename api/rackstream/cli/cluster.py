"""Assembles `rackstream cluster` from the subcommands of several features."""

from __future__ import annotations

import rackstream.cli.cluster_revenue
import rackstream.features.history.commands
import rackstream.features.income.commands
import rackstream.features.loans.commands.specs
import rackstream.features.outlooks.cluster_commands
import rackstream.features.outlooks.commands
import rackstream.features.parties.commands
import rackstream.features.portfolios.returns.commands
import rackstream.features.sales.commands  # noqa: F401
from rackstream.features.clusters.commands import cluster

__all__ = ["cluster"]
