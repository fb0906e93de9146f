"""Builds queries for Prometheus's HTTP API, and reads their answers."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, NamedTuple

import httpx
from pydantic_core import from_json

from rackstream.base.files.config import read_text
from rackstream.domain.errors import Malformed, SourceUnavailable
from rackstream.domain.redaction import host_of
from rackstream.domain.types import MAX_GPUS

MAX_RESPONSE_BYTES: Final = 16_384 * MAX_GPUS
"""One response can hold every series of every GPU, each with all its labels."""

LATE_INTERVALS: Final = 1.5
"""A gap of up to this many scrape intervals is regular. An outage begins only if a scrape is
overdue by as much, so one failed scrape is none."""

_SHOWN_CHARS: Final = 300
_REFUSALS: Final = (httpx.codes.UNAUTHORIZED, httpx.codes.FORBIDDEN)
_TOO_LARGE: Final = re.compile(
    r"too many samples|cannot select more than|exceeded .*(?:limit|maximum)|limit .*exceeded"
    r"|query timed out"
)
"""How Prometheus, VictoriaMetrics, Mimir and Thanos refuse a query for its size."""

_EXACT_NAME: Final = re.compile("unsupported matchtype for the __name__ label")
"""How Google's managed Prometheus refuses a pattern for a metric's name."""

_MATCHER: Final = (
    r"""\s*[A-Za-z_]\w*\s*(?:=~|!~|!=|=)\s*(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')\s*"""
)
_SELECTOR: Final = re.compile(rf"{_MATCHER}(?:,{_MATCHER})*")


class QueryTooLarge(SourceUnavailable):
    """The server refuses a query, but may answer it for a shorter period."""


class ExactNameNeeded(SourceUnavailable):
    """The server takes no pattern for a metric's name."""


class Series(NamedTuple):
    """One series of an answer. Each point is a time in Unix seconds, and a value as text."""

    labels: Mapping[str, str]
    points: list[Any]


@dataclass(frozen=True)
class Prometheus:
    """A server with Prometheus's API. `selector` has label matchers, such as `cluster="a"`.
    `tenant` is for servers that several organisations share, such as Mimir.

    Raises Malformed for an invalid URL, selector, token or tenant.
    """

    url: str = field(repr=False)
    selector: str = ""
    token: str | None = field(default=None, repr=False)
    tenant: str | None = None

    def __post_init__(self) -> None:
        try:
            scheme = httpx.URL(self.url).scheme
        except httpx.InvalidURL:
            scheme = ""
        if scheme not in ("http", "https"):
            expected = "a URL such as http://host:9090"
            if "@" in self.url:
                expected += ". In a password, write / as %2F, ? as %3F and # as %23"
            raise Malformed("the URL of Prometheus", host_of(self.url), expected)
        if self._matchers and not _SELECTOR.fullmatch(self._matchers):
            raise Malformed("the selector", self.selector, """labels in quotes, as 'cluster="a"'""")
        for name, text in (("the token", self.token), ("the tenant", self.tenant)):
            if text and not (text.isascii() and text.isprintable()):
                raise Malformed(name, "…", "one line of ASCII")

    @classmethod
    def with_token_file(
        cls, url: str, selector: str, token_file: Path | None, tenant: str | None = None
    ) -> Prometheus:
        return cls(url, selector, read_text(token_file).strip() if token_file else None, tenant)

    @property
    def name(self) -> str:
        return f"Prometheus at {host_of(self.url)}"

    @property
    def _matchers(self) -> str:
        return self.selector.strip().removeprefix("{").removesuffix("}").strip(" ,")

    def select(self, metric: str, *matchers: str) -> str:
        """Write the PromQL for a metric's series that pass the selector and `matchers`."""
        return f"{metric}{{{','.join(filter(None, [*matchers, self._matchers]))}}}"

    def select_any(self, name_pattern: str, *matchers: str) -> str:
        """Like `select`, for all metrics whose name matches a regular expression."""
        return self.select("", f'__name__=~"{name_pattern}"', *matchers)

    def request(self, endpoint: str, **parameters: str | int) -> dict[str, Any]:
        """Return the arguments for an httpx client's `get`."""
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        if self.tenant:
            headers["X-Scope-OrgID"] = self.tenant
        return {
            "url": f"{self.url.rstrip('/')}/api/v1/{endpoint}",
            "params": parameters,
            "headers": headers,
        }

    def series_in(self, answer: httpx.Response) -> list[Series]:
        """Read the answer to a query. Raises SourceUnavailable, also for a partial one."""
        data = self.data_in(answer)
        try:
            return [
                Series(entry["metric"], [entry["value"]] if "value" in entry else entry["values"])
                for entry in data["result"]
            ]
        except KeyError, TypeError:
            raise self._failure(answer) from None

    def data_in(self, answer: httpx.Response) -> Any:
        """Return the field `data` of a whole answer. Raises SourceUnavailable."""
        try:
            document = from_json(answer.content)
        except ValueError:
            raise self._failure(answer) from None
        if not isinstance(document, dict) or answer.status_code in _REFUSALS:
            raise self._failure(answer)
        # Thanos and remote reads warn if a store did not answer. That would look like downtime.
        if problem := document.get("error") or document.get("warnings"):
            message = f"{self.name} says: {str(problem)[:_SHOWN_CHARS]}"
            if _EXACT_NAME.search(str(problem)):
                raise ExactNameNeeded(message)
            kind = QueryTooLarge if _TOO_LARGE.search(str(problem)) else SourceUnavailable
            raise kind(message)
        if document.get("isPartial"):
            raise SourceUnavailable(
                f"{self.name} gave a partial answer. Try again when all its storage nodes are up"
            )
        if not answer.is_success or "data" not in document:
            raise self._failure(answer)
        return document["data"]

    def _failure(self, answer: httpx.Response) -> SourceUnavailable:
        """Explain an answer without a result. Its text is not quoted, as it may repeat a secret."""
        status = f"HTTP {answer.status_code}"
        if b"no org id" in answer.content[:_SHOWN_CHARS]:
            reason = (
                f"says 'no org id' ({status}). Name your tenant: --tenant for a backtest, or"
                " RACKSTREAM_AGENT_PROMETHEUS_TENANT"
            )
        elif answer.status_code in _REFUSALS:
            wish = "refuses the token" if self.token else "wants a token or a password"
            reason = f"{wish} ({status})"
        elif answer.status_code == httpx.codes.TOO_MANY_REQUESTS:
            reason = f"limits the rate of queries ({status}). Try again later"
        elif answer.is_server_error:
            reason = f"failed ({status} {answer.reason_phrase}). Try again later, or see its log"
        elif answer.is_redirect:
            reason = f"redirects the query ({status}). Name the base URL that it has moved to"
        else:
            reason = f"gave no result ({status}). Name its base URL, without /graph or /api/v1"
        return SourceUnavailable(f"{self.name} {reason}")
