"""The remarks below a portfolio's table do not repeat themselves."""

from rackstream.invest.portfolios.positions import Position, PositionKind
from rackstream.invest.portfolios.tables import remarks


def test_remarks__holdings_share_notes__says_each_once():
    notes = {1: ["No bid.", "A gift."], 2: ["No bid.", "Pledged."], 3: ["No bid.", "A gift."]}
    positions = [
        Position(kind=PositionKind.SHARES, cluster_id=cluster_id, paid_usd6=0, notes=its_notes)
        for cluster_id, its_notes in notes.items()
    ]

    assert list(remarks(positions)) == [
        "All holdings: No bid.",
        "Cluster 1, Cluster 3: A gift.",
        "Cluster 2: Pledged.",
    ]
