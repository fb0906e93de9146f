"""Logs whose interval, clock or host changes, and what the backtest says about them."""

import gzip
import json
from datetime import UTC, datetime

import pytest

import rackstream
from rackstream.domain.errors import TableRefused
from rackstream.domain.formatting import parse_utc
from rackstream.oracle.recordings.gpu_cells import parse_power
from tests.support.measuring.prometheus import cluster_file

SUNDAY = parse_utc("2026-11-01")
MINUTES = range(0, 3_600, 60)


def rows(seconds, gpus="01", busy="60 %", watts=300, model="NVIDIA H100 80GB HBM3"):
    return [
        f"{datetime.fromtimestamp(SUNDAY + second, UTC):%Y/%m/%d %H:%M:%S}, {gpu}, {busy},"
        f" {watts} W, {model}\n"
        for second in seconds
        for gpu in gpus
    ]


def backtest(folder, lines, **options):
    trace = folder / "log.csv"
    trace.write_text(
        "timestamp, index, utilization.gpu [%], power.draw [W], name\n" + "".join(lines)
    )
    return rackstream.backtest(cluster_file(folder, 2), trace=trace, **options)


HALF_DOWN = rows(MINUTES, gpus="0") + rows(MINUTES[::2], gpus="1")
LOGS = {
    "clean": (rows(MINUTES), 100, None),
    "loop of 1.3 s": (rows(1.3 * turn for turn in range(500)), 100, None),
    "three intervals": (
        rows([*range(0, 600, 5), *MINUTES[10:], *range(3_600, 9_000, 300)]),
        100,
        "5 s to 60 s",
    ),
    "error every other minute": (
        sorted(HALF_DOWN + rows(MINUTES[1::2], gpus="1", busy="[N/A]")),
        75,
        "without a value",
    ),
    "one GPU flaps later": (
        sorted(HALF_DOWN + rows(MINUTES[1:30:2], gpus="1")),
        87.5,
        "down in between",
    ),
    "two hosts": (rows(MINUTES) + rows(range(17, 3_600, 60)), 100, "starts again in row 122"),
    "files in the wrong order": (rows(MINUTES[30:]) + rows(MINUTES[:30]), 100, None),
    "other model": (rows(MINUTES, model="Tesla T4"), 100, "shows Tesla T4"),
    "too much power": (rows(MINUTES, watts=900), 100, "capped at the file's maxPower of 700 W"),
}


@pytest.mark.parametrize(("lines", "available_percent", "warning"), LOGS.values(), ids=LOGS)
def test_backtest__untidy_log__is_right_or_warns_above_the_table(
    lines, available_percent, warning, tmp_path
):
    result = backtest(tmp_path, lines)

    available = 100 * result.available_gpu_seconds / result.contracted_gpu_seconds
    assert available == pytest.approx(available_percent, abs=0.5)
    above_table = " ".join(str(result).partition("availability, of all")[0].split())
    assert (warning in above_table) if warning else not result.warnings


def test_backtest__clocks_go_back_while_a_gpu_is_down__reads_every_hour(tmp_path):
    """Two GPUs run for four hours, and one is missing during the repeated hour."""
    summer = rows(range(0, 7_200, 60))
    winter = rows(range(3_600, 7_200, 60), gpus="0", busy="20 %") + rows(range(7_200, 10_800, 60))

    result = backtest(tmp_path, summer + winter)

    assert result.end - result.start == 4 * 3_600
    assert result.available_gpu_seconds == (2 * 4 - 1) * 3_600
    assert "The clocks went back" in result.warnings[0]
    assert list(map(str, result.downtime)) == [
        "GPU 1 lost 1.00 GPU-h (no data). Its longest outage was from 2026-11-01 02:00 UTC to"
        " 2026-11-01 03:00 UTC."
    ]


def test_backtest__long_log__shows_progress_while_it_is_read(tmp_path):
    """Reading counts for 90 % of the progress, and reports twice for these 20,000 rows."""
    fractions_done = []

    backtest(tmp_path, rows(range(10_000)), progress=fractions_done.append)

    assert fractions_done == pytest.approx([0.45, 0.9, 1], abs=0.01)


def test_backtest__json_past_the_limit__is_refused_before_it_is_loaded(tmp_path, monkeypatch):
    monkeypatch.setattr("rackstream.oracle.recordings.prometheus_json.MAX_CHARS", 100)
    monkeypatch.delattr("rackstream.oracle.recordings.prometheus_json.table_of")
    trace = tmp_path / "month.json.gz"
    trace.write_bytes(gzip.compress(json.dumps({"resultType": "matrix" * 100}).encode()))

    with pytest.raises(TableRefused, match="with a longer step"):
        rackstream.backtest(cluster_file(tmp_path, gpus=2), trace=trace)


@pytest.mark.parametrize("cell", ["1,001.25 W", "1.001,25"])
def test_parse_power__thousands_separator__is_understood(cell):
    assert parse_power(cell, unit_mw=1_000) == 1_001_250
