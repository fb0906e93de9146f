"""Posted readings: what is refused, and what the agent samples of the rest."""

import json
import random
from contextlib import suppress
from types import SimpleNamespace

import httpx
import pytest

from rackstream.base.settings import AgentSettings, load
from rackstream.domain.errors import (
    ConfigurationError,
    Conflict,
    Incoherent,
    InvalidInput,
    SourceUnavailable,
)
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.rules import RULES
from rackstream.domain.types import EnergySource
from rackstream.oracle.agent.health import serving
from rackstream.oracle.agent.push_route import MAX_BYTES, push_route
from rackstream.oracle.agent.sources.posts import PostedGpu
from rackstream.oracle.agent.sources.push import PushSource
from tests.support.servers.ports import standing_ports

TOKEN = "a-token-of-some-length"
VALID_READING = {"gpu": "a", "utilisation": 0.75, "watts": 500}


def with_second_reading(**changes):
    return json.dumps([VALID_READING, VALID_READING | {"gpu": "b"} | changes])


HOUR = 3_600
START = 500_000 * HOUR


class Agent:
    """A source on a manual clock, whose seconds count from a full hour."""

    def __init__(self, folder, gpus="ab", idle_watts=100, *, estimates_power=False):
        self.folder = folder
        self.gpus = dict.fromkeys(gpus, PostedGpu(1, idle_watts, 700, estimates_power))
        self.samples = []
        self.labels = set()
        self.second = 0
        self.through_ms = START * 1_000
        self.restart()

    def restart(self):
        """As after a crash: the former source is not closed."""
        self.source = PushSource(
            self.gpus,
            60_000,
            stored_ms=lambda: self.through_ms,
            folder=self.folder,
            is_billable=False,
        )

    def now_ms(self):
        return round((START + self.second) * 1_000)

    async def wait(self, second):
        while True:
            with suppress(SourceUnavailable):
                if found := await self.source.collect(self.now_ms()):
                    assert all(
                        self.through_ms <= it.at_ms < found.through_ms for it in found.samples
                    )
                    assert found.through_ms <= self.now_ms(), "nothing is signed before its time"
                    self.samples += found.samples
                    self.labels |= {self.source.energy_source for _ in found.samples}
                    self.through_ms = found.through_ms
            if self.second == second:
                return
            self.second = min(self.second + 5, second)

    async def post(self, second, body):
        await self.wait(second)
        return self.source.accept(json.dumps(body).encode(), self.now_ms())

    async def hour(self, number, name="a"):
        """Return the seconds up, the seconds busy and the watt-hours, by all rules."""
        await self.wait(max(self.second, (number + 1) * HOUR + 100))
        own = [sample for sample in self.samples if sample.gpu == gpu_id_of(name)]
        assert len({sample.at_ms for sample in own}) == len(own)
        gpu = SimpleNamespace(from_ms=0, until_ms=2**60, sample_interval_ms=60_000)
        start_ms = (START + number * HOUR) * 1_000
        near = [sample for sample in own if sample.at_ms >= start_ms - 300_000]
        (it,) = {
            rules.measure_gpu(gpu, near, start_ms, start_ms + 1_000 * HOUR)
            for rules in RULES.values()
        }
        return it.available_ms // 1_000, it.busy_bps_ms // 10**7, round(it.energy_mj / 3_600_000)


