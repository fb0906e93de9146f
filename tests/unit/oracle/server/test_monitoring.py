"""The dashboard and alerts use existing metrics, and the runbook has an entry for each alert."""

import json
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any, Final

import promql_parser as promql
import pytest
import yaml
from prometheus_client.metrics import MetricWrapperBase

from rackstream.oracle.server.monitoring.metrics import Metrics

ORACLE: Final = Path(__file__).resolve().parents[4] / "api" / "rackstream" / "oracle" / "server"
ALERTS: Final = yaml.safe_load((ORACLE / "monitoring" / "alerts.yaml").read_text())
DASHBOARD: Final = json.loads((ORACLE / "monitoring" / "dashboard.json").read_text())

# A dashboard variable is not PromQL: it lists the values of one label.
_VARIABLE = re.compile(r"label_values\((\w+), (\w+)\)")

# These functions need a counter.
_COUNTER_FUNCTIONS: Final = frozenset({"rate", "increase", "irate"})

# Labels that Prometheus adds.
_PROMETHEUS_LABELS: Final = frozenset({"job", "instance", "le"})
_SUFFIXES: Final = {
    "counter": ("_total",),
    "gauge": ("",),
    "histogram": ("_bucket", "_sum", "_count"),
    "summary": ("_sum", "_count"),
}


@cache
def exported_series() -> dict[str, frozenset[str]]:
    """All exported series with their labels."""
    known: dict[str, frozenset[str]] = {}
    for metric in vars(Metrics()).values():
        if isinstance(metric, MetricWrapperBase):
            (family,) = metric.describe()
            for suffix in _SUFFIXES[family.type]:
                known[family.name + suffix] = frozenset(metric._labelnames) | _PROMETHEUS_LABELS
    return known


def rules() -> list[dict[str, Any]]:
    return [rule for group in ALERTS["groups"] for rule in group["rules"]]


def queries() -> Iterator[tuple[str, str]]:
    """(title, expression) of every panel and rule."""
    for panel in DASHBOARD["panels"]:
        for target in panel["targets"]:
            yield panel["title"], target["expr"]
    for rule in rules():
        yield rule["alert"], rule["expr"]


def syntax_nodes(expression: str) -> list[Any]:
    """All nodes of a parsed PromQL query. Raises ValueError if it is invalid."""
    found: list[Any] = []

    def visit(node: Any) -> bool:
        found.append(node)
        return True

    promql.walk(promql.parse(expression), visit)
    return found


def series_in(expression: str) -> dict[str, set[str]]:
    """The series in a query, with the labels of their matchers."""
    queried: dict[str, set[str]] = {}
    for node in syntax_nodes(expression):
        if isinstance(node, promql.VectorSelector):
            assert node.name is not None
            queried.setdefault(node.name, set()).update(one.name for one in node.matchers.matchers)
    return queried


def test_exported__rendered_metrics__are_all_listed():
    rendered = set(re.findall(r"\brackstream_\w+", Metrics().text().decode()))
    # The text also has the names of the families and the creation times of counters.
    series = {name for name in rendered if not name.endswith(("_created", "_seconds", "_gas_used"))}
    families = {name.removesuffix("_count") for name in exported_series()}

    assert "rackstream_transactions_total" in rendered
    assert series <= exported_series().keys() | families


@pytest.mark.parametrize(("where", "expression"), queries(), ids=lambda value: value[:40])
def test_query__series_and_labels__exist(where, expression):
    queried = series_in(expression)
    unknown = queried.keys() - exported_series().keys() - {"up"}
    assert not unknown, f"{where} names {unknown}"
    known = {name: exported_series().get(name, _PROMETHEUS_LABELS) for name in queried}
    labels = {label for name, matched in queried.items() for label in matched - known[name]}
    assert not labels, f"{where} asks for {labels}"
    grouped = {
        label
        for node in syntax_nodes(expression)
        if isinstance(node, promql.AggregateExpr) and node.modifier is not None
        for label in node.modifier.labels
    }
    unknown = grouped - frozenset().union(*known.values())
    assert not unknown, f"{where} groups by {unknown}"


@pytest.mark.parametrize(("where", "expression"), queries(), ids=lambda value: value[:40])
def test_query__functions__fit_the_type_of_the_metric(where, expression):
    for node in syntax_nodes(expression):
        if not isinstance(node, promql.Call):
            continue
        inner = [
            name
            for argument in node.args
            for name in series_in(argument.prettify())
            if name.startswith("rackstream_")
        ]
        if node.func.name in _COUNTER_FUNCTIONS:
            counters = ("_total", "_bucket", "_sum", "_count")
            assert all(name.endswith(counters) for name in inner), f"{where} asks a gauge's rate"
        if node.func.name == "histogram_quantile":
            assert all(name.endswith("_bucket") for name in inner), f"{where} has no buckets"


def test_variable__series_and_label__exist():
    queried = [one["query"] for one in DASHBOARD["templating"]["list"] if one["type"] == "query"]
    assert queried
    for query in queried:
        variable = _VARIABLE.fullmatch(query)
        assert variable is not None, f"{query} is not understood"
        name, label = variable.groups()
        assert label in exported_series()[name]


def test_series__exported__are_all_on_the_dashboard_or_in_an_alert():
    queried = {name for _, expression in queries() for name in series_in(expression)}
    families = {re.sub(r"_(bucket|sum|count)$", "", name) for name in queried}
    missing = {re.sub(r"_(bucket|sum|count)$", "", name) for name in exported_series()} - families
    assert not missing


@pytest.mark.parametrize("rule", rules(), ids=lambda rule: rule["alert"])
def test_alert__each__is_complete_and_in_the_runbook(rule):
    assert set(rule) <= {"alert", "expr", "for", "labels", "annotations"}
    assert rule["labels"]["severity"] in {"page", "ticket"}
    assert rule["annotations"]["summary"]
    assert promql.parse_duration(rule.get("for", "1m"))
    name = rule["alert"]
    assert (
        rule["annotations"]["runbook"] == f"api/rackstream/oracle/server/README.md#{name.lower()}"
    )
    entry = (ORACLE / "README.md").read_text().split(f"\n### {name}\n\n")
    assert len(entry) == 2, f"no runbook entry for {name}"
    first_paragraph = entry[1].partition("\n\n")[0]
    assert len(first_paragraph) > 80, "the entry is only a stub"


def test_runbook__entries__are_the_alerts_in_order():
    entries = re.findall(r"^### (Rackstream\w+)$", (ORACLE / "README.md").read_text(), re.MULTILINE)
    assert entries == [rule["alert"] for rule in rules()]


def test_dashboard__panels__have_unique_places_and_ids():
    panels = DASHBOARD["panels"]
    assert len({panel["id"] for panel in panels}) == len(panels)
    places = [(panel["gridPos"]["x"], panel["gridPos"]["y"]) for panel in panels]
    assert len(set(places)) == len(places)
    assert all(panel["description"] for panel in panels)


def test_render__before_the_first_forecast__has_no_balance_that_raises_an_alert():
    assert "\nrackstream_balance_days NaN\n" in Metrics().text().decode()
