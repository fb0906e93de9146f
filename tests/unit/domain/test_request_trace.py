from datetime import datetime, timedelta
from pathlib import Path

import pandas as pd
import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import OutOfRange, TableRefused
from rackstream.domain.payments.tokenizer import PromptSource, count_tokens
from rackstream.oracle.recordings.files import load_llm_trace
from rackstream.oracle.recordings.request_trace import MAX_TOKENS, LlmRequest, read_llm_trace
from rackstream.oracle.recordings.synthetic import self_made_llm_trace
from tests.support.required import recorded
from tests.support.search import searched

ROOT = Path(__file__).parents[3]

HEADER = "TIMESTAMP,ContextTokens,GeneratedTokens\n"
FIRST_ROW = "2023-11-16 18:17:03.9799600,4808,10\n"
SECOND_ROW = "2023-11-16 18:17:04.0319600,3180,8\n"


def test_read_llm_trace__local_times_with_a_column_of_zones__are_refused_unless_told():
    lines = [
        "time,Time Zone,input_tokens,output_tokens\n",
        "2027-01-05 10:00,UTC,5,5\n",
        "2027-01-05 11:00+01:00,CET,5,5\n",
        "2027-01-05 11:00,CET,5,5\n",
    ]
    with pytest.raises(TableRefused, match=r"row 4: Time Zone 'CET' is not UTC.*time=#1 \(UTC\)"):
        read_llm_trace(lines, "")
    assert read_llm_trace(lines, "", Layout.parse("time=#1 (UTC)")).span_us == 3_600_000_000


@pytest.mark.parametrize("count", ["num_model_requests", "api_requests"])
def test_read_llm_trace__row_of_many_requests__is_refused_unless_told(count):
    lines = [f"start_time,{count},input_tokens,output_tokens\n", "0,1,5,5\n", "60,400,9,9\n"]
    with pytest.raises(TableRefused, match=f"row 3: {count} '400' counts several.*count=-"):
        read_llm_trace(lines, "")
    assert len(read_llm_trace(lines, "", Layout.parse("count=-")).requests) == 2


def test_read_llm_trace__valid_file__returns_its_requests():
    rows = ["2023-11-16 18:17:03.9799600,4808,10\n", "2023-11-16 18:17:04.0319600,3180,8\n"]

    trace = read_llm_trace([HEADER, *rows], "a.csv")

    assert trace.name == "a.csv"
    assert trace.requests == (
        LlmRequest(at_us=0, context_tokens=4808, generated_tokens=10),
        LlmRequest(at_us=52_000, context_tokens=3180, generated_tokens=8),
    )
    assert trace.span_us == 52_000
    assert trace.context_tokens == 4808 + 3180
    assert trace.generated_tokens == 10 + 8


def test_read_llm_trace__rows_and_columns_in_any_order__is_the_same():
    lines = [
        "\ufeffother,GeneratedTokens, ContextTokens,TIMESTAMP\n",
        "x,8,3180,2023-11-16T18:17:04.03196Z\n",
        "x,10,4808,2023-11-16 18:17:03.979960\n",
        "\n",
    ]
    expected = read_llm_trace([HEADER, FIRST_ROW, SECOND_ROW], "").requests
    assert read_llm_trace(lines, "").requests == expected


def test_read_llm_trace__equal_times__keep_the_files_order():
    lines = [HEADER, "2024-01-01 00:00:00,5,1\n", "2024-01-01 00:00:00,4,1\n"]
    assert [request.context_tokens for request in read_llm_trace(lines, "").requests] == [5, 4]


@pytest.mark.property
@searched(200)
@given(
    st.datetimes(datetime(2000, 1, 1), datetime(2100, 1, 1)),  # noqa: DTZ001
    st.timedeltas(timedelta(0), timedelta(days=31)),
)
def test_read_llm_trace__any_two_times__differ_as_in_the_calendar(first, gap):
    lines = [HEADER, f"{first},1,1\n", f"{first + gap},1,1\n"]
    assert read_llm_trace(lines, "").span_us == gap // timedelta(microseconds=1)


@pytest.mark.parametrize(
    ("row", "rule"),
    [
        ("2023-11-16,4808,10", "is not YYYY-MM-DD"),
        ("yesterday,4808,10", "is not YYYY-MM-DD"),
        ("2023-02-29 00:00:00,1,1", "does not exist"),
        ("2100-02-29 00:00:00,1,1", "does not exist"),
        ("2023-13-01 00:00:00,1,1", "does not exist"),
        ("2023-00-01 00:00:00,1,1", "does not exist"),
        ("2023-01-00 00:00:00,1,1", "does not exist"),
        ("2023-01-01 25:00:00,1,1", "does not exist"),
        ("2023-01-01 00:00:60,1,1", "does not exist"),
        ("2023-11-16 18:17:04,-1,10", "ContextTokens '-1' is not an integer"),
        ("2023-11-16 18:17:04,1.5,10", "ContextTokens '1.5' is not an integer"),
        (f"2023-11-16 18:17:04,1,{MAX_TOKENS + 1}", "GeneratedTokens 1000001 is outside"),
        ("2023-11-16 18:17:04,1", "2 cells, but the header has 3"),
        ("2023-11-16 18:17:04,1,1,1", "4 cells, but the header has 3: put quotes around any cell"),
        ('2023-11-16 18:17:04,"1"x,1', "not valid CSV"),
    ],
)
def test_read_llm_trace__malformed__is_refused_with_row_and_rule(row, rule):
    with pytest.raises(TableRefused) as refused:
        read_llm_trace([HEADER, FIRST_ROW, f"{row}\n", SECOND_ROW], "")
    assert refused.value.row == 3
    assert rule in refused.value.rule


