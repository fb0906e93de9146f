"""Defines the settings of `rackstream statement`."""

from rackstream.base.settings.common import ChainSettings, variables


class StatementSettings(ChainSettings):
    """Writes a holder's income statement for a period: what was earned, claimed and traded.

    The chain and the holder come from the current profile, unless environment variables name a
    chain. Use --profile NAME for another profile, and --account ALIAS for another holder. Without a
    profile, name the chain with --rpc-url URL and --deployments FOLDER.
    """

    model_config = variables("RACKSTREAM_STATEMENT_")
