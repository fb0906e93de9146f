"""Defines the settings of `rackstream audit`."""

from pydantic import Field

from rackstream.base.settings.archive import ArchiveSettings
from rackstream.base.settings.common import ChainSettings, SwitchOvers, variables


class AuditSettings(ChainSettings, ArchiveSettings):
    """Recomputes reports, distributions, holders' income and receipts, and compares them with the
    chain.

    If no environment variable names a chain, the audit uses the current profile or --profile NAME.
    Without a profile, name the chain with --rpc-url URL and --deployments FOLDER.
    """

    model_config = variables("RACKSTREAM_AUDIT_")

    switch_overs: SwitchOvers = Field(default_factory=dict)
    """The epoch from which each version of the rules for GPU metrics applies, as comma-separated
    `version=epoch` pairs. Set it only if the reporters do not use this release's schedule."""
