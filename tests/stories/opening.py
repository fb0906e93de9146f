"""Creates the three clusters with which every story begins."""

import json
from pathlib import Path

from tests.stories.story import DIRECT, INVESTORS, OFFERED, PLANNED

EQUITY = 70_000
"""The dollars that an offering raises: 700 shares of $100."""

_SPEC = {
    "gpuModel": "H100-SXM5-80GB",
    "gpuCount": 8,
    "region": "eu",
    "maxPower": "700 W",
    "idlePower": "90 W",
    "pue": 1.95,
    "tariff": "$0.10/kWh",
    "contractedRate": "$0.32/GPU-hour",
    "life": "5 years",
    "reserveShare": "10%",
    "reserveTarget": "$9,000",
}


def open_clusters(story, dice):
    for account in INVESTORS.values():
        story.platform.fund(account, 900_000)
    _create_offered(story, dice)
    create_direct(story)
    create_planned(story, on_order=dice.choice(["0%", "30%"]))
    for name in dice.sample(list(INVESTORS), dice.choice([0, 2, 2])):
        story.order(name, "subscribe", PLANNED, dice.choice([40, 150]))
    story.platform.simulate([OFFERED, DIRECT], 2, utilisation=0.8, rent=2.5)
    story.start_pages()


def write_cluster_file(name, symbol, *, loans=(), **offering):
    document = {
        "name": name,
        "symbol": symbol,
        "authorisedShares": 700,
        "spec": _SPEC | {"pricePaid": f"${EQUITY + sum(loans)}"},
        "forecast": {"price": "$2/GPU-hour", "utilisation": "80%"},
        "offering": {"price": "$100", "softCap": 700, "hardCap": 700} | offering,
        "loans": [
            {
                "rank": rank,
                "maxPrincipal": f"${dollars}",
                "maxRate": f"{5 + 6 * rank}%",
                "refinanceable": rank == 1,
            }
            for rank, dollars in enumerate(loans, start=1)
        ],
    }
    path = Path(f"{symbol}.json")
    path.write_text(json.dumps(document))
    return str(path)


def _create_offered(story, dice):
    """It is live, and has up to two loans."""
    loans = dice.choice([[], [60_000], [60_000], [45_000, 20_000]])
    lenders = dice.sample(["bob", "cy", "dan"], len(loans))
    story.findings.log.append(f"# cluster 1: ann 400, bob 300 shares; loans {loans} from {lenders}")
    story.platform.create_cluster(
        file=write_cluster_file("Offered", "OFF", loans=loans),
        holders={INVESTORS["ann"]: 400, INVESTORS["bob"]: 300},
        lenders=[INVESTORS[name] for name in lenders] or None,
    ).send()


def create_direct(story):
    """Its issuer has handed out the shares itself."""
    story.findings.log.append("# cluster 2: ann 300, dan 200 shares")
    holders = {INVESTORS["ann"]: 300, INVESTORS["dan"]: 200}
    story.platform.create_cluster("Direct", "DIR", gpus=2, model="H100", holders=holders).send()
    for power, name in [("transfer-agent", "agent"), ("trustee", "trustee")]:
        story.command(
            "issuer", f"cluster appoint {DIRECT} --power {power} --who {story.accounts[name]}"
        )


def write_planned_file(story, name, symbol, *, on_order):
    Path("prospectus.pdf").write_text("A prospectus")
    return write_cluster_file(
        name,
        symbol,
        softCap=100,
        closesAt=story.date(days_ahead=12),
        deliverBy=story.date(days_ahead=60),
        onOrder=on_order,
        prospectus="prospectus.pdf",
        payee=story.platform.accounts[18],
        operator=story.platform.accounts[19],
        transferAgent=story.address("agent"),
    )


def create_planned(story, *, on_order):
    """It still raises money, and its GPUs never come."""
    path = write_planned_file(story, "Planned", "PLAN", on_order=on_order)
    issuer = story.accounts["issuer"]
    offices = f"--sponsor {issuer} --trustee {story.accounts['trustee']}"
    story.send(f"offering create --file {path} {offices}", issuer)
    story.send(f"offering finalize {PLANNED} --file {path}", issuer)
    story.send(f"offering create --file {path}", issuer)
