"""Builds queries for Prometheus's HTTP API, and reads their answers."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, NamedTuple

import httpx
from pydantic_core import from_json

from rackstream.config_files import read_text
from rackstream.errors import Malformed, SourceUnavailable
from rackstream.redaction import host_of

_MATCHER: Final = (
    r"""\s*[A-Za-z_]\w*\s*(?:=~|!~|!=|=)\s*(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')\s*"""
)
_SELECTOR: Final = re.compile(rf"{_MATCHER}(?:,{_MATCHER})*")


class Series(NamedTuple):
    """One series of an answer. Each point is a time in Unix seconds, and a value as text."""

    labels: Mapping[str, str]
    points: list[Any]


@dataclass(frozen=True)
class Prometheus:
    """A server with Prometheus's API. `selector` has label matchers, such as `cluster="a"`.

    Raises Malformed for an invalid URL, selector or token.
    """

    url: str = field(repr=False)
    selector: str = ""
    token: str | None = field(default=None, repr=False)

    def __post_init__(self) -> None:
        try:
            scheme = httpx.URL(self.url).scheme
        except httpx.InvalidURL:
            scheme = ""
        if scheme not in ("http", "https"):
            raise Malformed("the URL of Prometheus", host_of(self.url), "one like http://host:9090")
        if self._matchers and not _SELECTOR.fullmatch(self._matchers):
            raise Malformed("the selector", self.selector, """labels in quotes, as 'cluster="a"'""")
        if self.token and not (self.token.isascii() and self.token.isprintable()):
            raise Malformed("the token", "…", "one line of ASCII")

    @classmethod
    def with_token_file(cls, url: str, selector: str, token_file: Path | None) -> Prometheus:
        return cls(url, selector, read_text(token_file).strip() if token_file else None)

    @property
    def name(self) -> str:
        return f"Prometheus at {host_of(self.url)}"

    @property
    def _matchers(self) -> str:
        return self.selector.strip().removeprefix("{").removesuffix("}").strip(" ,")

    def select(self, metric: str, *matchers: str) -> str:
        """Write the PromQL for a metric's series that pass the selector and `matchers`."""
        return f"{metric}{{{','.join(filter(None, [*matchers, self._matchers]))}}}"

    def request(self, endpoint: str, **parameters: str | int) -> dict[str, Any]:
        """Return the arguments for an httpx client's `get`."""
        return {
            "url": f"{self.url.rstrip('/')}/api/v1/{endpoint}",
            "params": parameters,
            "headers": {"Authorization": f"Bearer {self.token}"} if self.token else {},
        }

    def series_in(self, answer: httpx.Response) -> list[Series]:
        """Read the answer to a range query. Raises SourceUnavailable, also for a partial one."""
        status = answer.status_code
        if status in (httpx.codes.UNAUTHORIZED, httpx.codes.FORBIDDEN):
            reason = "refuses the token" if self.token else "wants a token or a password"
            raise SourceUnavailable(f"{self.name} {reason} (HTTP {status})")
        try:
            document = from_json(answer.content)
            # Thanos and remote reads warn if a store did not answer. That would look like downtime.
            if problem := document.get("error") or document.get("warnings"):
                raise SourceUnavailable(f"{self.name} says: {str(problem)[:300]}")
            return [
                Series(entry["metric"], entry["values"]) for entry in document["data"]["result"]
            ]
        except (ValueError, KeyError, TypeError, AttributeError):
            raise SourceUnavailable(
                f"{self.name} gave no result (HTTP {status}). Name its base URL, without /graph or"
                " /api/v1"
            ) from None
