"""Defines `rackstream.backtest`, which reads its arguments and chooses the sources."""

import time
from collections.abc import Callable
from dataclasses import replace
from importlib.util import find_spec
from typing import Final

from rackstream.base.http.limited import LimitedClient
from rackstream.base.http.proxies import exempt_loopback
from rackstream.base.option_names import option, spelled_as
from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import ConfigurationError, InvalidInput, OutOfRange
from rackstream.domain.formatting import utc
from rackstream.domain.payments.prices import Price
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import DAY_SECONDS
from rackstream.library import values
from rackstream.library.values import Amount, File, Time, optional
from rackstream.oracle.recordings.files import load_trace
from rackstream.oracle.recordings.prometheus import MAX_RESPONSE_BYTES, Prometheus
from rackstream.oracle.recordings.replay import PowerModel
from rackstream.own.clusters.deal import file as deal_file
from rackstream.simulate.backtesting.result import Backtest

DEFAULT_DAYS: Final = 30
MAX_DAYS: Final = 1_830

_READING_PART: Final = 0.9
"""The part of a trace's backtest that reading the file takes."""

_QUERY_SECONDS: Final = 150
"""Longer than Prometheus's own limit, so that its message arrives."""


@spelled_as("keywords")
def backtest(
    file: File,
    *,
    prometheus: str | None = None,
    trace: File | None = None,
    days: int | None = None,
    until: Time | None = None,
    rent: Amount | None = None,
    input_price: Amount | None = None,
    output_price: Amount | None = None,
    selector: str = "",
    vllm_selector: str | None = None,
    token: str | None = None,
    tenant: str | None = None,
    trace_layout: str = "",
    progress: Callable[[float], None] = lambda _: None,
) -> Backtest:
    """Compute what the cluster in `file` would have paid its holders. It needs no chain.

    Args:
        prometheus: The URL of a Prometheus with the GPUs' metrics.
        trace: Instead, a file of saved telemetry. `trace_layout` says how to read an unusual one.
        days, until: The period to read from Prometheus. Default: the last 30 days.
        rent: Dollars for a busy GPU-hour. Default: the price in the file's forecast.
        input_price, output_price: Instead, dollars for a million tokens of vLLM or SGLang.
            The forecast's `fees` are deducted from these prices, and from `rent`.
        selector: Labels that choose the GPUs, such as `'cluster="a"'`.
        vllm_selector: Labels that choose their counters. Default: `selector`.
        token: A bearer token for Prometheus.
        tenant: The tenant in Mimir or Cortex, sent as the header X-Scope-OrgID.
        progress: Called with the part that is done, from 0 to 1.
    """
    if find_spec("llvmlite") is None or find_spec("matplotlib") is None:
        raise ConfigurationError("a backtest needs more packages: install rackstream[demo]")
    # These need the packages above.
    from rackstream.simulate.backtesting import tokens
    from rackstream.simulate.backtesting.measuring import measure
    from rackstream.simulate.backtesting.prometheus_history import PrometheusHistory
    from rackstream.simulate.backtesting.scrapes import ScrapeReader
    from rackstream.simulate.backtesting.summary import rent_income, summarise, token_income
    from rackstream.simulate.backtesting.trace_history import TraceHistory

    if (prometheus is None) == (trace is None):
        raise InvalidInput(f"give either {option('prometheus')} or {option('trace')}")
    deal = deal_file.read(values.file("file", file))
    cluster = deal.cluster
    outlook = deal.outlook()
    deal_file.require_price(outlook.assumed.price_usd6)
    terms = outlook.deal.terms
    power = PowerModel(int(cluster.spec["gpuIdlePowerWatts"]), terms.gpu_max_power_watts)
    token_price = _token_price(rent, input_price, output_price)
    income = rent_income(optional(values.dollars, "rent", rent), cluster.forecast)
    unused = [] if token_price else _unused("token prices", vllm_selector=vllm_selector)

    if prometheus is None:
        _refuse_for_trace(days=days, until=until, selector=selector, input_price=token_price)
        unused += _unused(option("prometheus"), token=token, tenant=tenant)
        layout = Layout.parse(trace_layout, option("trace_layout"))
        reading = _stage(progress, 0, _READING_PART)
        saved = TraceHistory(load_trace(values.file("trace", trace), layout, reading), power)
        if (span := (saved.end_ms - saved.start_ms) // 1_000 // DAY_SECONDS) > MAX_DAYS:
            raise OutOfRange("the trace's number of days", span, 0, MAX_DAYS)
        measurement = measure(saved, terms, _stage(progress, _READING_PART, 1))
        return summarise(
            cluster, outlook, history=saved, measurement=measurement, income=income, unused=unused
        )

    unused += _unused(option("trace"), trace_layout=trace_layout)
    server = Prometheus(prometheus, selector, token, tenant)
    period_ms = _period_ms(days, until)
    exempt_loopback()
    with LimitedClient(max_bytes=MAX_RESPONSE_BYTES, timeout=_QUERY_SECONDS) as http:
        reader = ScrapeReader(http, server, terms.gpu_count)
        history = PrometheusHistory(
            reader, period_ms=period_ms, power=power, gpu_count=terms.gpu_count
        )
        if token_price is None:
            measurement = measure(history, terms, progress)
        else:
            # Tokens come first, so that a wrong selector is refused before the long part.
            engines = server if vllm_selector is None else replace(server, selector=vllm_selector)
            inputs, outputs = tokens.count_tokens(
                ScrapeReader(http, engines, terms.gpu_count),
                range(history.start_ms, history.end_ms),
            )
            measurement = measure(history, terms, progress)
            income = token_income(
                token_price,
                cluster.forecast,
                inputs=inputs,
                outputs=outputs,
                hours=measurement.hours,
            )
    return summarise(
        cluster, outlook, history=history, measurement=measurement, income=income, unused=unused
    )


def _stage(progress: Callable[[float], None], start: float, end: float) -> Callable[[float], None]:
    """Report one stage's progress as the part from `start` to `end` of the whole."""
    return lambda done: progress(start + (end - start) * done)


def _token_price(rent: object, input_price: object, output_price: object) -> Price | None:
    if input_price is None and output_price is None:
        return None
    if rent is not None or input_price is None or output_price is None:
        prices = f"{option('input_price')} and {option('output_price')}"
        raise InvalidInput(f"give either {option('rent')}, or both {prices}")
    return Price(
        values.dollars("input_price", input_price), values.dollars("output_price", output_price)
    )


def _refuse_for_trace(**given: object) -> None:
    for name, value in given.items():
        if value:
            raise InvalidInput(
                f"{option(name)} needs {option('prometheus')}: the option does not apply to a"
                f" trace file"
            )


def _unused(missing: str, **given: object) -> list[str]:
    """Warn of each option that has a value, but has no effect without `missing`."""
    flags = {"token": "--token-file"}
    names = (option(name, flag=flags.get(name)) for name, value in given.items() if value)
    return [f"The option {name} is not used, because it needs {missing}." for name in names]


def _period_ms(days: object, until: object) -> range:
    now = int(time.time())
    end = epoch_start(epoch_at(now if until is None else values.time("until", until)))
    if end > now:
        raise InvalidInput(f"{option('until')} is {utc(end)}, which is in the future", value=end)
    count = DEFAULT_DAYS if days is None else values.count("days", days, (1, MAX_DAYS))
    return range((end - count * DAY_SECONDS) * 1_000, end * 1_000)
