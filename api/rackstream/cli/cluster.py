"""Assembles `rackstream cluster` from the subcommands of several features."""

import rackstream.cli.cluster_revenue
import rackstream.finance.loans.commands.specs
import rackstream.invest.history.commands
import rackstream.invest.outlooks.cluster_commands
import rackstream.invest.outlooks.commands
import rackstream.invest.parties.commands
import rackstream.invest.portfolios.returns.commands
import rackstream.own.income.commands
import rackstream.sell.sales.commands  # noqa: F401
from rackstream.own.clusters.commands import cluster

__all__ = ["cluster"]
