"""Whatever a user gives to an outlook or a backtest is used, or named as unused.

Each key of a cluster file and each option gets another value here. That must change the result or
draw a remark, unless a list below says why it cannot. A new key or option fails until it is added.
"""

import inspect
import json
import tomllib
from copy import deepcopy
from functools import reduce

import pytest
from click.testing import CliRunner

import rackstream
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.invest.outlooks.commands import show_outlook, show_sensitivity
from rackstream.oracle.recordings.gpu_metrics import BUSY
from rackstream.own.clusters import cluster_file, offering_terms, terms
from rackstream.own.clusters.deal import forecast, owned_terms
from rackstream.simulate.backtesting.run import backtest
from tests.support.features.deal_files import EXAMPLES
from tests.support.measuring.fake_prometheus import FakePrometheus

ADDRESS = "0x" + "12" * 20
DIGEST = "0x" + "34" * 32
UNTIL = "2025-03-02"
MIDNIGHT = 1_740_873_600
"""The Unix time of UNTIL."""


def changed(document, changes):
    """Copy a cluster file with changes such as {"spec.pue": 1.2}. None removes a key."""
    document = deepcopy(document)
    for path, value in changes.items():
        *sections, key = (int(part) if part.isdecimal() else part for part in path.split("."))
        table = reduce(lambda outer, name: outer[name], sections, document)
        if value is None:
            del table[key]
        else:
            table[key] = value
    return document


README = tomllib.loads((EXAMPLES / "five_years.toml").read_text())
SENIOR = README["loans"][0]
JUNIOR = {"rank": 2, "maxPrincipal": "$30,000", "maxRate": "16%"}

OFFERED = changed(
    README,
    {
        "spec.reserveTarget": "$1,000",
        "forecast": {"price": "$3.00", "utilisation": "90%", "fees": "10%"},
        "offering.softCap": 700,
        "loans": [SENIOR, JUNIOR],
    },
)
"""Needs 800 shares, and borrows nearly as much as the contracts lend."""

PLAIN = changed(OFFERED, {"offering": None, "loans": None})
OWNED = changed(OFFERED, {"offering": None, "owned": {"age": "0 days"}})
NEAR_LIMIT = {"loans.1.maxPrincipal": "$39,000"}
TOKEN_TERMS = {
    "inputPrice": "0.10",
    "inputThroughput": "4000",
    "outputPrice": "0.40",
    "outputThroughput": "500",
}
CACHED_TERMS = {"cachedPrice": "0.02", "cachedThroughput": "1000"}
TOKENS = changed(OFFERED, {"forecast": TOKEN_TERMS | CACHED_TERMS | {"fees": "10%"}})

CHARTER = {
    "transferAgent": ADDRESS,
    "prospectus": "title.pdf",
    "minShares": 5,
    "maxHolders": 50,
    "excludedCountries": ["US"],
    "lockRetail": "2040-01-01",
    "lockProfessional": "2040-01-01",
    "lockInstitution": "2040-01-01",
}
COST_CAPS = {"maxTariff": "$0.50/kWh", "maxContractedRate": "$1.00/GPU-hour"}


def edits(base, section, values):
    return [(base, f"{section}.{key}".lstrip("."), value) for key, value in values.items()]


