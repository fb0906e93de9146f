from array import array
from typing import NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import TableRefused
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.oracle.recordings.gpu_trace import Trace, TraceSeries, read_trace
from tests.support.search import searched

HEADER = "value,timestamp_anon,container_ip\n"


class Row(NamedTuple):
    percent: object
    second: object
    gpu: str


def trace_of(*rows: tuple[object, object, object], header: str = HEADER) -> Trace:
    return read_trace([header, *(f"{v},{t},{c}\n" for v, t, c in rows)], "test")


def regular_rows(identity: str, interval: int, count: int, start: int = 0) -> list[Row]:
    return [Row(50, start + interval * index, identity) for index in range(count)]


def refusal(*lines: str) -> TableRefused:
    with pytest.raises(TableRefused) as refused:
        read_trace(lines, "test")
    return refused.value


def test_read_trace__valid_file__returns_a_series_per_container():
    trace = trace_of(
        Row(percent=0.5, second=60.25, gpu="b"),
        Row(percent=99.999, second=120.25, gpu="b"),
        Row(percent=0, second=0, gpu="a"),
        Row(percent=100, second=60, gpu="a"),
    )
    assert [series.identity for series in trace.series] == ["a", "b"]
    assert list(trace.series[1].at_ms) == [60_250, 120_250]
    assert list(trace.series[1].busy_bps) == [50, 10_000]
    assert trace.series[0].gpu_id == gpu_id_of("a")
    assert trace.start_ms == 0
    assert trace.end_ms == 120_250
    assert trace.samples == 4
    assert trace.rows == 4
    assert trace.repeated_rows == 0
    assert trace.left_out == ()
    assert trace.interval_ms == 60_000


def read_two_minute_export(header: str, *rows: str, layout: str = "") -> Trace:
    lines = [row.format(f"00:0{minute}:00") + "\n" for minute in (0, 1) for row in rows]
    return read_trace([header + "\n", *lines], "test", Layout.parse(layout))


AT = "2027-03-01 {}"
SERIALS = "timestamp,index,serial,utilization.gpu"


