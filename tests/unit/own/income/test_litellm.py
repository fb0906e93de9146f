"""LiteLLM's files become one line for each finished day and model."""

from collections import Counter
from random import Random

import pytest

from rackstream.domain.errors import InvalidInput
from rackstream.own.income.statement_file import read_statement
from rackstream.own.income.statements.choices import Condition
from rackstream.own.income.statements.sales import read_sales

TODAY = 20_456  # 2026-01-03
LOG = "request_id,spend,prompt_tokens,completion_tokens,startTime,model,status\n"
EXPORT = "Date,Team,Team ID,Spend ($),Successful Requests,Prompt Tokens,Completion Tokens\n"
ENTITIES_HEADER = "date,entity_id,api_key,user_id,model,spend,prompt_tokens\n"
BY_MODEL_HEADER = "Date,Team ID,Model,Spend ($),Successful,Total Tokens\n"


@pytest.fixture
def read(tmp_path):
    def read(text, encoding="utf-8", **options):
        (tmp_path / "file").write_text(text, encoding)
        return read_sales([tmp_path / "file"], TODAY, **options)

    return read


@pytest.mark.parametrize(
    ("marks", "encoding"), [(",.", "utf-8"), (";,", "utf-8-sig"), ("\t.", "utf-16")]
)
def test_read_sales__untidy_log__gives_the_true_sums(read, marks, encoding):
    """A token costs 7e-8 dollars, or 7/100 of a unit. `marks` are the separator and decimal mark.
    Failures, duplicates, other models and today, 3 January, are left out."""
    random = Random(1)
    tokens = Counter()
    rows = []
    for number in range(2_000):
        day = f"2026-01-0{random.randint(1, 3)}"
        count = random.randrange(5_000)
        model = random.choice(["llama", "qwen", "gpt"])
        status = random.choice(["success", "", "failure"])
        row = f"r{number},{count * 7e-8},{count},1,{day} 23:59:59,{model},{status}\n"
        rows += [row] * random.randint(1, 2)
        if status != "failure" and model != "gpt" and day < "2026-01-03":
            tokens[f"{model}@{day}"] += count
    random.shuffle(rows)
    text = (LOG + "".join(rows)).translate(str.maketrans(",.", marks))

    lines, summary = read(text, encoding, models=["Llama", "qwen"])

    found = {line.reference: (line.note.input_tokens, line.usd6) for line in lines}
    assert found == {key: (count, count * 7 // 100) for key, count in tokens.items()}
    assert summary.warnings == summary.doubts == []


def test_read_sales__usage_export__adds_up_the_chosen_teams(read):
    """The duplicate row and the total are ignored. The counts are requests, input and output."""
    rows = '2026-01-01,a,1,"1,200.5000",9,50,5\n' * 2 + "2026-01-01,b,2,0.2500,1,7,2\n"
    rows += "2026-01-01,own,3,8.0000,1,1,1\nTotal,,,9,9,9,9\n"

    (line,), _ = read(EXPORT + rows, models=["llama"], conditions=[Condition.parse("Team!=own")])

    assert line.usd6 == 1_200_500_000 + 250_000
    assert line.note.model == "llama"
    assert list(line.note.counts.values()) == [9 + 1, 50 + 7, 5 + 2]


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (EXPORT + "2026-01-01,a,1,5,1,1,1\n2026-01-01,a,1,6,2,2,2\n", "newest export"),
        (
            BY_MODEL_HEADER + "2026-01-01,1,a,5,3,90\n2026-01-01,1,b,5,3,90\n",
            "repeat a team's total",
        ),
        (EXPORT + "2026-01-01,a,1,-5,1,1,1\n", "spend in row 2"),
        (EXPORT + "2026-01-01,a,1,5,1,many,1\n", "'many' is not a whole number"),
        (LOG + "a,1,1,1,2026-01-01 10:00:00,a\tb,\n", r"row 2: .* the character '\\t'"),
        (
            ENTITIES_HEADER + "2026-01-01,User-Agent: x,,,,5,1\n2026-01-01,b,,,,5,1\n",
            "choose one tag",
        ),
        (
            ENTITIES_HEADER + "2026-01-01,a,,,,5,1\n2026-01-01,a,,,llama,5,1\n",
            "another type of export",
        ),
        (EXPORT.replace("$", "EUR") + "2026-01-01,a,1,5,1,1,1\n", "EUR"),
    ],
)
def test_read_sales__doubtful_file__names_the_cause(read, text, cause):
    with pytest.raises(InvalidInput, match=cause):
        read(text)


def test_read_sales__joined_exports_with_empty_models__count_each_key_once(read):
    rows = "2026-01-01,a,k1,,,5,1\n2026-01-01,a,k2,,,5,1\n"
    (line,), _ = read(ENTITIES_HEADER + rows + ENTITIES_HEADER + rows, models=["llama"])
    assert line.usd6 == (5 + 5) * 10**6
    assert line.note.model == "llama"


def test_read_sales__several_providers__shows_the_sum_of_each_server(read):
    _, summary = read(
        "startTime,spend,api_base,custom_llm_provider\n"
        "2026-01-01 00:00:00,1,http://gpu,hosted_vllm\n2026-01-01 23:59:00,9,http://far,other\n"
    )
    (doubt,) = summary.doubts
    assert "--where api_base=" in doubt
    assert "$9.00  'http://far'" in summary.notes[-1]


@pytest.mark.parametrize(
    ("hours", "spend", "cause"),
    [
        (range(8, 24), 1, "The log begins at 2026-01-01 08:30 UTC, but"),
        (range(16), 1, "The log ends at 2026-01-01 15:30 UTC, but"),
        (range(24), 0, "a model without a price"),
    ],
)
def test_read_sales__income_may_be_missing__warns(read, hours, spend, cause):
    rows = (f"r{hour},{spend},1,1,2026-01-01 {hour:02}:30:00,llama,\n" for hour in hours)
    _, summary = read(LOG + "".join(rows))
    (warning,) = summary.warnings
    assert cause in warning


@pytest.mark.parametrize(
    "text", [LOG, EXPORT, ENTITIES_HEADER, '[{"spend": 1, "prompt_tokens": 1}]']
)
def test_read_statement__a_file_of_litellm__advises_sales(tmp_path, text):
    (tmp_path / "file").write_text(text)
    with pytest.raises(InvalidInput, match="add --sales"):
        read_statement(tmp_path / "file", TODAY)


@pytest.mark.parametrize("ids", [("", ""), ("r1", ""), ("", "r1")])
def test_read_sales__logs_share_a_day_and_a_row_has_no_id__is_refused(tmp_path, ids):
    paths = [tmp_path / "first.csv", tmp_path / "second.csv"]
    for path, request_id in zip(paths, ids, strict=True):
        rows = [f"{name},5,1,1,2026-01-01 12:00:00,llama,success\n" for name in ("r0", request_id)]
        path.write_text(LOG + "".join(rows))
        (line,), _ = read_sales([path], TODAY)
        assert line.usd6 == (5 + 5) * 10**6

    with pytest.raises(InvalidInput, match="duplicates cannot be detected"):
        read_sales(paths, TODAY)
