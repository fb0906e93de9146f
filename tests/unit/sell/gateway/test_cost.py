"""The amounts against which a payment is checked."""

from rackstream.sell.gateway.billing.cost import Cost


def test_or_higher__either_cluster_is_dearer__covers_it():
    cheap = Cost(least_usd6=1, most_usd6=40, offer_usd6=20, accepted_usd6=10)
    dear = Cost(least_usd6=2, most_usd6=80, offer_usd6=30, accepted_usd6=15)

    assert cheap.or_higher(dear) == dear.or_higher(cheap) == dear
