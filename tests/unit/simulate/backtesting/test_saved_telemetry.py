"""Telemetry as tools save it. Unless it says otherwise, each file has GPUs at 80 % and 20 %."""

import json

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import TableRefused
from rackstream.oracle.recordings.gpu_trace import read_trace
from rackstream.oracle.recordings.request_trace import read_llm_trace

TIMES = [1_794_650_000 + 60 * minute for minute in range(3)]
GPU_A, GPU_B = (f"GPU-0a0a0a0a-1111-2222-3333-00000000000{number}" for number in range(2))
RATIO = "DCGM_FI_DEV_GPU_UTIL_RATIO"


def three_minutes_of(header, *rows):
    return "".join([f"{header}\n", *(f"{at},{row}\n" for at in TIMES for row in rows)])


def series(value, times=TIMES, metric="DCGM_FI_DEV_GPU_UTIL", **labels):
    return {"metric": {"__name__": metric, **labels}, "values": [[at, str(value)] for at in times]}


def legend(metric, uuid, pod):
    return f'"DCGM_FI_DEV_{metric}{{UUID=""{uuid}"", pod=""{pod}""}}"'


SMI = three_minutes_of("timestamp, uuid, utilization.gpu [%]", f" {GPU_A}, 80 %", f" {GPU_B}, 20 %")
DMON_HEADER = (
    "#Date       Time        gpu    pwr     sm    mem\n#YYYYMMDD   HH:MM:SS    Idx  W  %  %\n"
)
DMON = "".join(
    f"{DMON_HEADER} 20261114 10:0{n}:00  0  300  80  -\n 20261114 10:0{n}:00  1  -  20  9\n"
    for n in range(3)
)
RESULT = [
    series(80, TIMES[:2], UUID=GPU_A, pod="old"),
    series(80, TIMES[1:], UUID=GPU_A, pod="new"),
    series(0.2, metric="DCGM_FI_PROF_GR_ENGINE_ACTIVE", Hostname="node", gpu="1"),
    series(55, metric="DCGM_FI_DEV_GPU_TEMP", UUID=GPU_B),
    series(50),
]
ANSWER = {"status": "success", "data": {"resultType": "matrix", "result": RESULT}}
WANDB = {"0.gpu": 80, "0.memory": 5, "0.invented": 60, "1.gpu": 20, "1.powerPercent": 41}
LOG = "".join(
    json.dumps({"_timestamp": at} | {f"system.gpu.{key}": value for key, value in WANDB.items()})
    + "\n"
    for at in TIMES
)
GRAFANA = [
    legend("GPU_UTIL", GPU_A, "memory-1"),
    legend("GPU_UTIL", GPU_A, "b"),
    legend("GPU_UTIL", GPU_B, "c"),
    legend("SM_CLOCK", GPU_B, "c"),
]

FILES = {
    "cut in a name": (SMI + f"{TIMES[-1] + 60}, GPU-0a", ""),
    "cut in a number": (SMI + f"{TIMES[-1] + 60}, {GPU_A}, 8", ""),
    "dmon": (DMON + " 20261114 10:0", ""),
    "prometheus": (json.dumps(ANSWER), ""),
    "prometheus, indented": (json.dumps(ANSWER, indent=2), ""),
    "promtool": (json.dumps(RESULT), ""),
    "wandb": (LOG, "gpu=system.gpu*"),
    "wandb, cut": (LOG + '{"_timest', ""),
    "grafana's series": (three_minutes_of(",".join(["Time", *GRAFANA]), "80,,20,1980"), ""),
    "grafana's legends": (three_minutes_of(f"Time,{GPU_A},{GPU_A},{GPU_B} job-7", ",80,20"), ""),
    "other metrics": (three_minutes_of("time,left,right,CPU %,left temp", "80,20,5,60"), "gpu=*"),
    "exporter 4.9": (three_minutes_of(f"timestamp,UUID,{RATIO}", "a,0.8", "b,0.2"), ""),
    "DCGM 4.6": (three_minutes_of(f"timestamp,UUID,{RATIO}", "a,80", "b,20"), f"value={RATIO}"),
    "one gpu a host": (three_minutes_of("time,host,utilization.gpu", "a,80", "b,20"), ""),
}


def read(text, layout=""):
    return read_trace(text.splitlines(keepends=True), "file", Layout.parse(layout))


@pytest.mark.parametrize(("text", "layout"), FILES.values(), ids=FILES)
def test_read_trace__as_a_tool_saves_it__has_the_two_gpus(text, layout):
    """Each file has three readings of one GPU at 20 % and one at 80 %."""
    trace = read(text, layout)

    assert sorted(list(gpu.busy_bps) for gpu in trace.series) == [[2_000] * 3, [8_000] * 3]


def test_read_trace__an_idle_gpu_of_dcgm_4_6__has_the_unit_of_the_others():
    answer = [series(1, metric=RATIO, UUID=GPU_A), series(90, metric=RATIO, UUID=GPU_B)]

    assert [gpu.busy_bps[0] for gpu in read(json.dumps(answer)).series] == [100, 9_000]


def test_read_trace__log_of_one_gpu__needs_no_id():
    (gpu,) = read(
        three_minutes_of("timestamp, name, utilization.gpu [%]", "NVIDIA L4, 50 %")
    ).series

    assert list(gpu.busy_bps) == [5_000] * 3


@pytest.mark.parametrize(
    ("text", "words"),
    [
        pytest.param(
            three_minutes_of("timestamp, name, utilization.gpu", "L4, 50", "L4, 50"),
            "column gpu is missing",
            id="two GPUs without ids",
        ),
        pytest.param(
            three_minutes_of(f"timestamp,UUID,{RATIO}", "a,80"),
            r"If the values are in percent, add 'value=#3 \(%\)'",
            id="percent under the name of a ratio",
        ),
        pytest.param("# gpu  pwr  sm\n    0  300  80\n", "dmon -o DT", id="dmon without times"),
        pytest.param(
            json.dumps(RESULT[3:]), "no series has a GPU's utilisation", id="no GPU's utilisation"
        ),
        pytest.param(
            json.dumps([{"metric": {"UUID": GPU_A}, "value": [1, "5"]}]),
            "query_range",
            id="instant query",
        ),
    ],
)
def test_read_trace__without_what_a_trace_needs__names_it(text, words):
    with pytest.raises(TableRefused, match=words):
        read(text)


@pytest.mark.parametrize(
    ("key", "tokens"), [("input_tokens", 10 + 500 + 9_000), ("prompt_tokens", 10)]
)
def test_read_llm_trace__cached_tokens__count_once(key, tokens):
    """Anthropic's `input_tokens` leaves cached tokens out. OpenAI's `prompt_tokens` includes
    them."""
    usage = {key: 10, "cache_creation_input_tokens": 500, "cache_read_input_tokens": 9_000}
    row = json.dumps({"timestamp": TIMES[0], "usage": usage | {"output_tokens": 1}})

    assert read_llm_trace([row], "file").context_tokens == tokens
