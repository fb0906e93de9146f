"""Builds the tables that `rackstream cluster parties` prints."""

from collections.abc import Iterator, Sequence

from rich.text import Text

from rackstream.domain.terms import grave_risk
from rackstream.invest.parties.messages import namesake_warning, record_rows
from rackstream.invest.parties.reader import Party
from rackstream.kit.cli.tables import Table, numbers, table_of


def party_tables(parties: Sequence[Party]) -> Iterator[Table | str]:
    offices = table_of("Who is behind it", "role", "address", "in its own words, unchecked")
    for party in parties:
        words = filter(None, (party.name, party.website, party.contact))
        offices.add_row(party.office, party.address, Text("\n".join(words)))
    yield offices
    for party in parties:
        if party.namesakes:
            yield grave_risk(f"The {party.office}'s name: {namesake_warning(party)}")
        if party.record:
            record = table_of(f"Record of {party.address}", "figure")
            numbers(record, "in the role, on chain")
            for row in record_rows(party.record):
                record.add_row(*row)
            yield record