@pytest.mark.parametrize("tokens", [",8", "0,0", "300,0"])
def test_read_llm_trace__rows_without_tokens__are_counted(tokens):
    trace = read_llm_trace([HEADER, FIRST_ROW, f"2023-11-16 18:17:04,{tokens}\n", SECOND_ROW], "")
    assert len(trace.requests) == 2
    assert trace.rows_without_tokens == 1


@pytest.mark.parametrize(
    ("text", "layout"),
    [
        ("id,created_at,tokens_prompt,tokens_completion\n"
         "b,2027-03-15 10:00:09.5,200,30\na,2027-03-15 10:00:00.25,100,20", ""),
        ('{"created": 1800000000, "usage": {"prompt_tokens": 100, "completion_tokens": 20}}\n'
         '{"created": 1800000009.25,'
         ' "usage": {"prompt_tokens": 200, "completion_tokens": 30}}', ""),
        ("t;in;out\n0;100;20\n9.250;200;30", "time=t (ms),input=in,output=out,decimal=comma"),
    ],
)  # fmt: skip
def test_read_llm_trace__other_logs__are_read(text, layout):
    trace = read_llm_trace(text.splitlines(True), "", Layout.parse(layout))
    assert trace.requests == (
        LlmRequest(at_us=0, context_tokens=100, generated_tokens=20),
        LlmRequest(at_us=9_250_000, context_tokens=200, generated_tokens=30),
    )
    assert not trace.doubts


def test_read_llm_trace__times_from_0_without_a_unit__says_how_they_were_read():
    (doubt,) = read_llm_trace([HEADER, "0,1,1\n", "60000,1,1\n"], "").doubts
    assert "as seconds: 60,000 in all. If the times are milliseconds, add 'time=#1 (ms)'" in doubt


@pytest.mark.parametrize("tokens", ["4808.0", "4.808E+03", '"4,808"', "4 808"])
def test_read_llm_trace__whole_numbers__are_read_as_spreadsheets_show_them(tokens):
    trace = read_llm_trace([HEADER, f"2023-11-16 18:17:04,{tokens},8\n"], "")
    assert trace.context_tokens == 4_808


@pytest.mark.parametrize(
    ("lines", "row", "rule"),
    [
        ([], 1, "empty"),
        ([HEADER], 2, "no row of data"),
        (["TIMESTAMP,ContextTokens\n"], 1, "output is missing"),
        (["TIMESTAMP,TIMESTAMP,ContextTokens,GeneratedTokens\n"], 1, "time occurs 2 times"),
        ([HEADER, "2023-01-01 00:00:00,1,1\n", "2023-02-01 00:00:01,1,1\n"], None, "trace spans"),
    ],
)
def test_read_llm_trace__not_a_trace__is_refused(lines, row, rule):
    with pytest.raises(TableRefused, match=rule) as refused:
        read_llm_trace(lines, "")
    assert refused.value.row == row


def test_read_llm_trace__recorded_file__equals_pandas():
    file = recorded("llm_requests_code.csv.gz")
    frame = pd.read_csv(file, parse_dates=["TIMESTAMP"])
    trace = load_llm_trace(file)
    assert len(trace.requests) == len(frame)
    assert trace.context_tokens == frame.ContextTokens.sum()
    assert trace.generated_tokens == frame.GeneratedTokens.sum()
    ordered = frame.sort_values("TIMESTAMP", kind="stable")
    assert [request.context_tokens for request in trace.requests] == ordered.ContextTokens.tolist()
    instants = ordered.TIMESTAMP.astype("int64") // 1_000
    assert [request.at_us for request in trace.requests] == (instants - instants.iloc[0]).tolist()


def test_self_made_llm_trace__default__is_labelled_and_deterministic():
    trace = self_made_llm_trace()
    assert trace == self_made_llm_trace()
    assert trace.name == "self-made"


def test_self_made_llm_trace__default__resembles_five_minutes_of_recorded_requests():
    trace = self_made_llm_trace()

    assert len(trace.requests) == 600
    assert trace.requests[0].at_us == 0
    assert 250_000_000 < trace.span_us < 300_000_000
    assert all(
        before.at_us <= after.at_us
        for before, after in zip(trace.requests, trace.requests[1:], strict=False)
    )
    # As in the recorded ones: long prompts, short answers.
    assert 1_000 < trace.context_tokens // 600 < 3_000
    assert 20 < trace.generated_tokens // 600 < 80
    assert min(request.generated_tokens for request in trace.requests) >= 6


@pytest.mark.parametrize(("requests", "seconds"), [(0, 1), (1, 0), (1_000_001, 1), (1, 86_401)])
def test_self_made_llm_trace__out_of_range__is_refused(requests, seconds):
    with pytest.raises(OutOfRange):
        self_made_llm_trace(requests, seconds)


def test_prompts__of_a_trace__have_its_tokens():
    source = PromptSource.of(
        (ROOT / "api" / "rackstream" / "domain" / "README.md").read_text(encoding="utf-8")
    )
    for number, request in enumerate(self_made_llm_trace(50).requests):
        prompt = source.prompt(number, request.context_tokens)
        assert count_tokens(prompt) == request.context_tokens
