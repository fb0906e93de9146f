"""Two monitors of eight GPUs. They know a site's URL and clock, but not what runs there."""

from collections.abc import Callable
from dataclasses import dataclass, field

import httpx

HOUR = 3_600
GPUS = [f"gpu-{index}" for index in range(8)]


@dataclass(kw_only=True)
class Site:
    """`lag` is the most seconds by which a post has been answered after its time."""

    url: Callable[[], str]
    now: Callable[[], int]
    sleep_until: Callable[[int], None]
    restart: Callable[[], None]
    headers: dict[str, str] = field(default_factory=dict)
    lag: int = 0

    def post(self, at, body):
        self.sleep_until(at)
        answer = httpx.post(self.url(), json=body, headers=self.headers, timeout=120)
        assert answer.is_success, answer.text
        self.lag = max(self.lag, self.now() - at)
        return answer.json()


def post_summary(site, epoch, /, **fields):
    """Post the README's body, right after the hour."""
    return site.post((epoch + 1) * HOUR, {"uptime": 0.99, "utilisation": 0.8, **fields})


def post_minutes(site, epoch, minutes):
    """Post each GPU after each of these minutes. GPU n is n tenths busy and draws 200 + 50 n watts,
    but the last GPU is down. Return the warnings."""
    readings = [
        {"gpu": gpu, "utilisation": index / 10, "watts": 200 + 50 * index}
        for index, gpu in enumerate(GPUS[:-1])
    ]
    readings.append({"gpu": GPUS[-1], "up": False})
    answers = [site.post(epoch * HOUR + 60 * (minute + 1), readings) for minute in minutes]
    return [warning for answer in answers for warning in answer["warnings"]]
