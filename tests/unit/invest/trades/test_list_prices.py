"""A list's own prices and sums must agree with the price of its sale."""

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import TableRefused
from rackstream.invest.trades.list_prices import require_price
from rackstream.own.shares.allocations import read_allocations

USD = 10**6


@pytest.fixture
def sell_at_100(tmp_path):
    def sell_at_100(heading, cell, settings=""):
        path = tmp_path / "list.csv"
        path.write_text(f'wallet,shares,Ownership %,{heading}\n0x{"11" * 20},50,5%,"{cell}"\n')
        layout = Layout.parse(settings)
        listed = read_allocations(path, layout)
        require_price(listed, 100 * USD, layout)
        return list(listed.values())

    return sell_at_100


@pytest.mark.parametrize(
    ("heading", "right", "wrong"),
    [
        ("price per share", "$100.00", "$80.00"),
        ("Issue price", "100", "$1,000.00"),
        ("Investment amount", "$5,000.00", "$6,250.00"),
        ("Commitment", "5,000", "6250"),
    ],
)
def test_require_price__a_column_of_money__must_agree(sell_at_100, heading, right, wrong):
    assert sell_at_100(heading, right) == [50 * USD]
    assert sell_at_100(heading, wrong, f"ignore={heading}") == [50 * USD]
    with pytest.raises(TableRefused, match=f"row 2: column '{heading}' has"):
        sell_at_100(heading, wrong)
