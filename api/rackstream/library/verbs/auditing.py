"""The library's verb that audits a platform."""

from collections.abc import Sequence
from pathlib import Path

from rackstream.domain.telemetry.roster import SHARDS
from rackstream.domain.types import ClusterId
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.run import Run
from rackstream.kit.local_node import local_system
from rackstream.library import results, values
from rackstream.library.running.runner import Runner
from rackstream.library.values import ClusterName, Count, File, each, keywords, optional


class AuditingVerbs:
    """A part of `PlatformClient`."""

    _runner: Runner

    @keywords()
    def audit(
        self,
        cluster_id: ClusterName | None = None,
        *,
        reporter: str | Sequence[str] = (),
        gateway: str | Sequence[str] = (),
        samples: File | None = None,
        receipts: File | None = None,
        shards: Count = SHARDS,
    ) -> results.Audit:
        """Recompute every report and every dollar of a cluster, or of all, as `rackstream audit`.

        A difference raises no error: read the result's `agrees`, and its `findings`. `agrees`
        covers only what could be checked; `counts` shows the rest.

        Args:
            reporter: URLs to download samples from. Default, without `samples`: the platform's.
            gateway: URLs whose receipts and models are checked. Default: the local system's.
            samples: A folder with downloaded samples. With `reporter`, downloads are kept there.
            receipts: A folder with published batches of receipts, and with receipts.
            shards: Check only this many random shards of each cluster and hour.
        """
        printout = self._runner.read(
            _audit,
            [] if cluster_id is None else [ClusterId(self._runner.cluster_id(cluster_id))],
            reporters=each(values.text, "reporter", reporter),
            gateways=each(values.text, "gateway", gateway),
            samples=optional(values.folder, "samples", samples),
            receipts=optional(values.folder, "receipts", receipts),
            shards=values.count("shards", shards, (1, SHARDS)),
        )
        return results.Audit.read(printout)


async def _show_audit(
    run: Run,
    clusters: Sequence[ClusterId],
    *,
    reporters: Sequence[str],
    gateways: Sequence[str],
    samples: Path | None,
    receipts: Path | None,
    shards: int,
) -> None:
    from rackstream.oracle.audit.checks.shards import ShardOptions
    from rackstream.oracle.audit.output import text_of
    from rackstream.oracle.audit.running import Sources, run_audit

    if not reporters and samples is None:
        reporters = await run.platform.reporters.find_urls()
    if not gateways and (local := local_system(run.platform)) and local.gateway:
        gateways = [local.gateway]
    sources = Sources(
        nodes=run.connection.urls,
        reporters=reporters,
        gateways=gateways,
        samples=samples,
        receipts=receipts,
    )
    # Threads do the work: new processes would run the caller's script again.
    result = await run_audit(
        run.platform.deployment, sources, clusters, shards=ShardOptions(sample=shards), say=run.warn
    )
    run.show(result.to_json(), *text_of(result).splitlines())


_audit = Verb("audit", _show_audit, Needs())
