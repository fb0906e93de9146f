"""`rackstream mcp`: an MCP server on standard input and output. Settings: RACKSTREAM_MCP_…

Standard output carries only the protocol; messages for people go to standard error. The server
exits when the assistant closes the connection. If the settings are invalid, its exit status is 2.
"""

import sys
from contextlib import suppress

from rackstream.base.logs import redact_libraries
from rackstream.base.settings import McpSettings
from rackstream.client.client import Client
from rackstream.client.mcp.server import create_server
from rackstream.domain.errors import RackstreamError
from rackstream.kit.service.command import load_settings, service_parser


def main() -> int:
    redact_libraries()
    parser = service_parser("mcp", McpSettings)
    parser.parse_args()
    settings = load_settings(parser, McpSettings)
    try:
        client = Client(
            settings.gateway_url,
            settings.api_key.get_secret_value(),
            limit_usd=settings.limit_usd,
            model=settings.model,
            timeout_s=settings.timeout_s,
            counts_earlier=True,
        )
    except RackstreamError as error:
        print(f"{parser.prog}: {error.message} (see {parser.prog} --help)", file=sys.stderr)
        return 2
    with client, suppress(KeyboardInterrupt):
        create_server(client).run("stdio")
    return 0


if __name__ == "__main__":
    sys.exit(main())
