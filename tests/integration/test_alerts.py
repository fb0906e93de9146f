"""The reporters' alerts, evaluated by promtool."""

import json
import shutil
import subprocess
from importlib.resources import files

from tests.support.required import require


def check(test, tmp_path):
    require(shutil.which("promtool"), "promtool is not on PATH")
    rules = files("rackstream.oracle.server") / "monitoring" / "alerts.yaml"
    file = tmp_path / "test.yaml"
    file.write_text(json.dumps({"rule_files": [str(rules)], "tests": [test]}))

    done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True)

    assert done.returncode == 0, done.stdout + done.stderr


def test_cluster_silent__one_of_two_clusters_loses_its_uptime__names_only_that_one(tmp_path):
    uptime_by_minute = {1: "0.5+0x180", 2: "1+0x59 0+0x59 1+0x60"}
    alert = {
        "exp_labels": {"cluster": "2", "severity": "ticket"},
        "exp_annotations": {
            "summary": "Cluster 2 had no uptime in its last reported hour",
            "runbook": "api/rackstream/oracle/server/README.md#rackstreamclustersilent",
        },
    }
    test = {
        "interval": "1m",
        "input_series": [
            {
                "series": f'rackstream_uptime_ratio{{cluster="{cluster}",instance="{reporter}"}}',
                "values": values,
            }
            for cluster, values in uptime_by_minute.items()
            for reporter in "ab"
        ],
        "alert_rule_test": [
            {"alertname": "RackstreamClusterSilent", "eval_time": time, "exp_alerts": alerts}
            for time, alerts in {"59m": [], "66m": [alert], "121m": []}.items()
        ],
    }
    check(test, tmp_path)


def test_agents_silent__hourly_summaries__fires_only_once_they_stop(tmp_path):
    alert = {
        "exp_labels": {"job": "reporter", "severity": "page"},
        "exp_annotations": {
            "summary": "No agent sends samples to any reporter",
            "runbook": "api/rackstream/oracle/server/README.md#rackstreamagentssilent",
        },
    }
    samples_by_minute = "0+0x59 480+0x59 960+0x60 1440+0x120"
    test = {
        "interval": "1m",
        "input_series": [
            {"series": 'rackstream_samples_total{job="reporter"}', "values": samples_by_minute}
        ],
        "alert_rule_test": [
            {"alertname": "RackstreamAgentsSilent", "eval_time": time, "exp_alerts": alerts}
            for time, alerts in {"119m": [], "180m": [], "252m": [alert]}.items()
        ],
    }
    check(test, tmp_path)
