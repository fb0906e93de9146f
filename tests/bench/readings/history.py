"""Builds ten clusters with a year of history, on a node.

Usage: `python -m tests.bench.readings.history FOLDER URL`. Run it with the older of the compared
releases, so that both know its contracts. It may import only the package's public names.
"""

import sys
from pathlib import Path

import rackstream
from tests.support.features.crowd import crowd_of

CLUSTERS = list(range(1, 11))
HOLDERS = 100
"""Of the first cluster. The others have two."""

INVESTOR = "TEST::1"
MAKER = "TEST::2"


def live_a_year(platform) -> None:
    """Every cluster is paid daily. Each quarter, the investor buys shares of all, and claims."""
    investor = platform.as_account(INVESTOR)
    maker = platform.as_account(MAKER)
    platform.fund(INVESTOR, 500_000)
    for cluster in CLUSTERS:
        holders = {INVESTOR: 500, MAKER: 1_500}
        if cluster == 1:
            holders |= dict.fromkeys(crowd_of(HOLDERS - len(holders)), 5)
        platform.create_cluster(
            f"Cluster {cluster}", f"GPU{cluster}", gpus=8, model="H100", holders=holders
        ).send()
    for days in (90, 91, 92, 92):
        platform.simulate(CLUSTERS, days, uptime=0.99, utilisation=0.7, rent=2.6)
        for cluster in CLUSTERS:
            maker.sell(cluster, 10, price=90, again=True).send()
            investor.buy(cluster, 10, again=True).send()
        investor.claim().send()
        print(f"{days} more days", flush=True)


if __name__ == "__main__":
    with rackstream.local(Path(sys.argv[1]), node=sys.argv[2], quiet=True) as platform:
        live_a_year(platform)
