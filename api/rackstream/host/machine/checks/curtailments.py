"""Names an announced curtailment beside the problems that it can cause. They remain problems."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.domain.errors import RackstreamError
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.host.machine.config import Config
from rackstream.kit.service.preflight.findings import Finding, Verdict, noted
from rackstream.sell.leases.messages import hour_text
from rackstream.sell.leases.reader.curtailments import Curtailment
from rackstream.sell.power.reader import read_curtailments

_NEED_GPUS: Final = ("agent", "gpus", "models")
"""The subjects that fail while GPUs are off."""


async def with_curtailments(
    config: Config, platform: Platform, findings: Sequence[Finding]
) -> list[Finding]:
    if config.listed is None:
        return list(findings)
    try:
        curtailments = await read_curtailments(platform, config.gpus.cluster_id)
        epoch = epoch_at(await platform.now())
    except RackstreamError, OSError:
        # The findings name that failure already.
        return list(findings)
    return explain(findings, curtailments, epoch)


def explain(
    findings: Sequence[Finding], curtailments: Sequence[Curtailment], epoch: int
) -> list[Finding]:
    """Add the curtailments that have not ended, and change the remedies of those that run."""

    def explained(finding: Finding) -> Finding:
        if finding.verdict is not Verdict.BAD or finding.subject not in (*_NEED_GPUS, "uptime"):
            return finding
        # The uptime is that of the hour before.
        hour = epoch - 1 if finding.subject == "uptime" else epoch
        cause = next((found for found in curtailments if hour in found.epochs), None)
        if cause is None:
            return finding
        remedy = (
            f"none if the curtailment until {hour_text(cause.epochs.stop)} is the cause."
            f" Otherwise: {finding.remedy}"
        )
        return replace(finding, remedy=remedy)

    coming = (found for found in curtailments if found.epochs.stop > epoch)
    return [*map(explained, findings), *(noted("power", f"you announced {c}") for c in coming)]
