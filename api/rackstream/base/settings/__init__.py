"""The services' settings, read from environment variables.

Each service has its own module here, with one frozen class and its own prefix for variables. Some
settings are the same for all services on a machine: chain id, clock, RPC URL, oracle and folder of
deployments. These can also be set once, with the prefix `RACKSTREAM_`.

An entry point loads the settings. Only the module that assembles or checks a service gets the whole
settings object. Other components get just the values that they need.
"""

from rackstream.base.settings.access import AccessSettings
from rackstream.base.settings.admissions import AdmissionsSettings
from rackstream.base.settings.agent import AgentSettings, BillableKind, SourceKind
from rackstream.base.settings.audit import AuditSettings
from rackstream.base.settings.client import ClientSettings, PayerSettings
from rackstream.base.settings.common import ClockKind, ServiceEnvironment, load
from rackstream.base.settings.gateway import GatewaySettings
from rackstream.base.settings.keeper import KeeperSettings
from rackstream.base.settings.mcp import McpSettings
from rackstream.base.settings.ngram import NgramSettings
from rackstream.base.settings.oracle import OracleSettings
from rackstream.base.settings.statement import StatementSettings
from rackstream.base.settings.web import WebSettings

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
