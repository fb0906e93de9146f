"""Settings of `rackstream audit`."""

from __future__ import annotations

from pydantic import Field

from rackstream.settings.archive import ArchiveSettings
from rackstream.settings.common import ChainSettings, SwitchOvers, variables


class AuditSettings(ChainSettings, ArchiveSettings):
    """Recomputes reports, distributions, holders' income and receipts, and compares them with the
    chain.

    Unless variables name a chain, it uses the profile in use, or --profile NAME.
    """

    model_config = variables("RACKSTREAM_AUDIT_")

    switch_overs: SwitchOvers = Field(default_factory=dict)
    """The first epoch of each version of the rules for GPU figures, as `version=epoch` separated by
    commas. Needed only if the reporters' schedule differs from this release's."""
