"""The keeper's alerts against the metrics that it exports, and the runbook against the alerts."""

import re
from pathlib import Path

import promql_parser as promql
import pytest
import yaml

from rackstream.base.settings import KeeperSettings
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.host.keeper.finders import task_finders
from rackstream.host.keeper.metrics import Metrics
from rackstream.kit.tasks import TaskContext
from tests.unit.host.keeper.test_tasks import DEPLOYMENT, RECORD

KEEPER = Path(__file__).resolve().parents[4] / "api" / "rackstream" / "host" / "keeper"
(GROUP,) = yaml.safe_load((KEEPER / "alerts.yaml").read_text())["groups"]


def exported() -> set[str]:
    metrics = Metrics()
    platform = Platform(ChainClient("http://127.0.0.1:1", chain_id=LOCAL_CHAIN_ID), DEPLOYMENT)
    context = TaskContext(platform, RECORD.address, 1, metrics.registry)
    task_finders(KeeperSettings.model_construct(), context, http=None, reporter_urls=())
    return set(re.findall(r"^# TYPE (rackstream_\w+)", metrics.text().decode(), re.MULTILINE))


@pytest.mark.parametrize("rule", GROUP["rules"], ids=lambda rule: rule["alert"])
def test_alert__each__asks_for_what_is_exported_and_is_in_the_runbook(rule):
    promql.parse(rule["expr"])
    asked = set(re.findall(r"rackstream_\w+", rule["expr"]))
    assert asked <= exported()
    anchor = rule["alert"].lower()
    assert rule["annotations"]["runbook"] == f"api/rackstream/host/keeper/README.md#{anchor}"
    assert f"#### {rule['alert']}\n" in (KEEPER / "README.md").read_text()


def test_text__before_the_first_forecast__has_no_balance_that_raises_an_alert():
    assert "\nrackstream_keeper_balance_days NaN\n" in Metrics().text().decode()
