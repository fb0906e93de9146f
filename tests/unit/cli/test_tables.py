import io
import re

import pytest
from rich.console import Console

from rackstream.kit.cli.tables import numbers, table_of

AMOUNTS = ["$1,000,000.00", "$250,000.123456", "99.86 %", "$2,875,000.00"]


@pytest.mark.parametrize("width", [40, 60, 80, 100, 200])
def test_table__any_width__breaks_no_number_and_loses_no_text(width):
    """The address may wrap, but all its 42 characters must be there."""
    table = table_of("Holdings", "share", "wallet")
    numbers(table, "paid", "worth\ntoday", "uptime", "raised")
    table.add_row("Rackstream Cluster 1", "0x" + "ab" * 20, *AMOUNTS)
    output = io.StringIO()

    Console(file=output, width=width).print(table)

    text = output.getvalue()
    assert all(amount.split()[0] in text for amount in AMOUNTS)
    assert max(map(len, text.splitlines())) <= width
    assert len("".join(re.findall(r"\b(?:0x)?[ab]+\b", text))) == 42