async def test_post__bad_in_any_way__gets_a_4xx_that_names_the_cause(tmp_path):
    cases = [
        (with_second_reading(gpu="c"), {}, 404, "no GPU 'c'"),
        (with_second_reading(gpu="a"), {}, 422, "twice"),
        # The limit is 125% of the peak of 700 W.
        (with_second_reading(watts=876), {}, 422, "876, but must be between 0 and 875"),
        (with_second_reading(watts=0.5), {}, 422, "not kilowatts"),
        (with_second_reading(watts=float("nan")), {}, 422, "nan"),
        (with_second_reading(watts=None), {}, 400, "watts of b"),
        (with_second_reading(utilisation=75), {}, 422, "must be between 0 and 1"),
        (with_second_reading(up="false"), {}, 400, "true or false"),
        (with_second_reading(uptime=0.5), {}, 422, "above its uptime"),
        (with_second_reading(epoch=500_000), {}, 409, "post it then"),
        (with_second_reading(seconds=0), {}, 422, "seconds"),
        ('{"utilisation": 0.5, "watts": 500}', {}, 400, "the field gpu"),
        (with_second_reading(uptime=0, up=True), {}, 422, "contradict"),
        (with_second_reading(load=0.9), {}, 400, "'load'"),
        (with_second_reading(cluster=2), {}, 400, "the field cluster"),
        (with_second_reading(gpu=3), {}, 400, "the field gpu is 3"),
        (with_second_reading(gpu="*", uptime=99.5), {}, 422, 'uptime of "*" is 99.5'),
        ("[" * 100_000, {}, 400, "JSON such as"),
        ("[]", {}, 400, "an object such as"),
        (json.dumps([{}] * 10_003), {}, 413, "the limit is 10,002"),
        (" " * (MAX_BYTES + 1), {}, 413, "2,097,152"),
        (with_second_reading(), {"Authorization": "Bearer other"}, 401, "token"),
        (with_second_reading(), {"Authorization": ""}, 401, "token"),
        (with_second_reading(), {"Origin": "https://example.org"}, 403, "web pages"),
    ]
    agent = Agent(tmp_path)
    (port,) = standing_ports(1)
    url = f"http://127.0.0.1:{port}/v1/readings"
    async with (
        serving("127.0.0.1", port, [push_route(agent.source, agent, TOKEN)]),
        httpx.AsyncClient(headers={"Authorization": f"Bearer {TOKEN}"}, timeout=60) as http,
    ):
        for body, headers, status, words in cases:
            answer = await http.post(url, content=body, headers=headers)
            assert answer.status_code == status, words
            assert words in answer.json()["detail"]

        assert (await http.post(url, content=with_second_reading())).json()["gpus"] == 2


@pytest.mark.parametrize(
    "fault", [{"utilisation": 1.02}, {"watts": None}, {"uptime": 0.5}, {"load": 1}]
)
async def test_post__one_bad_value__keeps_the_other_gpus_and_names_that_one(fault, tmp_path):
    agent = Agent(tmp_path, "abc")
    with pytest.raises(InvalidInput, match=r"kept 2 readings, and refused 'b'\. Correct"):
        await agent.post(60, [VALID_READING | {"gpu": "b"} | fault, VALID_READING | {"gpu": "*"}])

    assert [(await agent.hour(0, name))[0] for name in "abc"] == [60, 0, 60]


@pytest.mark.parametrize(
    ("rating", "watt_hours", "alerts"),
    [
        pytest.param({"estimates_power": True}, 579, 0, id="stated busy power"),
        pytest.param({}, 99, 1, id="idle power"),
        pytest.param({"idle_watts": 0}, 0, 1, id="no power"),
    ],
)
async def test_post__without_watts__is_up_and_billed_only_as_stated(
    rating, watt_hours, alerts, tmp_path
):
    agent = Agent(tmp_path, **rating)
    answer = await agent.post(HOUR + 5, {"uptime": 0.99, "utilisation": 0.8})

    assert await agent.hour(0) == (3_564, 2_880, watt_hours)
    assert agent.labels == {EnergySource.MODELLED}
    assert len(answer.warnings) == alerts
    assert agent.source.alerts() == answer.warnings
    assert (await agent.post(2 * HOUR + 5, {"uptime": 1, "watts": 300})).warnings == []


async def test_post__kilowatts_without_a_rating__are_refused(tmp_path):
    agent = Agent(tmp_path, idle_watts=0)

    with pytest.raises(InvalidInput, match="not kilowatts"):
        await agent.post(60, {"gpu": "*", "utilisation": 0.9, "watts": 1.4})
    await agent.post(60, {"gpu": "*", "watts": 4})

    assert (await agent.hour(0))[0] == 60


@pytest.mark.parametrize("every", [5, 59.5, 60, 140])
@pytest.mark.parametrize("phase", [0, 59])
@pytest.mark.parametrize("gpus", ["a", "ab"], ids=["alone", "beside a silent GPU"])
async def test_post__at_any_pace__gives_the_whole_hour(every, phase, gpus, tmp_path):
    agent = Agent(tmp_path, gpus)
    jitter = random.Random(1)
    for count in range(int(2.1 * HOUR / every)):
        await agent.post(phase + count * every + jitter.random() / 2, VALID_READING)

    assert await agent.hour(1) == (HOUR, 2_700, 500)
    assert agent.labels == {EnergySource.METERED}


async def test_post__after_a_silence__does_not_speak_for_it(tmp_path):
    agent = Agent(tmp_path)
    await agent.post(60, VALID_READING)
    answer = await agent.post(2_460, VALID_READING | {"uptime": 1})

    assert "39 minutes" in answer.warnings[0]
    assert await agent.hour(0) == (120, 90, 17)


