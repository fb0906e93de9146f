"""The rate limit of unpaid requests per client IP; paid requests do not count."""

import json

import httpx
import pytest
from fastapi import FastAPI, Request, Response

from rackstream.kit.service.web import problems, rate_limit
from rackstream.kit.service.web.rate_limit import BURST_SECONDS, Allowance, RateLimit, mark_unpaid

PER_SECOND = 2
BURST_SIZE = PER_SECOND * BURST_SECONDS


class Clock:
    def __init__(self) -> None:
        self.seconds = 100.0

    def __call__(self) -> float:
        return self.seconds


class LimitedApp:
    """An application with requests from several client IPs."""

    def __init__(self) -> None:
        self.clock = Clock()
        self.refused = 0
        self.app = FastAPI()
        problems.install(self.app, for_openai_clients=True)
        self.app.add_middleware(
            RateLimit,
            allowance=Allowance(PER_SECOND, self.clock),
            paid_header="Payment-Response",
            on_refused=self._count,
        )

        @self.app.get("/paid/{status}")
        async def paid(status: int) -> Response:
            return Response(status_code=status, headers={"payment-response": "thanks"})

        @self.app.get("/answer/{status}")
        @self.app.get("/livez")
        async def answer(status: int = 404) -> Response:
            return Response(status_code=status)

        @self.app.get("/marked-unpaid")
        async def marked_unpaid(request: Request) -> str:
            mark_unpaid(request)
            return "done"

    def _count(self) -> None:
        self.refused += 1

    async def get(self, path: str, times: int = 1, *, address: str = "192.0.2.1") -> httpx.Response:
        transport = httpx.ASGITransport(self.app, client=(address, 1_000))
        async with httpx.AsyncClient(transport=transport, base_url="http://shop") as client:
            answers = [await client.get(path) for _ in range(times)]
        return answers[-1]

    async def use_up_allowance(self, address: str = "192.0.2.1") -> None:
        assert (await self.get("/answer/402", times=BURST_SIZE, address=address)).status_code == 402


@pytest.fixture
def limited_app() -> LimitedApp:
    return LimitedApp()


@pytest.mark.parametrize("path", ["/answer/402", "/answer/404", "/answer/499", "/marked-unpaid"])
async def test_rate_limit__too_many_unpaid_requests__are_rejected(limited_app, path):
    assert (await limited_app.get(path, times=BURST_SIZE)).status_code != 429
    assert limited_app.refused == 0
    answer = await limited_app.get("/answer/200")
    assert answer.status_code == 429
    assert answer.headers["retry-after"] == "1"
    assert answer.headers["content-type"] == "application/problem+json"
    problem = json.loads(answer.text)
    assert problem["code"] == problem["error"]["code"] == "rate-limited"
    assert problem["detail"].endswith("try again in 1 s")
    assert limited_app.refused == 1


@pytest.mark.parametrize("path", ["/answer/200", "/answer/429", "/answer/503"])
async def test_rate_limit__paid_requests_and_server_errors__do_not_count(limited_app, path):
    await limited_app.get(path, times=3 * BURST_SIZE)
    assert limited_app.refused == 0
    assert (await limited_app.get("/answer/404")).status_code == 404


async def test_rate_limit__used_up__refills_with_time(limited_app):
    """The allowance refills by one request every half second."""
    await limited_app.use_up_allowance()
    limited_app.clock.seconds += 0.49
    assert (await limited_app.get("/answer/404")).status_code == 429
    limited_app.clock.seconds += 0.02
    assert (await limited_app.get("/answer/404")).status_code == 404
    assert (await limited_app.get("/answer/404")).status_code == 429
    limited_app.clock.seconds += 10 * BURST_SECONDS
    await limited_app.use_up_allowance()
    assert (await limited_app.get("/answer/404")).status_code == 429


async def test_rate_limit__price_request_before_each_payment__is_never_rejected(limited_app):
    for _ in range(2 * BURST_SIZE):
        assert (await limited_app.get("/answer/402")).status_code == 402
        assert (await limited_app.get("/paid/200")).status_code == 200
    # A rejected payment does not count as paid, and nobody gets more than the whole allowance.
    assert (await limited_app.get("/paid/402", times=BURST_SIZE)).status_code == 402
    assert (await limited_app.get("/answer/404")).status_code == 429


async def test_rate_limit__concurrent_requests__use_at_most_the_allowance(limited_app):
    allowance = Allowance(PER_SECOND, limited_app.clock)
    for _ in range(100 * BURST_SIZE):
        allowance.use("192.0.2.1")
    assert allowance.wait_seconds("192.0.2.1") == 1 / PER_SECOND


async def test_rate_limit__rejected_with_429__does_not_count(limited_app):
    await limited_app.use_up_allowance()
    assert (await limited_app.get("/answer/404", times=50)).status_code == 429
    limited_app.clock.seconds += 0.51
    assert (await limited_app.get("/answer/404")).status_code == 404


@pytest.mark.parametrize(
    ("address", "status"),
    [
        pytest.param("192.0.2.2", 404, id="other IPv4 address"),
        pytest.param("::ffff:192.0.2.1", 429, id="same address on a dual-stack socket"),
        pytest.param("::ffff:192.0.2.3", 404, id="other address on a dual-stack socket"),
        pytest.param("2001:db8:1:2:ffff::9", 429, id="same IPv6 /64"),
        pytest.param("2001:db8:1:3::1", 404, id="other IPv6 /64"),
    ],
)
async def test_rate_limit__used_up__rejects_only_the_same_client(limited_app, address, status):
    await limited_app.use_up_allowance("192.0.2.1")
    await limited_app.use_up_allowance("2001:db8:1:2::1")

    response = await limited_app.get("/answer/404", address=address)

    assert response.status_code == status


async def test_rate_limit__probes__are_always_answered(limited_app):
    """This app's /livez answers 404, which would count as unpaid on any other path."""
    assert (await limited_app.get("/livez", times=2 * BURST_SIZE)).status_code == 404
    assert (await limited_app.get("/answer/404")).status_code == 404


def test_allowance__many_clients__keeps_only_those_below_full(monkeypatch):
    """An allowance refills in half a second, so the eleventh client clears out the earlier ones."""
    monkeypatch.setattr(rate_limit, "_MAX_CLIENTS", 10)
    clock = Clock()
    allowance = Allowance(PER_SECOND, clock)
    for number in range(11):
        allowance.use(f"198.51.100.{number}")
        clock.seconds += 1
    assert len(allowance._full_at) <= 2
    # The newest client can still be limited, and a forgotten one has its full allowance.
    for _ in range(BURST_SIZE):
        allowance.use("198.51.100.10")
    assert allowance.wait_seconds("198.51.100.10") > 0
    assert allowance.wait_seconds("198.51.100.0") == 0
