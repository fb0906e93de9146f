"""The keeper's alerts against the metrics that it exports, and the runbook against the alerts."""

from __future__ import annotations

import re
from pathlib import Path

import promql_parser as promql
import pytest
import yaml

from rackstream.keeper.metrics import Metrics

KEEPER = Path(__file__).resolve().parents[3] / "api" / "rackstream" / "keeper"
(GROUP,) = yaml.safe_load((KEEPER / "alerts.yaml").read_text())["groups"]


def exported() -> set[str]:
    metrics = Metrics()
    metrics.income(1, 5, 6)
    metrics.stuck(1, 5)
    metrics.unsettled(1, 0)
    metrics.loan(1, "0x", 5)
    metrics.coverage(1, 2.5, 1.25)
    metrics.notices({(1, "0x"): 5})
    metrics.payee_changes([1])
    metrics.called_loans({(1, "0x"): 5})
    return set(re.findall(r"^(rackstream_\w+)", metrics.text().decode(), re.MULTILINE))


@pytest.mark.parametrize("rule", GROUP["rules"], ids=lambda rule: rule["alert"])
def test_alert__each__asks_for_what_is_exported_and_is_in_the_runbook(rule) -> None:
    promql.parse(rule["expr"])
    asked = set(re.findall(r"rackstream_\w+", rule["expr"]))
    assert asked <= exported()
    anchor = rule["alert"].lower()
    assert rule["annotations"]["runbook"] == f"api/rackstream/keeper/README.md#{anchor}"
    assert f"#### {rule['alert']}\n" in (KEEPER / "README.md").read_text()


def test_text__before_the_first_forecast__has_no_balance_that_raises_an_alert() -> None:
    assert "\nrackstream_keeper_balance_days NaN\n" in Metrics().text().decode()