EDITS = [
    *edits(
        OFFERED,
        "",
        {
            "name": "Other",
            "symbol": "OTHER",
            "issuer": ADDRESS,
            "documents": ["title.pdf"],
            "payAvailableOnly": False,
        },
    ),
    (PLAIN, "authorisedShares", 3_000),
    (changed(OFFERED, {"gpuManifest": "8.json", "spec.gpuCount": None}), "gpuManifest", "9.json"),
    (changed(OFFERED, {"forecast.price": None}), "spec.gpuModel", "A100-SXM4-80GB"),
    *edits(
        OFFERED,
        "spec",
        {
            "gpuCount": 9,
            "region": "north",
            "gpuSetRoot": DIGEST,
            "documentsRoot": DIGEST,
            "maxPower": "600 W",
            "idlePower": "60 W",
            "pue": 1.3,
            "tariff": "$0.08/kWh",
            "contractedRate": "$0.20/GPU-hour",
            "pricePaid": "$210,000",
            "life": "4 years",
            "reserveShare": "20%",
            "reserveTarget": "$0",
        },
    ),
    *edits(
        OFFERED,
        "forecast",
        {"price": "$2.50", "utilisation": "80%", "fees": "20%", "fixedMonths": 12},
    ),
    *edits(TOKENS, "forecast", dict.fromkeys(TOKEN_TERMS | CACHED_TERMS, "3")),
    *edits(
        OFFERED,
        "offering",
        {
            "price": "$90",
            "softCap": 900,
            "hardCap": 750,
            "closesAt": "2040-01-01",
            "deliverBy": "2041-01-01",
            "onOrder": "50%",
            "payee": ADDRESS,
            "operator": ADDRESS,
            "maxShares": 500,
            **CHARTER,
            **COST_CAPS,
        },
    ),
    (changed(OFFERED, NEAR_LIMIT), "offering.acceptanceTest", "60 days"),
    (changed(OWNED, NEAR_LIMIT), "owned.acceptanceTest", "60 days"),
    *edits(
        OWNED,
        "owned",
        {"age": "3 years", "closesAfter": "3 days", "trustee": ADDRESS, **CHARTER, **COST_CAPS},
    ),
    *edits(
        OFFERED,
        "loans.0",
        {
            "maxPrincipal": "$80,000",
            "maxRate": "9%",
            "shortestTerm": "36 periods",
            "repayment": "equal",
            "refinanceable": True,
        },
    ),
    # The shares of the README's deal leave no room for more debt.
    (README, "loans", [SENIOR, JUNIOR]),
    (README, "loans.0.maxPrincipal", "$120,000"),
]

NO_MONEY = {
    "It names or documents the cluster.": "symbol region gpuSetRoot documents documentsRoot"
    " prospectus",
    "It names a party.": "issuer payee operator transferAgent trustee",
    "It limits who may hold shares.": "minShares maxShares maxHolders excludedCountries lockRetail"
    " lockProfessional lockInstitution",
    "It applies before the cluster is live.": "closesAt closesAfter deliverBy onOrder",
    "A later loan can only replace this one.": "refinanceable",
}
NOT_IN_OUTLOOK = NO_MONEY | {
    "An outlook has no title.": "name",
    "An outlook has no downtime.": "payAvailableOnly",
    "The file's life counts from going live, whatever the age.": "age",
}
NOT_IN_BACKTEST = NO_MONEY | {
    "It is measured.": "utilisation",
    "The rent is the same on every day.": "fixedMonths",
    "A backtest has the registered costs.": "maxTariff maxContractedRate",
    "Depreciation is no payment.": "life",
}

OUTLOOK_OPTIONS = {
    "price": "90",
    "rent": "2.50",
    "rents": "3.00 2.00",
    "utilisation": "80%",
    "rent_change": "-5%",
    "resale": "1000",
    "input_price": "0.20",
    "input_throughput": "3000",
    "output_price": "0.50",
    "output_throughput": "400",
    "cached_price": "0.03",
    "cached_throughput": "900",
}
SENSITIVITY_OPTIONS = ("rent", "utilisation", "rent_change", "resale")
NO_ASSUMPTIONS = {"cluster_id", "path", "csv_path", "is_json"}
"""They choose the deal, or the form of the output."""

TOKEN_PRICES = {"input_price": "0.10", "output_price": "0.40"}
BACKTEST_OPTIONS = [
    ({}, "days", 2),
    ({}, "until", "2025-03-01"),
    ({}, "rent", "2.50"),
    ({}, "selector", 'rack="0"'),
    ({}, "vllm_selector", 'rack="0"'),
    ({}, "trace_layout", "value=other"),
    (TOKEN_PRICES, "input_price", "0.20"),
    (TOKEN_PRICES, "output_price", "0.50"),
    (TOKEN_PRICES, "vllm_selector", 'rack="0"'),
]
TRACE_OPTIONS = {
    "rent": "2.50",
    "trace_layout": "value=other",
    "vllm_selector": 'rack="0"',
    "token": "secret",
    "tenant": "team",
}
SOURCES = {"file", "prometheus", "trace", "progress"}


def key_of(path):
    return path.rpartition(".")[2]


def cases(exemptions, *, exempt):
    keys = " ".join(exemptions.values()).split()
    return [
        pytest.param(*edit, id=edit[1]) for edit in EDITS if (key_of(edit[1]) in keys) == exempt
    ]


def without_remarks(result):
    remarks = ("notes", "labels", "basis", "assumed")
    return {key: value for key, value in result.items() if key not in remarks}


