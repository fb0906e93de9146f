"""The index's alerts against the metrics that it exports, and the runbook against the alerts."""

import re
from pathlib import Path

import promql_parser as promql
import pytest
import yaml

from rackstream.kit.index.metrics import IndexMetrics

INDEX = Path(__file__).resolve().parents[4] / "api" / "rackstream" / "kit" / "index"
(GROUP,) = yaml.safe_load((INDEX / "alerts.yaml").read_text())["groups"]


@pytest.mark.parametrize("rule", GROUP["rules"], ids=lambda rule: rule["alert"])
def test_alert__each__asks_for_what_is_exported_and_is_in_the_runbook(rule):
    promql.parse(rule["expr"])
    exported = re.findall(r"^(rackstream_\w+)", IndexMetrics().text().decode(), re.MULTILINE)
    assert set(re.findall(r"rackstream_\w+", rule["expr"])) <= set(exported)
    anchor = rule["alert"].lower()
    assert rule["annotations"]["runbook"] == f"api/rackstream/kit/index/README.md#{anchor}"
    assert f"#### {rule['alert']}\n" in (INDEX / "README.md").read_text()
