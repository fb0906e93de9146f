"""What was measured, as tables, as aims and as `gateway.json`."""

import json
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from math import inf
from pathlib import Path
from statistics import median

from rich.console import Console

from tests.bench.gateway.litellm_proxy import VERSION
from tests.bench.gateway.paying_out import PayingOut
from tests.bench.gateway.replay import Replay
from tests.bench.gateway.scene import CUSTOMERS
from tests.bench.gateway.sharing import Sharing
from tests.bench.gateway.speed import (
    DIRECT,
    FREE,
    LITELLM,
    OFFICIAL,
    PAID,
    SHORT,
    STREAM,
    WHOLE,
    Latency,
    Round,
)
from tests.bench.tables import FOLDER, WIDTH, Aim, Table, aims

LEDGER = Path(__file__).parents[2] / "gas" / "ledger.json"
"""Written by `make gas`; the tests hold that it is true."""

SHAPES = (WHOLE.name, STREAM.name)

LEAST_PER_SECOND = 1_000
LEAST_SHARE = 0.6
MOST_MEDIAN_MS, MOST_P99_MS = 3.0, 15.0
LEAST_TIMES_OFFICIAL = 20.0
LEAST_TIMES_LITELLM = 12.0
MOST_SHARE_OF_TWO = 0.6
MOST_VOUCHER_GAS, MOST_X402_GAS = 17_000, 39_000


