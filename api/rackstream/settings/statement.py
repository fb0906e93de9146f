"""Defines the settings of `rackstream statement`."""

from __future__ import annotations

from rackstream.settings.common import ChainSettings, variables


class StatementSettings(ChainSettings):
    """Writes a holder's income statement for a year: what was earned, paid out and traded.

    The chain and the holder come from the current profile, unless environment variables name a
    chain. Use --profile NAME for another profile, and --account ALIAS for another holder.
    """

    model_config = variables("RACKSTREAM_STATEMENT_")
