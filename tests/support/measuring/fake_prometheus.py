"""Answers a backtest's queries from memory, for tests that need no real Prometheus."""

import re
from dataclasses import dataclass, field

import httpx

REFUSED_PATTERN = {
    "status": "error",
    "error": "=~ is an unsupported matchtype for the __name__ label",
}

_QUERY = re.compile(r"([\w:]*)\{(.*)\}\[(\d+)m\]")
_MATCHER = re.compile(r'(\w+)(=~?)"([^"]*)"')
_SCRAPE_SECONDS = 300


@dataclass
class FakePrometheus:
    """Scrapes each series every five minutes.

    Attributes:
        series: Labels, and a function that gives the value at a Unix time, or None.
        takes_patterns: False to refuse a pattern for the metric's name, as Google's service does.
    """

    series: list = field(default_factory=list)
    takes_patterns: bool = True
    requests: list = field(default_factory=list)

    def add(self, name, value, **labels):
        self.series.append(
            ({"__name__": name, **labels}, value if callable(value) else lambda _: value)
        )

    def serve(self, monkeypatch):
        """Take the requests of every backtest. Returns a URL."""
        transport = httpx.MockTransport(self._answer)
        monkeypatch.setattr(
            "rackstream.simulate.backtesting.run.LimitedClient",
            lambda **_: httpx.Client(transport=transport),
        )
        return "http://127.0.0.1"

    def _answer(self, request):
        self.requests.append(request)
        query = request.url.params.get("query")
        if query is None:
            names = sorted({labels["__name__"] for labels, _ in self.series})
            return httpx.Response(200, json={"data": names})
        if "__name__=~" in query and not self.takes_patterns:
            return httpx.Response(400, json=REFUSED_PATTERN)
        # The search for faults is no plain selector, and finds nothing.
        parts = _QUERY.fullmatch(query)
        end = int(float(request.url.params["time"]))
        result = list(self._select(*parts.groups(), end)) if parts else []
        return httpx.Response(200, json={"data": {"result": result}})

    def _select(self, name, matchers, minutes, end):
        wanted = _MATCHER.findall(matchers) + ([("__name__", "=", name)] if name else [])
        start = end - 60 * int(minutes)
        times = range(start - start % _SCRAPE_SECONDS + 20, end, _SCRAPE_SECONDS)
        for labels, value_at in self.series:
            if all(re.fullmatch(text, labels.get(label, "")) for label, _, text in wanted):
                points = [[at, str(value)] for at in times if (value := value_at(at)) is not None]
                yield {"metric": labels, "values": points}
