"""The gateway's alerts use metrics that it exports, and are in the runbook."""

import re
from pathlib import Path

import promql_parser as promql
import pytest
import yaml

from rackstream.sell.gateway.metrics import Metrics

GATEWAY = Path(__file__).resolve().parents[4] / "api" / "rackstream" / "sell" / "gateway"
(GROUP,) = yaml.safe_load((GATEWAY / "alerts.yaml").read_text())["groups"]


@pytest.mark.parametrize("rule", GROUP["rules"], ids=lambda rule: rule["alert"])
def test_alert__each__uses_exported_metrics_and_is_in_the_runbook(rule):
    promql.parse(rule["expr"])
    metrics = Metrics()
    metrics.servers({"server": True})
    metrics.unhealthy_models([("server", "model", "fails")])
    metrics.quotes({(1, "model"): 5.0})
    metrics.refused_payers(1, "damaged")
    exported = set(re.findall(r"^(rackstream_\w+)", metrics.text().decode(), re.MULTILINE))
    assert set(re.findall(r"rackstream_\w+", rule["expr"])) <= exported
    anchor = rule["alert"].lower()
    assert rule["annotations"]["runbook"] == f"api/rackstream/sell/gateway/README.md#{anchor}"
    assert f"### {rule['alert']}\n" in (GATEWAY / "README.md").read_text()


def test_text__before_the_first_forecast__has_no_balance_that_raises_an_alert():
    assert "\nrackstream_gateway_balance_days NaN\n" in Metrics().text().decode()
