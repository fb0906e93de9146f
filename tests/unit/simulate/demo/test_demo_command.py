"""Which options of `rackstream demo` select the market and the wholesale customer."""

import pytest
from click.testing import CliRunner

from rackstream.simulate.demo import run
from rackstream.simulate.demo.command import cli


@pytest.mark.parametrize(
    ("line", "price_usd6", "rent_usd6"),
    [
        ("", 5_875_000, 5_875_000 * 40 // 100),
        ("--market", 5_875_000, 5_875_000 * 40 // 100),
        ("--no-market", 5_875_000, None),
        ("--price 0 --no-market", 0, None),
        ("--price 10", 10_000_000, 4_000_000),
    ],
)
def test_cli__market_and_price__market_has_a_rent_unless_it_is_off(
    monkeypatch, line, price_usd6, rent_usd6
):
    """The default price is $5.875. The rent is 40 % of the price, or None without a market."""
    runs: list[run.DemoOptions] = []
    monkeypatch.setattr(run, "run", lambda options, *_, **__: runs.append(options))
    assert CliRunner().invoke(cli, line.split()).exit_code == 0

    [options] = runs
    assert options.price_usd6 == price_usd6
    assert options.rent_usd6 == rent_usd6


@pytest.mark.parametrize(
    ("arguments", "has_wholesale"),
    [
        ([], True),
        (["--epochs", "2", "--requests", __file__], True),
        (["--no-wholesale"], False),
        (["--market"], False),
        (["--no-market"], False),
        (["--price", "5.875"], False),
        (["--trace", __file__], False),
        (["--trace", __file__, "--price", "2", "--wholesale"], True),
    ],
)
def test_cli__wholesale__is_the_default_only_in_the_built_in_example(
    monkeypatch, arguments, has_wholesale
):
    """A market, price or trace option leaves the example. `__file__` stands for any file."""
    runs: list[run.DemoOptions] = []
    monkeypatch.setattr(run, "run", lambda options, *_, **__: runs.append(options))
    assert CliRunner().invoke(cli, arguments).exit_code == 0
    assert [options.has_wholesale for options in runs] == [has_wholesale]
