"""Says which package is each program that parses its own arguments, such as `rackstream keeper`."""

from typing import Final

PROGRAMS: Final = {
    "access": "rackstream.access",
    "admissions": "rackstream.host.admissions",
    "agent": "rackstream.oracle.agent",
    "audit": "rackstream.oracle.audit",
    "client": "rackstream.client",
    "gateway": "rackstream.sell.gateway",
    "keeper": "rackstream.host.keeper",
    "mcp": "rackstream.client.mcp",
    "ngram": "rackstream.sell.ngram",
    "oracle": "rackstream.oracle",
    "statement": "rackstream.invest.statement",
    "web": "rackstream.host.web",
}
"""`python -m` starts each of these packages."""