@dataclass(frozen=True)
class Results:
    """Parts that did not run are empty or None."""

    sync_ms: float
    """That the disk takes to keep a few bytes, in the middle: the least of every commit."""

    rounds: tuple[Round, ...]
    latencies: tuple[Latency, ...]
    replay: Replay | None
    paying_out: PayingOut | None
    sharing: Sharing | None

    @property
    def long_shapes(self) -> list[str]:
        """Those of SHAPES that were measured."""
        return [shape for shape in SHAPES if self.rounds_of(shape, PAID)]

    def per_second(self, shape: str, server: str) -> float:
        return median(run.per_second for run in self.rounds_of(shape, server))

    def rounds_of(self, shape: str, server: str) -> list[Round]:
        return [run for run in self.rounds if (run.shape, run.server) == (shape, server)]

    def cpu_ms(self, shape: str, server: str, process: str) -> float:
        return median(run.cpu_ms[process] for run in self.rounds_of(shape, server))

    def share(self, shape: str) -> float:
        """Of what goes through for nothing, what goes through paid."""
        return self.per_second(shape, PAID) / self.per_second(shape, FREE)

    def times_official(self) -> float:
        """How many requests are paid for here while one is there; a short round may have none."""
        official = self.per_second(WHOLE.name, OFFICIAL)
        return self.per_second(WHOLE.name, PAID) / official if official else inf

    def added(self) -> Iterator[tuple[Latency, Latency]]:
        """Paid and free, of each kind of request and number of connections."""
        for paid in self.latencies:
            if paid.server == PAID:
                yield paid, self._beside(paid, FREE)

    def _beside(self, latency: Latency, server: str) -> Latency:
        """Another server's, of the same requests."""
        kind = (latency.shape, latency.connections, server)
        return next(
            latency
            for latency in self.latencies
            if (latency.shape, latency.connections, latency.server) == kind
        )

    def beside_litellm(self) -> Iterator[tuple[str, float, float]]:
        """For what is compared: the free gateway's figure divided by LiteLLM's, and the paid one's.
        Latency is what a server adds to the model's own.
        """
        if all(run.server != LITELLM for run in (*self.latencies, *self.rounds)):
            return
        for shape in self.long_shapes:
            free, paid, litellm = (
                self.per_second(shape, server) for server in (FREE, PAID, LITELLM)
            )
            if litellm:
                yield f"{shape}: requests a second", free / litellm, paid / litellm
        for direct in self.latencies:
            if direct.server != DIRECT:
                continue
            free, paid, litellm = (
                self._beside(direct, server).median - direct.median
                for server in (FREE, PAID, LITELLM)
            )
            name = f"{direct.shape}, {direct.connections} connections: added latency"
            yield name, free / litellm, paid / litellm

    def gas(self) -> dict[str, int]:
        """Of one payment, rounded up."""
        ledger = json.loads(LEDGER.read_text(encoding="ascii"))
        return {
            "voucher_of_100": -(-int(ledger["collect_100"]) // 100),
            "x402_of_50": -(-int(ledger["settle_50"]) // 50),
        }

    def aims(self) -> Iterator[Aim]:
        for shape in (SHORT.name, WHOLE.name):
            if not self.rounds_of(shape, PAID):
                continue
            rate = self.per_second(shape, PAID)
            yield Aim(
                f"{shape}: at least {LEAST_PER_SECOND:,} paid requests a second",
                rate >= LEAST_PER_SECOND,
                f"{rate:,.0f}",
            )
        for shape in self.long_shapes:
            share = self.share(shape)
            yield Aim(
                f"{shape}: paid at least {LEAST_SHARE} of what goes through for nothing",
                share >= LEAST_SHARE,
                f"{share:.2f}",
            )
        for paid, free in self.added():
            middle, last = paid.median - free.median, paid.p99 - free.p99
            yield Aim(
                f"{paid.shape}, {paid.connections} connections: paying adds at most"
                f" {MOST_MEDIAN_MS:.0f} ms, {MOST_P99_MS:.0f} ms at the 99th percentile",
                middle <= MOST_MEDIAN_MS and last <= MOST_P99_MS,
                f"{middle:.1f} ms, {last:.1f} ms",
            )
        if self.rounds_of(SHORT.name, LITELLM):
            times = self.per_second(SHORT.name, PAID) / self.per_second(SHORT.name, LITELLM)
            yield Aim(
                f"short: at least {LEAST_TIMES_LITELLM:.0f} times LiteLLM's requests",
                times >= LEAST_TIMES_LITELLM,
                f"{times:.1f}",
            )
        if self.sharing is not None:
            yield Aim(
                f"the busier of two processes: at most {MOST_SHARE_OF_TWO} of the CPU time of one",
                self.sharing.share <= MOST_SHARE_OF_TWO,
                f"{self.sharing.share:.2f}: {self.sharing.busier_ms:.2f} and"
                f" {self.sharing.other_ms:.2f} ms, alone {self.sharing.alone_ms:.2f} ms",
            )
        if self.long_shapes:
            times = self.times_official()
            yield Aim(
                f"at least {LEAST_TIMES_OFFICIAL:.0f} times the paid requests of x402's own server",
                times >= LEAST_TIMES_OFFICIAL,
                f"{times:.1f}",
            )
        gas = self.gas()
        for words, name, most in (
            ("a voucher of 100 collected", "voucher_of_100", MOST_VOUCHER_GAS),
            ("an x402 payment of 50 settled", "x402_of_50", MOST_X402_GAS),
        ):
            yield Aim(f"{words}: at most {most:,} gas", gas[name] <= most, f"{gas[name]:,}")
        if (out := self.paying_out) is not None:
            yield Aim(
                f"at the Waterfall within the interval of {out.interval:.0f} s and a block of"
                f" {out.block:.0f} s",
                max(out.seconds) <= out.interval + out.block,
                f"{median(out.seconds):.1f} s in the middle, {max(out.seconds):.1f} s at worst",
            )
        if self.replay is not None:
            yield Aim(
                "metered, billed and collected are one amount, and nothing is lost",
                self.replay.is_exact,
                f"{self.replay.billed_usd6:,} 10⁻⁶ dollars, {self.replay.lost} lost",
            )

    def as_json(self) -> dict[str, object]:
        return {
            "connections": CUSTOMERS,
            "disk_sync_ms": self.sync_ms,
            "rounds": [asdict(run) for run in self.rounds],
            "latencies": [asdict(latency) for latency in self.latencies],
            "paid_share": {shape: self.share(shape) for shape in self.long_shapes},
            "times_official": self.times_official() if self.long_shapes else None,
            "beside_litellm": {
                name: {"free": free, "paid": paid} for name, free, paid in self.beside_litellm()
            },
            "gas": self.gas(),
            "paying_out": self.paying_out and asdict(self.paying_out),
            "sharing": self.sharing and asdict(self.sharing),
            "replay": self.replay and asdict(self.replay),
            "aims": [asdict(aim) for aim in self.aims()],
        }


def _throughput(results: Results) -> Table:
    lines = []
    for shape in (SHORT.name, *SHAPES):
        for server in (PAID, FREE, LITELLM, OFFICIAL, DIRECT):
            rounds = results.rounds_of(shape, server)
            if not rounds:
                continue
            rates = [run.per_second for run in rounds]
            own = [
                name
                for name in rounds[0].cpu_ms
                if name in ("gateway", "litellm", "server", "facilitator")
            ]
            rest = [name for name in rounds[0].cpu_ms if name not in own]
            lines.append(
                [
                    f"{shape} {server}",
                    f"{median(rates):.0f}",
                    f"{min(rates):.0f}–{max(rates):.0f}",
                    str(sum(run.failed for run in rounds)),
                    f"{sum(results.cpu_ms(shape, server, name) for name in own):.2f}",
                    f"{sum(results.cpu_ms(shape, server, name) for name in rest):.2f}",
                ]
            )
    return Table(
        f"Requests a second at {CUSTOMERS} connections, and milliseconds of a core for each",
        ["requests", "median", "least–most", "failed", "server", "all others"],
        lines,
    )


def _latency(latencies: Sequence[Latency], sync_ms: float) -> Table:
    return Table(
        f"Milliseconds at low load; this disk takes {sync_ms:.1f} to keep a few bytes",
        ["requests", "connections", "answers", "median", "99th percentile", "first byte"],
        [
            [
                f"{latency.shape} {latency.server}",
                str(latency.connections),
                str(latency.answers),
                *(f"{value:.1f}" for value in (latency.median, latency.p99, latency.first)),
            ]
            for latency in latencies
        ],
    )


def _beside_litellm(results: Results) -> Table:
    return Table(
        f"This gateway's figures divided by those of LiteLLM {VERSION}, which charges nothing",
        ["of the same requests", "for nothing", "by voucher"],
        [[name, f"{free:.2f}", f"{paid:.2f}"] for name, free, paid in results.beside_litellm()],
    )


def _books(replay: Replay) -> Table:
    return Table(
        f"{replay.trace}, {replay.pace:g} times its pace, {replay.seconds:.0f} s",
        [
            "requests", "lost", "tokens in", "out", "metered", "billed", "collected",
            "at the Waterfall", "median ms",
        ],
        [
            [
                *(
                    f"{number:,}"
                    for number in (
                        replay.requests, replay.lost, replay.tokens_in, replay.tokens_out,
                        replay.metered_usd6, replay.billed_usd6, replay.collected_usd6,
                        replay.income_usd6,
                    )
                ),
                f"{replay.median_ms:.0f}",
            ]
        ],
    )  # fmt: skip


def publish(results: Results) -> None:
    """Print the tables; write `out/bench/gateway.json`."""
    console = Console(width=WIDTH)
    console.print()
    for table in (
        _throughput(results),
        _latency(results.latencies, results.sync_ms),
        _beside_litellm(results),
        *([] if results.replay is None else [_books(results.replay)]),
        aims(results.aims()),
    ):
        if table.lines:
            console.print(table.rich())
    write(results)


def write(results: Results) -> None:
    FOLDER.mkdir(parents=True, exist_ok=True)
    text = json.dumps(results.as_json(), indent=2) + "\n"
    (FOLDER / "gateway.json").write_text(text, encoding="ascii")