@pytest.mark.parametrize("dated", [{}, {"epoch": 500_000}])
async def test_post__summary_retried__counts_once_and_cannot_be_changed(dated, tmp_path):
    agent = Agent(tmp_path)
    summary = {"uptime": 0.5, "watts": 300} | dated
    assert await agent.post(HOUR + 2, summary) == await agent.post(HOUR + 9, summary)
    with pytest.raises(Conflict, match="Go on with epoch 500001"):
        await agent.post(HOUR + 10, summary | {"watts": 301})
    await agent.wait(HOUR + 11)
    agent.restart()
    await agent.post(HOUR + 20, summary)

    assert (await agent.hour(0), await agent.hour(1)) == ((1_800, 0, 300), (0, 0, 0))


async def test_post__summaries_at_23_past__are_refused_for_the_closed_part(tmp_path):
    agent = Agent(tmp_path)
    await agent.post(23 * 60, {"uptime": 1})
    with pytest.raises(Conflict, match="Only the later part"):
        await agent.post(HOUR + 23 * 60, {"uptime": 1})


async def test_post__summary_corrected_in_time__completes_its_hour(tmp_path):
    agent = Agent(tmp_path)
    summary = {"uptime": 1, "watts": 300}
    with pytest.raises(InvalidInput, match="post all again"):
        await agent.post(HOUR + 2, [summary, {"gpu": "b", "watts": 4_000}])
    await agent.post(HOUR + 40, [summary, {"gpu": "b", "watts": 400}])

    assert [await agent.hour(0, name) for name in "ab"] == [(HOUR, 0, 300), (HOUR, 0, 400)]


async def test_post__summary_while_readings_name_their_gpus__is_refused(tmp_path):
    agent = Agent(tmp_path)
    await agent.post(60, VALID_READING)
    await agent.wait(61)
    agent.restart()
    with pytest.raises(Incoherent, match="Add its `gpu`"):
        await agent.post(120, {"uptime": 1, "watts": 500})

    assert await agent.hour(0, "b") == (0, 0, 0)
    await agent.post(2 * HOUR, {"uptime": 1, "watts": 500})
    assert await agent.hour(1, "b") == (HOUR, 0, 500)


async def post_for_an_hour(agent, after_minute):
    for minute in range(1, 61):
        await agent.post(60 * minute, VALID_READING)
        await agent.wait(60 * minute + 1)
        after_minute(minute)


async def test_restart__beside_a_silent_gpu__loses_nothing(tmp_path):
    agent = Agent(tmp_path)
    await post_for_an_hour(agent, lambda minute: minute % 7 or agent.restart())

    assert await agent.hour(0) == (HOUR, 2_700, 500)


async def test_restart__right_after_the_answer_to_a_summary__keeps_its_hour(tmp_path):
    agent = Agent(tmp_path)
    await agent.post(HOUR + 5, {"uptime": 1, "utilisation": 0.75, "watts": 500})
    agent.restart()

    assert await agent.hour(0) == (HOUR, 2_700, 500)


@pytest.mark.parametrize("is_damaged", [False, True], ids=["older", "damaged"])
async def test_restart__file_was_not_saved__bills_no_energy_twice(is_damaged, tmp_path):
    agent = Agent(tmp_path, "a")
    file = tmp_path / "push" / "covered.json"
    versions = []

    def restart_with_an_earlier_file(minute):
        versions.append(file.read_bytes())
        if minute == 30:
            file.write_bytes(b"[" if is_damaged else versions[9])
            agent.restart()

    await post_for_an_hour(agent, restart_with_an_earlier_file)

    assert await agent.hour(0) == pytest.approx((HOUR, 2_700, 500), abs=1)


def test_settings__push_off_the_local_chain__needs_a_long_token(tmp_path):
    given = {
        "source": "push",
        "gpus": "a",
        "port": 8600,
        "cluster_id": 1,
        "data_dir": tmp_path,
        "oracle": "0x" + "11" * 20,
        "reporters": "http://127.0.0.1:8101",
    }
    (tmp_path / "token").write_text("short\n")

    assert load(AgentSettings, chain_id=31_337, **given).push_token() is None
    with pytest.raises(ConfigurationError, match="needs a token"):
        load(AgentSettings, chain_id=8_453, **given)
    with pytest.raises(ConfigurationError, match="has 5 characters"):
        load(
            AgentSettings, chain_id=8_453, push_token_file=tmp_path / "token", **given
        ).push_token()
