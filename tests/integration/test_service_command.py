"""Each service describes its environment variables, and names those that are missing."""

import re
import subprocess

import pytest

from rackstream.base.settings import (
    AdmissionsSettings,
    AgentSettings,
    AuditSettings,
    ClientSettings,
    GatewaySettings,
    KeeperSettings,
    McpSettings,
    NgramSettings,
    OracleSettings,
    StatementSettings,
    WebSettings,
    load,
)
from rackstream.domain.errors import ConfigurationError
from tests.support.servers.forked import run_forked

SERVICES = {
    "agent": AgentSettings,
    "admissions": AdmissionsSettings,
    "audit": AuditSettings,
    "client": ClientSettings,
    "gateway": GatewaySettings,
    "keeper": KeeperSettings,
    "mcp": McpSettings,
    "ngram": NgramSettings,
    "oracle": OracleSettings,
    "statement": StatementSettings,
    "web": WebSettings,
}


def run_rackstream(*arguments: str, **environment: str) -> subprocess.CompletedProcess[str]:
    return run_forked("rackstream", *arguments, env=environment)


@pytest.mark.parametrize(("service", "settings"), SERVICES.items())
def test_help__of_each_service__describes_every_variable(service, settings):
    shown = run_rackstream(service, "--help")
    assert shown.returncode == 0
    assert shown.stderr == ""
    assert shown.stdout.startswith(f"usage: rackstream {service}")
    described = re.findall(r"^  RACKSTREAM_\w+.*\n +\w", shown.stdout, re.MULTILINE)
    assert len(described) == len(settings.model_fields)


def test_help__default_and_shared_variable__are_shown():
    text = run_rackstream("agent", "--help").stdout
    assert "RACKSTREAM_AGENT_CHAIN_ID or RACKSTREAM_CHAIN_ID (required)" in text
    assert "RACKSTREAM_AGENT_FLUSH_MS (default: 1000)" in text
    assert "RACKSTREAM_AGENT_LOOP (default: false)" in text
    text = run_rackstream("statement", "--help").stdout
    assert "RACKSTREAM_RPC_URL (default: http://127.0.0.1:8545)" in text


@pytest.mark.parametrize(
    ("arguments", "missing"),
    [
        (["agent"], "RACKSTREAM_AGENT_CLUSTER_ID"),
        (["client", "balance"], "RACKSTREAM_CLIENT_GATEWAY"),
        (["mcp"], "RACKSTREAM_MCP_API_KEY"),
        (["gateway"], "RACKSTREAM_GATEWAY_FLEET"),
        (["oracle"], "RACKSTREAM_ORACLE_RPC_URL"),
    ],
)
def test_start__required_variable_missing__one_line_and_status_2(arguments, missing):
    refused = run_rackstream(*arguments)
    assert refused.returncode == 2
    assert refused.stdout == ""
    (line,) = refused.stderr.splitlines()
    assert line.startswith(f"rackstream {arguments[0]}: ")
    assert f"{missing} is not set" in line


@pytest.mark.parametrize(
    ("given", "origins"),
    [
        ("", ()),
        ("*", ("*",)),
        (
            "https://a.example, http://localhost:3000",
            ("https://a.example", "http://localhost:3000"),
        ),
    ],
)
def test_cors_origins__separated_by_commas__are_read(given, origins, monkeypatch):
    assert settings_with_origins(monkeypatch, given).cors_origins == origins


@pytest.mark.parametrize(
    "given", ["https://a.example/", "https://A.example", "a.example", "https:"]
)
def test_cors_origins__no_browser_sends_it__is_refused_with_the_form(given, monkeypatch):
    with pytest.raises(ConfigurationError, match=r"CORS_ORIGINS.* is not an origin"):
        settings_with_origins(monkeypatch, given)


def settings_with_origins(monkeypatch: pytest.MonkeyPatch, origins: str) -> GatewaySettings:
    required = {
        "CHAIN_ID": "1", "RPC_URL": "http://node", "FLEET": "fleet.json", "KEY": "0x" + "1" * 64
    }  # fmt: skip
    for name, value in (required | {"CORS_ORIGINS": origins}).items():
        monkeypatch.setenv(f"RACKSTREAM_GATEWAY_{name}", value)
    return load(GatewaySettings)


def test_start__url_instead_of_the_records_folder__says_what_to_do():
    refused = run_rackstream(
        "keeper", RACKSTREAM_DEPLOYMENTS_DIR="https://platform.example/84532.json"
    )
    assert refused.returncode == 2
    assert "Save it in a folder as <chain id>.json" in refused.stderr
