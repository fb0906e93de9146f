"""Settings of `rackstream mcp`."""

from pydantic import Field, SecretStr

from rackstream.base.settings.common import ServiceEnvironment, variables


class McpSettings(ServiceEnvironment):
    """Lets an AI assistant buy inference through the Model Context Protocol (MCP), over standard
    input and output. Put this command and its variables into the assistant's configuration."""

    model_config = variables("RACKSTREAM_MCP_")

    gateway_url: str
    """The gateway's URL."""

    api_key: SecretStr
    """An API key. It signs payments locally, and is never sent."""

    limit_usd: str
    """The most dollars that this API key may spend at the gateway in total, including what it
    spent before the server started."""

    model: str | None = None
    """The model to use if the assistant names none. Default: the first chat model that the
    gateway lists."""

    timeout_s: float = Field(300.0, gt=0, le=3_600)
    """Timeout for an answer, in seconds."""
