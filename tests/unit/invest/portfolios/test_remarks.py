"""The remarks below a portfolio's table do not repeat themselves."""

from rackstream.invest.portfolios.holdings.worth import Basis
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


def test_remarks__subscription_beside_shares__has_its_basis_and_notes_on_one_line():
    shares = Position(
        kind=PositionKind.SHARES, cluster_id=1, paid_usd6=0, units=1, basis=Basis.BOOK
    )
    subscription = Position(
        kind=PositionKind.SUBSCRIPTION, cluster_id=2, paid_usd6=5, worth_usd6=5, basis=Basis.COST
    )

    assert list(remarks([shares, subscription.with_note("1 share subscribed.")])) == [
        "Cluster 1: Valued at book value.",
        "Cluster 2: Valued at cost. 1 share subscribed.",
    ]
