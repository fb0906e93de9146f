"""The demo's one screen, of figures that are made up."""

from io import StringIO
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from rich.console import Console

from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import ClusterId
from rackstream.finance.offerings.contract import Subscription
from rackstream.simulate.demo.equation import equal
from rackstream.simulate.demo.overview import print_overview
from rackstream.simulate.localnet.customers.wholesale import Tokens

FILES = {"picture": Path("out/demo/chart.png"), "report": Path("out/demo/report.txt")}


def demo_result(**changes: Any) -> Any:
    """A day of 143 GPUs, of which every amount has a fraction of a cent."""
    figures = ClusterFigures(ClusterId(1), 41_234, 143 * 3_600, 510_000, 140_000, 140_000)
    by_voucher = SimpleNamespace(taken_usd6=70_000_007, repeats=0, cut_off_usd6=0)
    by_x402 = SimpleNamespace(taken_usd6=8_000_001, repeats=0, cut_off_usd6=0)
    income = SimpleNamespace(leases_usd6=5_483_333_332, fee_usd6=0, royalty_usd6=2_340_000)
    received = 5_483_333_332 + 78_000_008 - 2_340_000
    parts = {"operator_earned": 900_009_999, "escrowed": 0, "tranches_assigned": 0,
             "reserve_assigned": 232_949_999, "undistributed": 0}  # fmt: skip
    return SimpleNamespace(
        scenario=SimpleNamespace(
            opened=SimpleNamespace(
                spec=SimpleNamespace(name="Rackstream Cluster 1"), term=lambda _: 143
            ),
            epochs=range(24),
            price_usd6=5_875_000,
        ),
        end=SimpleNamespace(
            figures=dict.fromkeys(range(24), figures),
            market=None,
            wholesale=None,
            wholesale_usd6=0,
            funding=SimpleNamespace(
                subscriptions=dict(enumerate(Subscription(n, n > 1, 0) for n in range(7))),
                totals=SimpleNamespace(accepted_gpus=143, released_usd6=3_217_500 * 10**6),
                loan=SimpleNamespace(
                    lent_usd6=357_500 * 10**6, terms=SimpleNamespace(rate_bps=900)
                ),
            ),
            sales=SimpleNamespace(
                bills=[None] * 1_200,
                tokens=Tokens(2_048 * 1_200, 27 * 1_200),
                by_voucher=by_voucher,
                by_x402=by_x402,
                income=income,
                plan=SimpleNamespace(left_out=3, rows_without_tokens=2, doubts=()),
            ),
            waterfall=SimpleNamespace(**parts, holders_assigned=received - sum(parts.values())),
        ),
        trace=SimpleNamespace(series=range(150), notes=["Rows of the trace without a value: 5."]),
        skipped_epochs=2,
        restarts={f"reporter-{number}": 12 for number in range(1, 5)},
        seconds=248.4,
        **{"equations": [equal("a = b", 1, 1)] * 43, **changes},
    )


def overview_lines(width: int, **changes: Any) -> list[str]:
    output = StringIO()
    print_overview(demo_result(**changes), FILES, Console(file=output, width=width))
    return output.getvalue().splitlines()


@pytest.mark.parametrize("width", [80, 100, 240])
def test_print_overview__any_terminal__fits_on_a_screen(width):
    lines = overview_lines(width, equations=[equal("a = b", 1, 1)] * 43)
    assert len(lines) <= 40
    assert max(map(len, lines)) <= 80
    assert "All 43 equations hold." in lines


def test_print_overview__fractions_of_cents__rounded_parts_add_up_to_their_totals():
    """The example cluster costs $3,575,000, and its customers pay $5,561.33334."""
    amounts = [line.split("$")[-1] for line in overview_lines(width=100) if "$" in line]
    cents = [int(amount.replace(",", "").replace(".", "")) for amount in amounts]
    shares, loan, price, inference, leases, paid, *earned, total = cents
    assert shares + loan == price == 357_500_000
    assert inference + leases == paid == total == sum(earned) == 556_133


def test_print_overview__equations_fail__each_is_shown_whole():
    text = "a long equation that goes on and on, " * 4 + "= something else"
    lines = overview_lines(width=80, equations=[equal("a = b", 1, 1), equal(text, 1_000, 2)])
    assert "1 of 2 equations do not hold:" in lines
    assert f"  {text}: 2, expected 1,000" in lines
