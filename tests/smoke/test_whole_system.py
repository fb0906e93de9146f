"""The demo on odd traces: real agents, reporters, gateway and contracts, and an exact count."""

import json
from collections.abc import Sequence
from fractions import Fraction
from pathlib import Path

import pytest

from tests.smoke import odd_trace
from tests.support.measuring import seconds

IDLE_WATTS, MAX_WATTS = 100, 700
PRICE_USD6 = 2_350_000


def requests_file(path: Path, lengths: Sequence[tuple[int, int]]) -> Path:
    """A trace of requests, ten seconds apart, the newest first, with more columns than needed."""
    rows = [
        f"{made},2023-11-16 18:{at // 6:02}:{at % 6 * 10:02}.1234567,x,{read}"
        for at, (read, made) in enumerate(lengths)
    ]
    header = "GeneratedTokens,TIMESTAMP,note,ContextTokens"
    path.write_text("\r\n".join([header, *reversed(rows), ""]), newline="")
    return path


def test_demo__odd_traces__agrees_with_a_count_second_by_second_and_token_by_token(start, tmp_path):
    trace = odd_trace.write(tmp_path / "odd.csv")
    # Input and output tokens of 40 varied requests, and of one that is a token too long.
    lengths = [(1 + number * 97 % 3_000, 1 + number * 31 % 200) for number in range(40)]
    lengths.insert(20, (32_768, 1))
    requests = requests_file(tmp_path / "asked.csv", lengths)
    files = ["--trace", str(trace), "--requests", str(requests)]
    demo = start("demo", [*files, "--price", "2.35", "--no-market"])
    assert demo.wait() == 0, demo.text()

    summary = json.loads((demo.folder / "summary.json").read_text())
    hours = list(seconds.hours(odd_trace.containers(), IDLE_WATTS, MAX_WATTS))
    assert [
        seconds.Hour(
            epoch["contractedGpuSeconds"],
            epoch["availableGpuSeconds"],
            epoch["busyGpuSeconds"],
            epoch["energyWh"],
        )
        for epoch in summary["epochs"]
    ] == hours
    assert summary["succeeded"] is True
    assert not summary.keys() & {"market", "shareLoan"}
    assert summary["trace"]["name"] == "odd.csv"
    assert summary["trace"]["selfMade"] is False
    assert summary["trace"]["gpus"] == 5
    assert summary["trace"]["leftOut"] == ["seen once"]
    assert summary["trace"]["repeatedRows"] > 0
    assert summary["energy"] == {"wattHours": sum(h.energy_wh for h in hours), "source": "modelled"}
    contracted = sum(hour.contracted for hour in hours)
    assert summary["availabilityBps"] == sum(h.available for h in hours) * 10_000 // contracted
    assert summary["meanUtilisationBps"] == sum(h.busy for h in hours) * 10_000 // contracted

    # The one that is too long is left out; the others cost $30 and $60 for a million tokens.
    served = [length for length in lengths if length[0] + length[1] <= 32_768]
    sold = summary["inference"]
    assert sold["trace"] == {
        "name": "asked.csv", "recorded": 41, "leftOut": 1, "rowsWithoutTokens": 0,
    }  # fmt: skip
    assert sold["selfMade"] is False
    assert sold["requests"] == len(served) == 40
    assert sold["tokens"] == {
        "in": sum(read for read, _ in served),
        "out": sum(made for _, made in served),
    }
    charges = [30 * read + 60 * made for read, made in served]
    assert sold["billedUsd6"] == sum(charges)
    assert sold["incomeUsd6"] + sold["royaltyUsd6"] == sum(charges)
    assert sold["largestRequestUsd6"] == max(charges)
    assert sold["feeUsd6"] == 0
    # Every tenth is paid by x402: it pays its maximum cost, and the unused part is returned.
    by_voucher = sold["byVoucher"]
    by_x402 = sold["byX402"]
    for method, count, billed in (
        (by_voucher, 36, sum(charges) - sum(charges[9::10])),
        (by_x402, 4, sum(charges[9::10])),
    ):
        assert method["requests"] == count
        assert method["billedUsd6"] == method["takenUsd6"] == billed
        assert method["repeats"] == method["cutOffUsd6"] == 0
        assert method["gasPerRequest"] == -(-method["gas"] // count) > 0
    assert by_x402["transferredUsd6"] >= by_x402["takenUsd6"]
    # 3 % of each batch, rounded down.
    batches = by_voucher["batches"] + by_x402["batches"]
    assert 0 <= sum(charges) * 3 // 100 - sold["royaltyUsd6"] < batches
    assert sum(epoch["requests"] for epoch in summary["epochs"]) == 40
    # One request's dollars are followed to whoever earned them, the parts are the whole.
    way = sold["way"]
    assert way["receipt"]["chargeUsd6"] == str(max(charges))
    assert sum(Fraction(part["amountUsd6"]) for part in way["parts"]) == max(charges)

    # All busy time is billed, and every unit of it is somewhere.
    flow = summary["waterfallUsd6"]
    assert summary["incomeUsd6"] == {
        "leases": sum(h.busy for h in hours) * PRICE_USD6 // 3_600,
        "inference": sold["incomeUsd6"],
    }
    assert flow["received"] == sum(summary["incomeUsd6"].values())
    parts = ("operatorEarned", "escrowed", "tranches", "reserve", "holders", "undistributed")
    assert flow["received"] == sum(flow[part] for part in parts)
    assert flow["holders"] > 0
    earned = sum(holder["earnedUsd6"] for holder in summary["holders"])
    assert 0 <= flow["holders"] - earned < len(summary["holders"])
    assert all(h["earnedUsd6"] == h["claimedUsd6"] for h in summary["holders"])
    assert all(h["claimableUsd6"] == 0 for h in summary["holders"])
    # Five GPUs at $25,000. Two come late, so only the second hour's test passes.
    steps = [step["text"] for step in summary["financingSteps"]]
    assert [step.split()[2] for step in steps if "acceptance test" in step] == ["fail", "pass"]
    assert sum("is refused" in step and "excludes" in step for step in steps) == 1
    # Shares pay 90 % of the $125,000, and a loan the rest. An investor who subscribed another 5 %
    # of the shares loses admission and is refunded.
    assert summary["offering"]["releasedUsd6"] == 112_500 * 10**6
    assert summary["offering"]["refundedUsd6"] == 5_625 * 10**6
    assert summary["loan"]["lentUsd6"] == 12_500 * 10**6
    # An hour of 60 level payments at 9 %: $259 a month.
    assert flow["tranches"] == summary["loan"]["paidUsd6"] == pytest.approx(360_000, rel=0.2)
    assert 0 <= flow["tranches"] - summary["loan"]["claimedUsd6"] <= 2
    assert len(summary["equations"]) > 50
    assert all(equation["holds"] for equation in summary["equations"])
    assert (demo.folder / "chart.png").read_bytes().startswith(b"\x89PNG\r\n")
    # Every unit that customers paid was earned by somebody.
    assert (
        sum(summary["paidUsd6"].values())
        == sum(summary["earnedUsd6"].values())
        == flow["received"] + (sold["feeUsd6"] + sold["royaltyUsd6"])
    )
    assert "Conservation" in (demo.folder / "report.txt").read_text()
    # Without a terminal, progress is printed as lines. The final report fits one screen.
    progress, _, screen = demo.text().partition("Rackstream Cluster 1")
    assert "replaying, hour by hour" in progress
    assert len(progress.splitlines()) < 60
    lines = screen.splitlines()
    assert len(lines) <= 40
    assert max(map(len, lines[:-4])) <= 80
    assert f"All {len(summary['equations'])} equations hold." in lines
    assert "Containers left out for having a single sample: 1." in lines
    assert "Requests left out for having over 32,768 tokens: 1." in lines
    assert all(str(demo.folder / name) in screen for name in ("chart.png", "report.txt"))
