"""The template and the file of GPUs that their owner already runs."""

import json
import tomllib

import pytest

from rackstream.domain.errors import InvalidInput
from rackstream.domain.types import YEAR_SECONDS
from rackstream.own.clusters import cluster_file, template
from rackstream.own.clusters.deal import file as deal_file
from tests.support.cli.hosting import edit, run

USD = 10**6


def write_template(folder, age="2 years"):
    path = folder / "cluster.toml"
    path.write_text(run(f"cluster template --owned --value 150000 --age '{age}'").stdout)
    return path


def read(path):
    return cluster_file.read(path, needs_gpus=False)


@pytest.mark.parametrize(
    ("age", "years_left"), [("0 days", 5), ("2 years", 3), ("48 months", 1), ("54 months", 1)]
)
def test_template__used_gpus__writes_the_life_that_is_left(tmp_path, age, years_left):
    cluster = read(write_template(tmp_path, age))

    assert cluster.typed_spec.depreciation_life_seconds == years_left * YEAR_SECONDS
    assert cluster.typed_spec.price_paid_usd6 == 150_000 * USD
    assert [*cluster.warnings(), *cluster.funding_warnings()] == []


@pytest.mark.parametrize("option", ["--value 150000", "--age '2 years'"])
def test_template__without_value_or_age__guesses_neither(option):
    result = run(f"cluster template --owned {option}")

    assert result.exit_code == 2
    assert "--owned needs" in result.output


def test_warnings__used_gpus_with_the_life_of_new_ones__warns(tmp_path):
    path = write_template(tmp_path, "30 months")
    edit(path, 'life = "30 months"', 'life = "5 years"')

    (warning,) = read(path).warnings()

    assert warning.startswith("life is 5 years, although the GPUs are 30 months old")


def test_warnings__loan_limit_with_a_point_for_thousands__warns(tmp_path):
    path = write_template(tmp_path)
    edit(path, '"$90,000"', '"$90.000"')

    (warning,) = read(path).warnings()

    assert warning.startswith("maxPrincipal is $90.00, for hardware that cost $150,000.00")


def test_outlook__token_issue__prices_a_share_at_book_value(tmp_path):
    path = write_template(tmp_path)

    outlook = read(path).outlook()

    assert outlook.assumed.price_usd6 == (150_000 - 90_000) * USD // 1_500
    assert outlook == deal_file.read(path).outlook()


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ('age = "2 years"', "", "age"),
        ("[owned]", '[owned]\nonOrder = "50%"', "onOrder"),
        ('"1 day"', "7", 'such as "30 days"'),
        ("[owned]", "[offering]\n[owned]", "takes the place of"),
        ('"$150,000"', '"$50"', "value of all GPUs today"),
    ],
)
def test_read__invalid_section__names_the_problem(tmp_path, old, new, problem):
    path = write_template(tmp_path)
    edit(path, old, new)

    with pytest.raises(InvalidInput, match=problem):
        read(path)


def test_self_contained__without_its_documents__reads_the_same_as_json_and_toml(tmp_path):
    path = write_template(tmp_path)
    edit(path, "# prospectus", "prospectus")
    edit(path, "documents = []", 'documents = ["prospectus.pdf"]')
    path.with_name("prospectus.pdf").write_text("Eight GPUs")
    cluster = read(path)
    content = template.self_contained(tomllib.loads(path.read_text()), cluster)
    path.with_name("prospectus.pdf").unlink()

    path.with_suffix(".json").write_text(json.dumps(content))
    section = tomllib.loads("\n".join(template.table_lines(content, "cluster")))["cluster"]

    assert read(path.with_suffix(".json")) == cluster
    assert cluster_file.read_document(section, path, (), needs_gpus=False) == cluster


@pytest.mark.parametrize("terms", ["--owned --value 150000 --age '2 years'", "--offering"])
def test_template__no_loans__leaves_out_only_the_loan(terms):
    usual = tomllib.loads(run(f"cluster template {terms}").stdout)
    without = tomllib.loads(run(f"cluster template {terms} --no-loans").stdout)

    assert usual.keys() - without.keys() == {"loans"}


def test_template__offering_without_loans__raises_the_whole_price():
    offering = tomllib.loads(run("cluster template --offering --no-loans").stdout)["offering"]

    assert offering["softCap"] * 100 == 280_000
