"""Defines `rackstream agent manifest`, which writes `gpus.json`, a cluster's public GPU list."""

from argparse import ArgumentParser, ArgumentTypeError, Namespace
from datetime import UTC, datetime
from pathlib import Path

from rackstream.base.clock import SystemClock
from rackstream.base.files.config import read_json
from rackstream.base.files.presence import exists
from rackstream.domain.attestation.promise import check_chips
from rackstream.domain.errors import Incoherent, InvalidInput, SourceUnavailable
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.gpu_set import MAX_MANIFEST_BYTES, GpuRecord, GpuSet
from rackstream.domain.types import STILL_IN_SERVICE_MS, ClusterId
from rackstream.oracle.agent.sources.meter import Meter

_STANDARD_OUTPUT = Path("-")


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("--cluster", type=int, required=True, help="id of the cluster")
    parser.add_argument(
        "--agent", required=True, help="account of the agent that measures these GPUs"
    )
    source = parser.add_mutually_exclusive_group()
    source.add_argument(
        "--dcgm-url",
        help="list the GPUs of dcgm-exporters, separated by commas; default: this machine's GPUs",
    )
    source.add_argument("--prometheus", metavar="URL", help="list the GPUs in a Prometheus")
    source.add_argument("--amd-url", help="list the GPUs of AMD Device Metrics Exporters")
    source.add_argument(
        "--list",
        type=Path,
        metavar="FILE",
        help="list the GPUs in a file: one UUID or serial number per line, or `nvidia-smi -L`'s"
        " output",
    )
    parser.add_argument("--selector", default="", help="labels that choose the GPUs in Prometheus")
    parser.add_argument("--token-file", type=Path, help="a file with a token for Prometheus")
    parser.add_argument(
        "--attested",
        action="store_true",
        help="end each name in its chip's PDI, for a cluster that promises attestation",
    )
    parser.add_argument(
        "--since",
        type=_time_ms,
        metavar="TIME",
        help="start of service, such as 2027-01-31 or 2027-01-31T12:00, in UTC; default: this hour",
    )
    parser.add_argument(
        "--sample-interval-ms", type=int, default=60_000, help="as in the agent's settings"
    )
    parser.add_argument(
        "--file",
        type=Path,
        default=Path("gpus.json"),
        help="where to write; - for the standard output; default: gpus.json",
    )
    parser.add_argument("--add", action="store_true", help="add the GPUs to those in the file")


async def listed_by(meter: Meter) -> list[str]:
    """List the UUIDs of a meter's GPUs. Raises SourceUnavailable if a GPU cannot be read."""
    try:
        readings = await meter.read()
    finally:
        await meter.close()
    if readings.missing:
        raise SourceUnavailable("the GPU list would be incomplete: " + "; ".join(readings.missing))
    return [gpu.uuid for gpu in readings.gpus]


def write(arguments: Namespace, uuids: list[str]) -> str:
    """Write the manifest, and return a summary for the user.

    Raises InvalidInput, without changing the file, if a value is invalid, if a GPU occurs twice, or
    if the file exists and `--add` is not given.
    """
    path: Path = arguments.file
    agent = parse_address(arguments.agent, "--agent")
    this_hour_ms = SystemClock().now_ms() // EPOCH_MS * EPOCH_MS
    since_ms = this_hour_ms if arguments.since is None else arguments.since
    gpus = [
        GpuRecord(uuid, agent, since_ms, STILL_IN_SERVICE_MS, arguments.sample_interval_ms)
        for uuid in uuids
    ]
    if exists(path):
        if not arguments.add:
            raise InvalidInput(f"{path} exists: use --add to extend it, or --file for another file")
        existing = GpuSet.from_json(read_json(path, MAX_MANIFEST_BYTES))
        if existing.cluster_id != arguments.cluster:
            raise Incoherent(
                f"{path} belongs to cluster {existing.cluster_id}, not {arguments.cluster}",
                value=arguments.cluster,
                limit=existing.cluster_id,
            )
        gpus = [*existing, *gpus]
    manifest = GpuSet(ClusterId(arguments.cluster), gpus)
    if arguments.attested:
        check_chips(manifest)
    if path == _STANDARD_OUTPUT:
        print(manifest.to_manifest())
    else:
        path.write_text(manifest.to_manifest() + "\n", encoding="utf-8")
    return (
        f"{path}: {len(manifest)} GPUs of cluster {manifest.cluster_id}, {len(uuids)} of them new;"
        f" gpuSetRoot {to_hex(manifest.root)}"
    )


def _time_ms(text: str) -> int:
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        raise ArgumentTypeError(f"{text!r} is not a time such as 2027-01-31T12:00") from None
    return int((time if time.tzinfo else time.replace(tzinfo=UTC)).timestamp() * 1_000)
