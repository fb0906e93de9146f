"""The services' settings, read from environment variables.

Each service has a module of its name, with one frozen class and its own prefix. Settings that all
services on a machine share (chain id, clock, RPC URL, oracle, folder of deployments) can also be
set once with the prefix `RACKSTREAM_`.

An entry point loads the settings. The module that assembles or checks the service gets the whole
object; its components get single values.
"""

from rackstream.settings.access import AccessSettings
from rackstream.settings.admissions import AdmissionsSettings
from rackstream.settings.agent import AgentSettings, BillableKind, SourceKind
from rackstream.settings.audit import AuditSettings
from rackstream.settings.client import ClientSettings, PayerSettings
from rackstream.settings.common import ClockKind, ServiceEnvironment, load
from rackstream.settings.gateway import GatewaySettings
from rackstream.settings.keeper import KeeperSettings
from rackstream.settings.mcp import McpSettings
from rackstream.settings.ngram import NgramSettings
from rackstream.settings.oracle import OracleSettings
from rackstream.settings.statement import StatementSettings
from rackstream.settings.web import WebSettings

__all__ = [
    "AccessSettings",
    "AdmissionsSettings",
    "AgentSettings",
    "AuditSettings",
    "BillableKind",
    "ClientSettings",
    "ClockKind",
    "GatewaySettings",
    "KeeperSettings",
    "McpSettings",
    "NgramSettings",
    "OracleSettings",
    "PayerSettings",
    "ServiceEnvironment",
    "SourceKind",
    "StatementSettings",
    "WebSettings",
    "load",
]