@pytest.fixture(scope="module")
def write(tmp_path_factory):
    """Saves a cluster file beside the files that the edits name."""
    folder = tmp_path_factory.mktemp("deal")
    (folder / "title.pdf").write_text("title")
    for count in (8, 9):
        gpus = GpuSet(1, [GpuRecord(f"GPU-{n}", ADDRESS, 0, 2**50, 60_000) for n in range(count)])
        (folder / f"{count}.json").write_text(json.dumps(gpus.to_json()))

    def write(document):
        (folder / "deal.json").write_text(json.dumps(document))
        return folder / "deal.json"

    return write


def run(command, *words, **options):
    flags = (f"--{name.replace('_', '-')}={value}" for name, value in options.items())
    result = CliRunner().invoke(command, [*map(str, words), *flags, "--json"])
    assert result.exit_code == 0, result.output
    return json.loads(result.stdout)


@pytest.fixture
def outlook(write):
    return lambda document, **options: run(show_outlook, "--file", write(document), **options)


@pytest.fixture
def monitoring():
    """Seven GPUs that are busy half of the time, at the throughputs of TOKEN_TERMS."""
    server = FakePrometheus()
    for gpu in range(7):
        labels = {"UUID": f"GPU-{gpu}", "rack": str(gpu % 2)}
        server.add(BUSY, 50, **labels)
        server.add("vllm:prompt_tokens_total", lambda at, n=gpu: 2_000 * at + n * 10**9, **labels)
        server.add("vllm:generation_tokens_total", lambda at, n=gpu: 250 * at + n * 10**9, **labels)
    return server


@pytest.fixture
def past(write, monitoring, monkeypatch):
    """Runs a backtest of one day."""
    source = {"prometheus": monitoring.serve(monkeypatch), "days": 1, "until": UNTIL}
    return lambda document, **options: backtest(write(document), **source | options).model_dump()


def test_edits__of_this_file__cover_every_key_of_a_cluster_file():
    sections = {
        "spec": cluster_file.FIELD_OF_KEY.keys(),
        "forecast": forecast.KEYS,
        "offering": offering_terms.KEYS,
        "owned": owned_terms.KEYS,
        "loans.0": offering_terms.LOAN_KEYS,
    }
    known = {f"{section}.{key}" for section, keys in sections.items() for key in keys}
    known |= cluster_file.KEYS - sections["spec"] - sections.keys()
    # A contract's field is another name for a key.
    named = [*terms.SPEC_TERMS.values(), *vars(terms).values()]
    fields = {t.field for t in named if isinstance(t, terms.Term) and t.field != t.key}

    untried = {path for path in known if key_of(path) not in fields} - {edit[1] for edit in EDITS}

    # Two ranks can only change together, in a test of their own.
    assert untried == {"loans.0.rank"}


def test_options__of_this_file__cover_the_outlook_and_the_backtest():
    backtested = {name for _, name, _ in BACKTEST_OPTIONS} | TRACE_OPTIONS.keys()

    assert {option.name for option in show_outlook.own} - NO_ASSUMPTIONS == OUTLOOK_OPTIONS.keys()
    assert {option.name for option in show_sensitivity.params} - NO_ASSUMPTIONS == {
        *SENSITIVITY_OPTIONS
    }
    assert inspect.signature(backtest).parameters.keys() - SOURCES == backtested


@pytest.mark.parametrize(("base", "path", "value"), cases(NOT_IN_OUTLOOK, exempt=False))
def test_outlook__another_value_of_a_key__changes_or_draws_a_remark(outlook, base, path, value):
    assert outlook(changed(base, {path: value})) != outlook(base)


@pytest.mark.parametrize(("base", "path", "value"), cases(NOT_IN_OUTLOOK, exempt=True))
def test_outlook__a_key_that_cannot_matter__draws_no_remark(outlook, base, path, value):
    assert outlook(changed(base, {path: value})) == outlook(base)


@pytest.mark.parametrize(("base", "path", "value"), cases(NOT_IN_BACKTEST, exempt=False))
def test_backtest__another_value_of_a_key__changes_or_draws_a_remark(past, base, path, value):
    assert past(changed(base, {path: value})) != past(base)


@pytest.mark.parametrize(("base", "path", "value"), cases(NOT_IN_BACKTEST, exempt=True))
def test_backtest__a_key_that_cannot_matter__draws_no_remark(past, base, path, value):
    assert past(changed(base, {path: value})) == past(base)


def test_outlook_and_backtest__swapped_ranks__change(outlook, past):
    swapped = changed(OFFERED, {"loans.0.rank": 2, "loans.1.rank": 1})

    assert outlook(swapped)["cases"] != outlook(OFFERED)["cases"]
    assert past(swapped) != past(OFFERED)


