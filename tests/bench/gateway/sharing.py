"""The CPU time of two processes that serve one account, beside that of one alone."""

import random
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import islice
from statistics import median

import psutil

from tests.bench.gateway.load import Job, Step
from tests.bench.gateway.official import ENDPOINT
from tests.bench.gateway.scene import CUSTOMERS, Scene, prompts
from tests.bench.gateway.speed import SHORT
from tests.support.gateway.selling import GatewayProcess, until

_TURNS, _ROUNDS = 5, 2

_REQUESTS_A_ROUND = 30
"""Of each customer."""


@dataclass(frozen=True)
class Sharing:
    """Milliseconds of a core, divided by all requests that the gateway has answered."""

    alone_ms: float
    busier_ms: float
    other_ms: float

    @property
    def share(self) -> float:
        return self.busier_ms / self.alone_ms


def measure_sharing(scene: Scene) -> Sharing:
    """Short requests, each to a random process: the turn with the median share. One and two
    processes take turns, because a machine's speed changes within minutes."""
    turns = sorted((_turn(scene) for _ in range(_TURNS)), key=lambda turn: turn.share)
    print("shares of the busier process:", *(f"{turn.share:.2f}" for turn in turns))
    return turns[_TURNS // 2]


def _turn(scene: Scene) -> Sharing:
    first = scene.shop.gateway
    (alone,) = _cpu_ms(scene, [first])
    scene.restart_gateway(peer_url=first.url)
    peer = scene.shop.peer()
    try:
        until(lambda: peer.figure("partitions") == first.figure("partitions"), "balanced")
        return Sharing(alone, *sorted(_cpu_ms(scene, [first, peer]), reverse=True))
    finally:
        peer.stop()
        del first.environment["RACKSTREAM_GATEWAY_PEER_URL"]
        scene.restart_gateway()


def _cpu_ms(scene: Scene, processes: Sequence[GatewayProcess]) -> list[float]:
    source, dice = prompts(), random.Random(1)
    bodies = [SHORT.body(source, number) for number in range(CUSTOMERS)]
    rounds = []
    for _ in range(1 + _ROUNDS):
        scripts = [
            [
                Step(0, dice.randrange(len(processes)), number, payment)
                for payment in islice(scene.vouchers(customer), _REQUESTS_A_ROUND)
            ]
            for number, customer in enumerate(scene.customers)
        ]
        before = [_cpu_seconds(process) for process in processes]
        answers, _ = Job(
            ENDPOINT, [process.port for process in processes], bodies, scripts, None
        ).run()
        assert all(answer.is_good for answer in answers)
        took = [_cpu_seconds(one) - start for one, start in zip(processes, before, strict=True)]
        rounds.append([seconds * 1_000 / len(answers) for seconds in took])
    # The first round opens the channels.
    return [median(of_process) for of_process in zip(*rounds[1:], strict=True)]


def _cpu_seconds(process: GatewayProcess) -> float:
    times = psutil.Process(process.pid).cpu_times()
    return times.user + times.system
