"""Settings of `rackstream statement`."""

from __future__ import annotations

from rackstream.settings.common import ChainSettings, variables


class StatementSettings(ChainSettings):
    """Writes a holder's income statement for a year: what was earned, paid out and traded.

    Unless variables name a chain, it uses the profile in use, or --profile NAME. The holder is then
    the profile's account, or --account ALIAS.
    """

    model_config = variables("RACKSTREAM_STATEMENT_")