@pytest.mark.parametrize("key", ["acceptanceTest", *COST_CAPS])
def test_outlook__an_unreadable_limit__is_named_as_unused(outlook, key):
    result = outlook(changed(OFFERED, {f"offering.{key}": "plenty"}))

    assert key in result["warning"]
    assert result["cases"] == outlook(OFFERED)["cases"]


@pytest.mark.parametrize(("name", "value"), OUTLOOK_OPTIONS.items())
def test_outlook__another_value_of_an_option__changes_the_figures(outlook, name, value):
    assert outlook(TOKENS, **{name: value})["cases"] != outlook(TOKENS)["cases"]


@pytest.mark.parametrize("name", SENSITIVITY_OPTIONS)
def test_sensitivity__another_value_of_an_option__changes_the_figures(write, name):
    pair = {"rent": "3.00", "utilisation": "90%"}
    other = pair | {name: OUTLOOK_OPTIONS[name]}
    path = write(OFFERED)

    assert run(show_sensitivity, path, **other) != run(show_sensitivity, path, **pair)


@pytest.mark.parametrize(("given", "name", "value"), BACKTEST_OPTIONS)
def test_backtest__another_value_of_an_option__changes_or_draws_a_remark(past, given, name, value):
    assert past(OFFERED, **given | {name: value}) != past(OFFERED, **given)


@pytest.mark.parametrize(("name", "value"), TRACE_OPTIONS.items())
def test_backtest__an_option_beside_a_trace__changes_or_draws_a_remark(write, name, value):
    path = write(OFFERED)
    trace = path.with_name("trace.csv")
    rows = (f"{MIDNIGHT + 300 * number},a,50,80\n" for number in range(24))
    trace.write_text("time,gpu,value,other\n" + "".join(rows))

    result = backtest(path, trace=trace, **{name: value}).model_dump()

    assert result != backtest(path, trace=trace).model_dump()
    assert "secret" not in str(result)


def test_backtest__a_token_and_a_tenant__reach_the_server_without_a_remark(past, monitoring):
    assert past(OFFERED) == past(OFFERED, token="secret", tenant="team")
    assert monitoring.requests[-1].headers["Authorization"] == "Bearer secret"
    assert monitoring.requests[-1].headers["X-Scope-OrgID"] == "team"


@pytest.mark.parametrize(
    ("base", "options"),
    [
        (OFFERED, {"price": "100"}),
        (OFFERED, {"rent": "3.00"}),
        (OFFERED, {"utilisation": "90%"}),
        (OFFERED, {"resale": "0"}),
        (TOKENS, {"input_price": "0.10", "input_throughput": "4000"}),
        (TOKENS, {"output_price": "0.40", "output_throughput": "500"}),
        (TOKENS, {"cached_price": "0.02", "cached_throughput": "1000"}),
    ],
    ids=lambda value: "" if "spec" in value else "+".join(value),
)
def test_outlook__an_option_at_the_files_value__keeps_the_figures(outlook, base, options):
    claimed = changed(base, {"forecast.fixedMonths": 12})

    assert without_remarks(outlook(claimed, **options)) == without_remarks(outlook(claimed))


def test_outlook__the_rents_of_one_of_its_cases__give_that_case(outlook):
    flat, middle, _ = outlook(OFFERED)["cases"]

    assert outlook(OFFERED, rents="3.00 3.00")["cases"] == [flat]
    assert outlook(OFFERED, rent_change="-10%")["cases"] == [middle]


def test_sensitivity__the_files_values__give_its_middle_case(write):
    (row,) = rackstream.sensitivity(write(OFFERED), rent="3.00", utilisation="90%")

    assert row.return_bps == rackstream.outlook(write(OFFERED)).cases[1].return_bps


def test_backtest__the_files_rent__keeps_the_figures(past):
    """Seven GPUs are busy for 12 hours each at $3.00, and marketplaces keep 10 %."""
    result = past(OFFERED, rent="3.00")

    assert without_remarks(result) == without_remarks(past(OFFERED))
    assert int(result["income_usd6"]) == 7 * 12 * 2_700_000
    assert "fees of 10%" in result["assumed"][0]


def test_backtest__the_files_token_prices__keep_the_figures(past):
    base = changed(OFFERED, {"forecast": TOKEN_TERMS | {"fees": "10%"}})

    assert past(base, **TOKEN_PRICES)["days"] == past(base)["days"]
