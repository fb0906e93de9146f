"""Writes a customer's spending in one month as CSV."""

import csv
from collections import defaultdict
from collections.abc import Iterable
from decimal import Decimal
from io import StringIO

from rackstream.domain.formatting import csv_text
from rackstream.domain.payments.spending import Spending


def statement_csv(spending: Iterable[Spending], month: str) -> str:
    """Write one row for each day and model of `month`, such as `2030-01`. Keys are added up."""
    groups = defaultdict(list)
    for entry in spending:
        if entry.day.startswith(month):
            groups[entry.day, entry.model].append(entry)
    output = StringIO()
    writer = csv.writer(output, lineterminator="\n")
    writer.writerow(["day", "model", "requests", "input_tokens", "output_tokens", "dollars"])
    for (day, model), entries in sorted(groups.items()):
        writer.writerow(
            [
                day,
                csv_text(model),
                sum(entry.requests for entry in entries),
                sum(entry.input_tokens for entry in entries),
                sum(entry.output_tokens for entry in entries),
                Decimal(sum(entry.charge_usd6 for entry in entries)).scaleb(-6),
            ]
        )
    return output.getvalue()