@pytest.mark.parametrize(
    ("header", "rows", "layout", "busy", "note"),
    [
        (SERIALS, [AT + ",0,[N/A],90", AT + ",1,[N/A],10"], "", {"0": 90, "1": 10}, ""),
        (SERIALS + ",host", [AT + ",0,0000,90,a", AT + ",1,0324,10,a"], "",
         {"a/0": 90, "0324": 10}, ""),
        (SERIALS, [AT + ",0,7,90", AT + ",1,[GPU requires reset],[GPU requires reset]"], "",
         {"7": 90}, "without a value: 2"),
        (SERIALS, [AT + ",0,7,90", AT + ",1,8,[Insufficient Permissions]"], "",
         {"7": 90}, "without a value: 2"),
        (SERIALS, [AT + ".100,0,7,90", AT + ".103,1,7,10"], "", {"7": 90}, "3 ms apart"),
        (SERIALS, [AT + ".100,0,7,90", AT + ".103,1,7,10"], "gpu=index,host=serial",
         {"7/0": 90, "7/1": 10}, ""),
        ("time,gpu,util", [AT + ",#0,40", AT + ",#0,40"], "", {"#0": 40}, "repeat another: 2"),
        ("date,time,gpu,util", ["2027-03-01,{},0,40", "Page 1,,,"], "", {"0": 40}, "a remark: 2"),
        ("Date,Time,GPU 0", ["01.03.2027 00:00,{},40"], "", {"GPU 0": 40}, ""),
        ("time,gpu.0.gpu,gpu.0.gpu__MIN,gpu.0.gpu__MAX", [AT + ",60,10,99"], "",
         {"gpu.0.gpu": 60}, "derived from others: 2"),
        ("time,gpu0_temp,gpu0_util", [AT + ",71,40"], "", {"gpu0_util": 40}, "no GPU: 1"),
        ("time,GPU 0 max,GPU 0 mean,GPU 1 max", [AT + ",99,60,70"], "",
         {"GPU 0 mean": 60, "GPU 1 max": 70}, "derived from others: 1"),
        ("time,max-1,p10,Average", [AT + ",20,40,30"], "gpu=*",
         {"max-1": 20, "p10": 40}, "derived from others: 1"),
    ],
)  # fmt: skip
def test_read_trace__as_tools_export_it__has_each_gpu_once(header, rows, layout, busy, note):
    """Each row is written twice, a minute apart, so notes count it twice. `busy` is the percentage
    by GPU name. A GPU without a usable serial number is named by its index."""
    trace = read_two_minute_export(header, *rows, layout=layout)
    assert {series.identity: series.busy_bps[0] // 100 for series in trace.series} == busy
    notes = list(trace.notes)
    assert len(notes) == (1 if note else 0)
    assert all(note in text for text in notes)


@pytest.mark.parametrize(
    ("header", "row", "words"),
    [
        ("time,serial,util", AT + ",[N/A],1", "serial '.N/A.' names no GPU: add gpu=NAME"),
        ("on,time,gpu,util", "2027-03-01,{},0,1", "add date=NAME"),
    ],
)
def test_read_trace__no_name_or_no_date__names_the_remedy(header, row, words):
    with pytest.raises(TableRefused, match=words):
        read_two_minute_export(header, row)


@st.composite
def shuffled_files(draw: st.DrawFn) -> tuple[list[str], dict[str, dict[int, int]], int]:
    """Lines in any order with repetitions; what they say; how many are repetitions."""
    expected_samples: dict[str, dict[int, int]] = {
        identity: draw(
            st.dictionaries(
                st.integers(0, 200).map(lambda tick: tick * 57_000),
                st.integers(0, 10_000),
                min_size=2,
                max_size=20,
            )
        )
        for identity in draw(st.sets(st.text("abcxyz0", min_size=1, max_size=5), min_size=1))
    }
    rows = [
        f"{identity},{bps // 100}.{bps % 100:02},{at // 1_000}\n"
        for identity, samples in expected_samples.items()
        for at, bps in samples.items()
    ]
    repeated = draw(st.lists(st.sampled_from(rows), max_size=5))
    lines = draw(st.permutations(rows + repeated))
    return ["container_ip,value,timestamp_anon\n", *lines], expected_samples, len(repeated)


@pytest.mark.property
@searched(40)
@given(shuffled_files())
def test_read_trace__any_order_and_duplicates__is_the_same(file):
    lines, expected_samples, repeated = file
    trace = read_trace(lines, "test")
    assert trace.repeated_rows == repeated
    assert trace.rows == len(lines) - 1
    found = {
        series.identity: dict(zip(series.at_ms, series.busy_bps, strict=True))
        for series in trace.series
    }
    assert found.keys() == expected_samples.keys()
    for identity, samples in expected_samples.items():
        # Where the common gap is longer than can be registered, samples were added between.
        assert samples.items() <= found[identity].items()
        assert set(found[identity].values()) == set(samples.values())


def test_read_trace__additional_columns_in_any_order__are_found_by_name():
    lines = ["note,container_ip,value,timestamp_anon\n", "x,a,1,0\n", "y,a,2,60\n"]
    assert list(read_trace(lines, "test").series[0].busy_bps) == [100, 200]


@pytest.mark.parametrize(
    ("text", "layout", "busy"),
    [
        ("timestamp, index, uuid, utilization.gpu [%], utilization.memory [%]\n"
         "2027/03/15 10:00:00.120, 0, GPU-a, 1 %, 9 %\n"
         "2027/03/15 10:00:30.120, 0, GPU-a, [N/A], 9 %\n"
         "2027/03/15 10:01:00.120, 0, GPU-a, 2 %, 9 %", "", {"GPU-a": [100, 200]}),
        ("Time,Hostname,gpu,DCGM_FI_DEV_GPU_UTIL\n0,a,0,1\n0,b,0,3\n60,a,0,2\n60,b,0,4",
         "", {"a/0": [100, 200], "b/0": [300, 400]}),
        ('sep=,\n"Time","GPU 0","GPU 1"\n2027-03-15 10:00:00,1%,3%\n2027-03-15 10:01:00,2%,4%',
         "", {"GPU 0": [100, 200], "GPU 1": [300, 400]}),
        ("t,n1,remark\n0,0.01,x\n60,0.02,x", "time=t,gpu=N* (ratio)", {"n1": [100, 200]}),
        ("Time,GPU 0\n,%\n0,1\n60,2", "", {"GPU 0": [100, 200]}),
        ("t,card,load\n0,a,1\n60,a,2", "time=t,gpu=card,value=load", {"a": [100, 200]}),
        (HEADER + "1,3/12/2027 23:58,a\n2,3/12/2027 23:59,a\n3,3/13/2027 0:00,a",
         "", {"a": [100, 200, 300]}),
    ],
    ids=["nvidia-smi", "two hosts", "Grafana", "wide", "units", "named", "later row"],
)  # fmt: skip
def test_read_trace__other_tools__are_read(text, layout, busy):
    trace = read_trace(text.splitlines(True), "test", Layout.parse(layout))
    assert {gpu.identity: list(gpu.busy_bps) for gpu in trace.series} == busy
    assert trace.interval_ms == 60_000


def test_read_trace__too_many_samples_once_repeated__is_refused_before_they_are(monkeypatch):
    """200 daily samples would be repeated every five minutes."""
    monkeypatch.setattr("rackstream.oracle.recordings.gpu_trace.MAX_SAMPLES", 50_000)
    with pytest.raises(TableRefused, match=r"57,313 samples, but the limit is 50,000:"):
        trace_of(*regular_rows("a", interval=86_400, count=200))


def test_read_trace__byte_order_mark_quotes_and_empty_lines__are_accepted():
    lines = ["\ufeffvalue,timestamp_anon,container_ip\r\n", '"1","0","a"\r\n', "\r\n", "2,60, a \n"]
    assert [series.identity for series in read_trace(lines, "test").series] == ["a"]


@pytest.mark.parametrize(
    ("lines", "row", "rule"),
    [
        ([], 1, "the file is empty"),
        ([HEADER], 2, "no row of data"),
        (
            ["value,container_ip\n"],
            1,
            "column time is missing; the header is 'value,container_ip'",
        ),
        (["value,value,timestamp_anon,container_ip\n"], 1, "column value occurs 2 times"),
        ([HEADER, "1,0,a\n", "1,60\n"], 3, "2 cells, but the header has 3"),
        (
            [HEADER, "1,0,a\n", "1,60,a,b\n"],
            3,
            "4 cells, but the header has 3: put quotes around any cell",
        ),
        ([HEADER, "1,0,a\n", "x,60,a\n"], 3, "value 'x' is not a number"),
        ([HEADER, ",0,a\n"], 2, "no row has a value"),
        ([HEADER, "1_0,0,a\n"], 2, "value '1_0' is not a number"),
        ([HEADER, "0x1,0,a\n"], 2, "value '0x1' is not a number"),
        ([HEADER, "1,,a\n"], 2, "timestamp_anon '' is not YYYY-MM-DD HH:MM:SS or a Unix time"),
        ([HEADER, "1,NaN,a\n"], 2, "timestamp_anon 'NaN' is not YYYY-MM-DD"),
        ([HEADER, "100.01,0,a\n"], 2, "value '100.01' is outside 0 to 100"),
        ([HEADER, "-0.01,0,a\n"], 2, "value '-0.01' is outside 0 to 100"),
        ([HEADER, "1,-1,a\n"], 2, "timestamp_anon '-1' is outside the years 1970 to 3000"),
        ([HEADER, "1,1e999999,a\n"], 2, "timestamp_anon '1e999999' is outside"),
        ([HEADER, "1,0,a\n", "1,1662858720000,a\n"], 3, "'1662858720000' is outside"),
        ([HEADER, "1,1.66286E+12,a\n"], 2, "'1.66286E\\+12' was rounded by a spreadsheet"),
        (["value (W),timestamp_anon,container_ip\n"], 1, "is in 'W', expected % or percent"),
        (["Time,left,right\n", "0,1,2\n"], 1, "add value=NAME .* add 'gpu=\\*'"),
        (["Time,GPU 0,GPU 0\n"], None, "2 columns are called 'GPU 0'"),
        ([HEADER, "1,3/4/2027 0:00,a\n", "1,3/5/2027 0:00,a\n"], 2, "add dates=day-first or"),
        ([HEADER, "1,0,\n"], 2, "GPU's name has 0 characters"),
        ([HEADER, "1,0,   \n"], 2, "GPU's name has 0 characters"),
        ([HEADER, f"1,0,{'x' * 257}\n"], 2, "GPU's name has 257 characters, .* 256"),
        ([HEADER, "1,0,a\n", "2,60,a\n", "1,0,b\n", "3,60,a\n"], 5, "contradicts row 3"),
        ([HEADER, '1,0,"a\n'], 2, "not valid CSV"),
        ([HEADER, "1,0,a\0\n"], 2, "GPU's name .* unprintable characters"),
    ],
)
def test_read_trace__malformed__is_refused_with_row_and_rule(lines, row, rule):
    with pytest.raises(TableRefused, match=rule) as refused:
        read_trace(lines, "test")

    assert refused.value.row == row


def test_read_trace__cells_without_a_reading__are_silence_and_counted():
    gaps = ["", " ", "NaN", "n/a", "-", "null", "+Inf", "#DIV/0!", "#N/A"]
    rows = [
        Row(percent=value, second=10 * index, gpu="a")
        for index, value in enumerate(["1", *gaps, "2"])
    ]
    trace = trace_of(*rows)
    assert list(trace.series[0].at_ms) == [0, 100_000]
    assert trace.rows == 11
    assert trace.rows_without_value == 9


def test_read_trace__units_and_rounding_noise__are_the_plain_value():
    values = ["17.25 %", "17,25%", "1.725E+01", "17.250000000000004", "100.00000000000001"]
    trace = trace_of(
        *(
            Row(percent=f'"{value}"', second=60 * index, gpu="a")
            for index, value in enumerate(values)
        )
    )
    assert list(trace.series[0].busy_bps) == [1_725, 1_725, 1_725, 1_725, 10_000]


def test_read_trace__ratios__need_their_unit_in_the_header():
    rows = [
        Row(percent=0.5, second=0, gpu="a"),
        Row(percent=1, second=60, gpu="a"),
        Row(percent="17%", second=120, gpu="a"),
    ]
    trace = trace_of(*rows, header="value (ratio),timestamp_anon,container_ip\n")
    assert list(trace.series[0].busy_bps) == [5_000, 10_000, 1_700]
    (note,) = trace_of(*rows[:2]).notes
    assert note.startswith("No GPU was more than 1 % busy.")


def test_read_trace__milliseconds_from_0__need_their_unit_in_the_header():
    rows = regular_rows("a", interval=60_000, count=3)
    header = "value,timestamp_anon (ms),container_ip\n"
    assert list(trace_of(*rows, header=header).series[0].at_ms) == [0, 60_000, 120_000]
    (note,) = trace_of(*rows).notes
    assert note.startswith("The trace has a sample every 1,000 minutes.")


def test_read_trace__total_and_repeated_header__are_no_samples():
    trace = trace_of(
        Row(percent=1, second=0, gpu="a"),
        ("value", "timestamp_anon", "container_ip"),
        Row(percent=2, second=60, gpu="a"),
        Row(percent=3, second="", gpu="Total"),
    )
    assert list(trace.series[0].busy_bps) == [100, 200]


def test_read_trace__conflict__names_container_time_and_both_values():
    refused = refusal(HEADER, "1,0,a\n", "2.5,60,a\n", "3,60,a\n")
    assert str(refused) == (
        "row 4: contradicts row 3: GPU a is both 2.5 % and 3 % busy at the same time (60000 ms);"
        " delete one of the rows, or save times with their seconds"
    )


def test_read_trace__container_with_one_sample__is_excluded_by_name():
    trace = trace_of(
        *regular_rows("a", interval=60, count=5),
        Row(percent=1, second=0, gpu="once"),
        Row(percent=1, second=0, gpu="once"),
    )
    assert [series.identity for series in trace.series] == ["a"]
    assert trace.left_out == ("once",)
    assert trace.repeated_rows == 1


def test_read_trace__only_single_samples__is_refused():
    with pytest.raises(TableRefused, match=r"no GPU has more than one sample \(GPUs found: 2\)"):
        trace_of(Row(percent=1, second=0, gpu="a"), Row(percent=1, second=60, gpu="b"))


def test_interval__gaps_of_several_lengths__is_the_most_common():
    rows = [Row(percent=1, second=at, gpu="a") for at in (0, 57, 114, 171, 342, 399, 1_000, 1_057)]
    assert trace_of(*rows).interval_ms == 57_000


def test_interval__container_with_regular_gaps__has_its_own():
    """GPU c has too few samples for an interval of its own, so it gets the most common one."""
    trace = trace_of(
        *regular_rows("a", interval=60, count=100),
        *regular_rows("b", interval=30, count=30),
        *regular_rows("c", interval=200, count=4),
    )
    assert {series.identity: series.interval_ms for series in trace.series} == {
        "a": 60_000,
        "b": 30_000,
        "c": 60_000,
    }


def test_interval__two_gaps_equally_common__is_the_shorter():
    assert (
        trace_of(*(Row(percent=1, second=at, gpu="a") for at in (0, 90, 180, 210, 240))).interval_ms
        == 30_000
    )


def test_interval__jitter_of_milliseconds__is_the_median():
    moments = [index * 57 + (index * 7 % 11 - 5) / 100 for index in range(200)]
    interval = (
        trace_of(*(Row(percent=1, second=moment + 1, gpu="a") for moment in moments))
        .series[0]
        .interval_ms
    )
    assert abs(interval - 57_000) <= 100


def test_interval__below_a_second__is_a_second():
    trace = trace_of(*(Row(percent=1, second=index / 10, gpu="a") for index in range(50)))
    assert trace.series[0].interval_ms == 1_000
    assert trace.samples == 50


@pytest.mark.parametrize("interval", [301, 600, 1_000, 86_400])
def test_interval__longer_than_can_be_registered__repeats_samples(interval):
    series = trace_of(*regular_rows("a", interval, count=20)).series[0]
    assert 1_000 <= series.interval_ms <= 300_000
    assert series.from_ms == 0
    assert series.until_ms == interval * 19_000
    # Nothing of the time is lost, and no piece is a gap.
    covered = sum(series.cover_ms(index) for index in range(len(series.at_ms) - 1))
    assert covered == interval * 19_000


def test_interval__repeated_samples_with_a_gap__keep_the_gap():
    """Of 19 intervals of ten minutes, one has no sample."""
    rows = [row for row in regular_rows("a", interval=600, count=20) if row.second != 6_000]
    series = trace_of(*rows).series[0]
    covered = sum(series.cover_ms(index) for index in range(len(series.at_ms) - 1))
    assert covered == 18 * 600_000


def test_interval__repeated_samples_with_a_late_one__cover_the_time_until_it():
    rows = [
        row._replace(second=row.second + 200) if row.second >= 6_000 else row
        for row in regular_rows("a", interval=600, count=20)
    ]
    series = trace_of(*rows).series[0]
    covered = sum(series.cover_ms(index) for index in range(len(series.at_ms) - 1))
    assert covered == series.until_ms == 19 * 600_000 + 200_000


def test_interval__more_than_a_day__is_refused():
    with pytest.raises(TableRefused, match="samples is 86401000 ms, but the limit is 86400000"):
        trace_of(*regular_rows("a", interval=86_401, count=3))


def test_part__of_several_agents__is_every_nth_container():
    trace = trace_of(*(row for name in "edcba" for row in regular_rows(name, interval=60, count=2)))
    parts = [trace.part(number, parts=3) for number in range(3)]
    assert [[series.identity for series in part] for part in parts] == [
        ["a", "d"],
        ["b", "e"],
        ["c"],
    ]


def test_cover_ms__by_gap__is_the_gap_up_to_one_and_a_half_intervals():
    """The interval is 100 ms, and the gaps are 150 and 151 ms."""
    series = TraceSeries(
        "a", at_ms=array("q", [0, 150, 301]), busy_bps=array("H", [1, 1, 1]), interval_ms=100
    )
    assert [series.cover_ms(index) for index in range(3)] == [150, 100, 100]
