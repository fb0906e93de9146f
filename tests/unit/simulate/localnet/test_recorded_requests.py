"""Which recorded requests are sent again, and in which hour."""

import pytest

from rackstream.domain.errors import TableRefused
from rackstream.oracle.recordings.files import load_llm_trace
from rackstream.oracle.recordings.request_trace import LlmRequest, LlmTrace
from rackstream.simulate.localnet.customers.request_plan import MAX_TOKENS, plan_requests


def trace(*requests: LlmRequest) -> LlmTrace:
    return LlmTrace("a.csv", requests)


ONE_PER_SECOND_FOR_AN_HOUR = trace(
    *(
        LlmRequest(at_us=second * 10**6, context_tokens=second + 1, generated_tokens=1)
        for second in range(3_600)
    )
)


def test_plan_requests__an_hour_over_a_day__stretched_evenly_and_in_order():
    """The trace's requests have 1 to 3,600 context tokens. A plan of 1,200 takes every third."""
    plan = plan_requests(ONE_PER_SECOND_FOR_AN_HOUR, hours=24, an_hour=50)
    assert [len(hour) for hour in plan.hours] == [50] * 24
    taken = [request.context_tokens for request in plan.requests]
    assert taken == list(range(1, 3_601, 3))
    assert plan.name == ONE_PER_SECOND_FOR_AN_HOUR.name
    assert plan.recorded == 3_600
    assert plan.left_out == 0


def test_plan_requests__a_burst_and_silence__keep_their_places():
    burst = [LlmRequest(at_us=at, context_tokens=1, generated_tokens=1) for at in range(10)]
    plan = plan_requests(
        trace(*burst, LlmRequest(at_us=4 * 10**6, context_tokens=2, generated_tokens=1)),
        hours=4,
        an_hour=100,
    )
    assert [len(hour) for hour in plan.hours] == [10, 0, 0, 1]


def test_plan_requests__fewer_than_wanted__all_of_them_once():
    assert len(plan_requests(ONE_PER_SECOND_FOR_AN_HOUR, hours=1, an_hour=10_000).requests) == 3_600


def test_plan_requests__one_request__is_in_the_first_hour():
    request = LlmRequest(at_us=0, context_tokens=1, generated_tokens=1)
    plan = plan_requests(trace(request), hours=3, an_hour=1)
    assert [len(hour) for hour in plan.hours] == [1, 0, 0]


def test_plan_requests__longer_than_the_model_takes__left_out_and_counted():
    fits = LlmRequest(at_us=0, context_tokens=MAX_TOKENS - 1, generated_tokens=1)
    long = LlmRequest(at_us=1, context_tokens=MAX_TOKENS, generated_tokens=1)
    plan = plan_requests(trace(fits, long), hours=1, an_hour=10)
    assert plan.requests == (fits,)
    assert plan.recorded == 2
    assert plan.left_out == 1


def test_plan_requests__nothing_fits__refused():
    with pytest.raises(TableRefused, match=f"longer than {MAX_TOKENS} tokens"):
        plan_requests(
            trace(LlmRequest(at_us=0, context_tokens=MAX_TOKENS, generated_tokens=1)),
            hours=1,
            an_hour=10,
        )


def test_load_llm_trace__no_file__returns_the_self_made_trace():
    assert load_llm_trace(None).name == "self-made"


def test_load_llm_trace__csv_file__has_its_name_and_requests(tmp_path):
    file = tmp_path / "requests.csv"
    file.write_text("TIMESTAMP,ContextTokens,GeneratedTokens\n2023-11-16 18:17:03,7,2\n")
    assert load_llm_trace(file) == LlmTrace(
        "requests.csv", (LlmRequest(at_us=0, context_tokens=7, generated_tokens=2),)
    )
