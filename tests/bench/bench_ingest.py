"""How many GPUs a reporter measures, from signed batches to the report on chain."""

import json
from pathlib import Path
from tempfile import TemporaryDirectory

from rich.console import Console

from tests.bench.ingest import limits
from tests.bench.ingest.runs import four_reporters, one_reporter
from tests.bench.ingest.site import NODE_GPUS, Site
from tests.bench.tables import FOLDER, WIDTH, Aim, Table, aims
from tests.support.servers.database import Postgres

MILLION = 1_000_000

# Upper limits for a million GPUs.
AIMS = {
    "ackP99Seconds": 2,
    "closeCpuSeconds": 40,
    "peakMb": 2_147,
    "secondsToChain": 180,
    "bytesPerSample": 40,
    "proofSeconds": 1,
    "hourMetricsSeconds": 0.1,
}


async def test_ingest__an_hour_of_each_size__published(request, tmp_path_factory):
    sizes = [int(size) for size in request.config.getoption("--gpus").split(",") if size]
    quorum_gpus = request.config.getoption("--quorum-gpus")
    rate = request.config.getoption("--batch-rate")
    results = {"rows": [], "fourReporters": None}
    # A server of its own, which writes through to the disk.
    with (
        TemporaryDirectory(prefix="rackstream-postgres-") as folder,
        Postgres(Path(folder) / "data") as postgres,
    ):
        results["limitsPerCpuSecond"] = {
            "signatureRecovery": round(limits.recoveries()),
            "keccak": round(limits.hashes()),
            "copy": round(limits.copied_rows(postgres)),
            "post": round(await limits.posts()),
        }
        for gpus in sizes:
            results["rows"].append(row := {"gpus": gpus})
            try:
                await one_reporter(Site(gpus), postgres, tmp_path_factory.mktemp("one"), rate, row)
                results["shareOfLimits"] = shares(row, results["limitsPerCpuSecond"])
            finally:
                save(results)
            assert row["samplesStored"] == row["samplesSent"]
        if quorum_gpus:
            results["fourReporters"] = await four_reporters(
                Site(quorum_gpus), postgres, tmp_path_factory.mktemp("four"), rate
            )
            save(results)
    for table in tables(results):
        Console(width=WIDTH).print(table.rich())


def save(results: dict) -> None:
    FOLDER.mkdir(parents=True, exist_ok=True)
    (FOLDER / "ingest.json").write_text(json.dumps(results, indent=2) + "\n")


def shares(row: dict, bare: dict[str, int]) -> dict[str, float]:
    """Batches per CPU second of the process that does the work, divided by the bare rate. For
    keccak, the close's hashes: one for each batch of 65 minutes."""
    hashes = row["gpus"] // NODE_GPUS * 65
    return {"keccak": round(hashes / row["closeCpuSeconds"] / bare["keccak"], 2)} | {
        name: round(1e6 / row[f"{process}MicrosecondsPerBatch"] / bare[name], 2)
        for name, process in (
            ("signatureRecovery", "reporter"),
            ("copy", "database"),
            ("post", "reporter"),
        )
    }


def tables(results: dict) -> list[Table]:
    found, shown = [], []
    if rows := results["rows"]:
        lines = [[name, *(f"{row[name]:,}" for row in rows)] for name in rows[0]]
        shown.append(Table("One reporter", lines[0], lines[1:]))
        bare = [
            [name, f"{rate:,}", f"{results['shareOfLimits'][name]:.0%}"]
            for name, rate in results["limitsPerCpuSecond"].items()
        ]
        shown.append(Table("Limits of a core", ["", "per second", "our share"], bare))
        last = rows[-1]
        found += [
            Aim(
                f"{name} ≤ {limit} with {last['gpus']:,} GPUs", last[name] <= limit, str(last[name])
            )
            for name, limit in AIMS.items()
        ]
        by_size = {row["gpus"]: row["closeCpuSeconds"] for row in rows}
        if {MILLION, MILLION // 10} <= by_size.keys():
            growth = by_size[MILLION] / by_size[MILLION // 10]
            found.append(Aim("the close grows at most elevenfold", growth <= 11, f"{growth:.1f}"))
    if four := results["fourReporters"]:
        words = f"four reporters with {four['gpus']:,} GPUs on chain within 180 s"
        found.append(Aim(words, four["secondsToChain"] <= 180, str(four["secondsToChain"])))
    return [*shown, aims(found)]
