"""Builds the output of `rackstream serve --caddyfile`, which configures a reverse proxy that adds
TLS and hides the private routes."""

from typing import Final

from rackstream.domain.errors import ConfigurationError
from rackstream.host.machine import programs
from rackstream.host.machine.config import Config

_API: Final = "/v1/* /docs /docs/* /openapi.json"

_PUBLIC: Final = {
    # Peers read each other's versions of the rules from /readyz.
    "reporter": f"path {_API} /readyz",
    "gateway": f"path {_API} /rerank /v2/rerank /supported /verify /settle",
    "web": "not path /livez /readyz /metrics",
}
"""Caddy's matcher for the public routes of each service."""


def caddyfile(config: Config) -> str:
    """Build Caddy's configuration. Raises ConfigurationError if no service is public."""
    if not config.public_urls:
        raise ConfigurationError(
            f'no service is public: add publicUrl = "https://HOST" to [web], [reporter] or'
            f" [gateway] in {config.path.name}"
        )
    urls = programs.urls_of(config)
    return "\n\n".join(
        f"{public_url} {{\n"
        f"\t@public {_PUBLIC[name]}\n"
        f"\thandle @public {{\n\t\treverse_proxy {urls[name]}\n\t}}\n"
        "\thandle {\n\t\trespond 404\n\t}\n"
        "}"
        for name, public_url in config.public_urls.items()
    )
