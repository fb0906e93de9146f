"""Users' text is only text: it changes no review, controls no terminal, and starts no line."""

import re
import shlex
from dataclasses import dataclass, field
from datetime import timedelta

import pytest
from click.testing import CliRunner

import rackstream
from rackstream.cli.root import rackstream as command
from tests.support.cli.reading_commands import all_reading_commands
from tests.support.features.deal_files import write_deal

HOLDER, BUYER, LENDER = (f"TEST::{number}" for number in (10, 11, 12))
HARMLESS = "Aurora"
HOSTILE = {
    "forged protection": "Protected: Cluster 1: Forged. ",
    "forged warning": "Warning: Forged. [/red]",
    "escape code and line break": "A\x1b[2J\x9b\r\nForged\u2028Forged",
}


@dataclass
class Visit:
    """Everything that an investor saw, by the command or order that showed it."""

    outputs: dict = field(default_factory=dict)
    orders: dict = field(default_factory=dict)
    names_in_json: list = field(default_factory=list)

    @property
    def reviews(self):
        """Each order's risks and protections, without the figures that depend on the second."""
        found = {}
        for name, order in self.orders.items():
            lines = map(str.strip, str(order).splitlines())
            protections = [line for line in lines if line.startswith("Protected:")]
            found[name] = [re.sub(r"\d+", "0", term) for term in (*order.warnings, *protections)]
        return found


@pytest.fixture(scope="module")
def platform():
    with rackstream.local(quiet=True) as platform:
        for account in ("TEST::0", HOLDER, BUYER, LENDER):
            platform.fund(account, 500_000)
        yield platform


@pytest.fixture(scope="module")
def harmless_visit(platform, tmp_path_factory):
    with platform.branch():
        return visit(platform, HARMLESS, tmp_path_factory.mktemp("harmless"))


def run(platform, line):
    variables = {
        "RACKSTREAM_RPC_URL": platform.urls["chain"],
        "RACKSTREAM_DEPLOYMENTS_DIR": str(platform.deployments),
    }
    # Without colour, click would remove the escape codes that a terminal gets.
    result = CliRunner().invoke(
        command, shlex.split(line), env=variables, color=True, catch_exceptions=False
    )
    assert result.exit_code == 0, f"{line}: {result.output}"
    return result.output


def visit(platform, text, folder):
    """Put `text` wherever users can write, then read everything and plan every order."""
    holder, buyer, lender = map(platform.as_account, (HOLDER, BUYER, LENDER))
    # Contracts and plans refuse control characters in these fields.
    plain = "".join(filter(str.isprintable, text)).strip()
    seen = Visit()

    seen.outputs["create_cluster"] = repr(
        platform.create_cluster(
            text,
            text,
            gpus=[f"GPU-{number}" for number in range(8)],
            model=plain,
            spec={"region": plain},
            holders={HOLDER: 2_200},
            share_price=100,
            loans=[{"lender": LENDER, "dollars": 60_000, "rate": "10%", "months": 48}],
        ).send()
    )
    seen.orders["pay"] = platform.pay(1, 700, ref=text, model=plain, output_tokens=10**8)
    seen.orders["pay"].send()
    platform.prepay(1, 300, days=30, ref=text[1:]).send()
    platform.simulate(1, 1, utilisation=0.7, rent=2.6)
    seen.orders["propose"] = holder.propose(1, operator=BUYER, text=text)
    proposal = seen.orders["propose"].send().details["proposalId"]
    lease_offer = platform.offer_gpus(1, 4, 200, 2).send().details["offerId"]
    seen.orders["rent"] = buyer.rent(lease_offer, gpus=2, hours=150)
    seen.orders["rent"].send()
    platform.assign_gpus(1, host=plain).send()
    platform.advance(days=4)
    holder.sell(1, 100, price=95).send()
    lending = f"--dollars 1000 --limit 20 --rate-bps 900 --notice-days 7 --account {LENDER}"
    run(platform, f"share-loan offer 1 {lending} --yes")
    run(platform, f"share-loan admit 1 --borrower {HOLDER} --yes")
    seen.outputs["offering create"] = "".join(open_offering(platform, text, folder))

    seen.orders |= {
        "buy": buyer.buy(1, 50),
        "sell": holder.sell(1, 10, price=96),
        "transfer": holder.transfer(1, BUYER, 10),
        "borrow": holder.borrow(platform.share_loans(1).offers[0], 500),
        "vote": holder.vote(1, proposal, "for"),
        "delegate": holder.delegate(1, to=BUYER),
        "subscribe": buyer.subscribe(2, 10),
        "claim": lender.claim(),
    }
    seen.outputs |= {f"{name}()": str(order) for name, order in seen.orders.items()}
    names = {"holder": holder.address, "buyer": buyer.address}
    names["month"] = f"{platform.advance(seconds=1):%Y-%m}"
    for line in (*all_reading_commands(), "offering view 2", "cluster view 2"):
        seen.outputs[line] = run(platform, line.format(**names))
    clusters = platform.clusters()
    for name, result in {
        "clusters": clusters,
        "clusters[0]": clusters[0],
        "offering": platform.offering(2),
        "portfolio": holder.portfolio(),
        "statement": holder.statement(),
    }.items():
        seen.outputs[f"{name}()"] = str(result)
    seen.names_in_json = [cluster.name for cluster in clusters]
    return seen


def open_offering(platform, text, folder):
    """Open the subscriptions of cluster 2, and yield what the commands print."""
    (folder / "prospectus.txt").write_text("An example")
    today = platform.advance(seconds=1).date()
    offering = dict.fromkeys(("payee", "operator", "transferAgent"), platform.address) | {
        "closesAt": f"{today + timedelta(days=30)}",
        "deliverBy": f"{today + timedelta(days=90)}",
        "prospectus": "prospectus.txt",
        "onOrder": "50%",
        "acceptanceTest": "7 days",
    }
    file = shlex.quote(str(write_deal(folder, name=text, symbol=text, offering=offering)))
    for verb in ("create", "finalize 2", "create"):
        yield run(platform, f"offering {verb} --file {file} --yes")


@pytest.mark.parametrize("text", HOSTILE.values(), ids=HOSTILE)
def test_users_text__hostile__changes_no_review_and_starts_no_line(
    platform, harmless_visit, text, tmp_path
):
    with platform.branch():
        seen = visit(platform, text, tmp_path)

    assert seen.reviews == harmless_visit.reviews
    assert any(line.startswith("Protected:") for line in seen.reviews["subscribe"])
    assert seen.names_in_json == [text, text]
    for name, output in seen.outputs.items():
        assert output.replace("\n", "").isprintable(), name
        assert not re.search(r"^\s*(\w+: (Cluster 1: )?)?Forged", output, re.MULTILINE), name
