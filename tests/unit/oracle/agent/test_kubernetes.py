"""The manifests in docs/kubernetes against Kubernetes' schemas and the agent's settings."""

from pathlib import Path
from typing import Any

import kubernetes_validate
import pytest
import yaml

from rackstream.base.settings import AgentSettings, SourceKind, load

FOLDER = Path(__file__).parents[4] / "docs" / "kubernetes"
MANIFESTS = sorted(FOLDER.glob("*.yaml"))


def resources(path: Path) -> list[dict[str, Any]]:
    return list(yaml.safe_load_all(path.read_text(encoding="utf-8")))


def of_kind(path: Path, *kinds: str) -> list[dict[str, Any]]:
    return [resource for resource in resources(path) if resource["kind"] in kinds]


def test_manifests__in_the_folder__are_two():
    assert [path.name for path in MANIFESTS] == ["agent-per-node.yaml", "one-agent.yaml"]


@pytest.mark.parametrize("version", ["1.26", "1.37"])
@pytest.mark.parametrize("path", MANIFESTS, ids=lambda path: path.name)
def test_manifest__each_resource__is_valid_by_kubernetes_schema(path, version):
    for resource in resources(path):
        kubernetes_validate.validate(resource, version, strict=True)


@pytest.mark.parametrize("path", MANIFESTS, ids=lambda path: path.name)
def test_manifest__variables__are_valid_settings_that_match_its_ports_and_mounts(path, monkeypatch):
    (config_map,) = of_kind(path, "ConfigMap")
    (workload,) = of_kind(path, "DaemonSet", "Deployment", "StatefulSet")
    (container,) = workload["spec"]["template"]["spec"]["containers"]
    environment = {entry["name"]: entry.get("value", "node-1") for entry in container["env"]}
    variables = config_map["data"] | environment
    prefix = "RACKSTREAM_AGENT_"
    known = {f"{prefix}{name}".upper() for name in AgentSettings.model_fields}
    assert variables.keys() - known <= {"NODE_NAME"}
    for name, value in variables.items():
        monkeypatch.setenv(name, value.replace("$(NODE_NAME)", variables.get("NODE_NAME", "")))

    settings = load(AgentSettings)

    assert settings.source is SourceKind.DCGM
    assert settings.port == container["ports"][0]["containerPort"]

    # The exporter's URL names a Service of the manifest.
    services = {entry["metadata"]["name"]: entry["spec"] for entry in of_kind(path, "Service")}
    (url,) = settings.exporter_urls
    host, port = url.removeprefix("http://").removesuffix("/metrics").split(":")
    assert services[host]["ports"][0]["port"] == int(port)

    # Exactly the data folder and the keystore's folder are mounted.
    mounts = {entry["mountPath"] for entry in container["volumeMounts"]}
    assert settings.keystore is not None
    assert {str(settings.data_dir), str(settings.keystore.parent)} == mounts
