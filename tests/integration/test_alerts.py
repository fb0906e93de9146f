"""The reporters' alerts, evaluated by promtool."""

import json
import shutil
import subprocess
from importlib.resources import files

from tests.support.required import require


def test_cluster_silent__one_of_two_clusters_loses_its_uptime__names_only_that_one(tmp_path):
    require(shutil.which("promtool"), "promtool is not on PATH")
    uptime_by_minute = {1: "0.5+0x180", 2: "1+0x59 0+0x59 1+0x60"}
    alert = {
        "exp_labels": {"cluster": "2", "severity": "ticket"},
        "exp_annotations": {
            "summary": "Cluster 2 had no uptime in its last reported hour",
            "runbook": "api/rackstream/oracle/README.md#rackstreamclustersilent",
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
    rules = files("rackstream.oracle") / "monitoring" / "alerts.yaml"
    file = tmp_path / "test.yaml"
    file.write_text(json.dumps({"rule_files": [str(rules)], "tests": [test]}))

    done = subprocess.run(["promtool", "test", "rules", file], capture_output=True, text=True)

    assert done.returncode == 0, done.stdout + done.stderr
