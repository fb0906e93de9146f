"""Sets up two more clusters for `rackstream up`. The second cluster is live and attested. The third
is an open offering."""

import hashlib
import re
from dataclasses import replace
from pathlib import Path

from rackstream.domain.attestation.promise import name_with_pdi
from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.outside_income import row_id, source_id
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import DAY_SECONDS, YEAR_SECONDS, ClusterId
from rackstream.finance.offerings import plans as offerings
from rackstream.oracle.recordings.files import load_trace
from rackstream.oracle.recordings.replay import gpu_set_of_trace
from rackstream.oracle.recordings.synthetic import SELF_MADE, self_made_rows
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.deal.forecast import Forecast
from rackstream.own.clusters.offering_terms import (
    DEFAULT_TEST_EPOCHS,
    LoanLimits,
    OfferingPlan,
    SaleTerms,
)
from rackstream.own.clusters.plans import add_related_party
from rackstream.own.income.ledger.bookings import Change, transfers
from rackstream.own.income.plans.imports import plan_import
from rackstream.own.income.statements.lines import Line
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import spec_of
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.services import Telemetry
from rackstream.simulate.localnet.setup.actors import Actors
from rackstream.simulate.localnet.setup.first_cluster import issue, next_cluster_id
from rackstream.simulate.localnet.setup.offering import FIRST_PROSPECTUS, charter_for, offer

SECOND_GPUS = 8
SECOND_IDLE_WATTS = 60
SECOND_MAX_WATTS = 400
SECOND_FAMILY = "GH100"
SECOND_HOLDERS = {dev_accounts.SECOND_OPERATOR: 6_000, dev_accounts.HOLDERS[2]: 3_600}
"""The number of shares that each holder of the second cluster owns. A share costs $10."""

_OUTSIDE_USD6 = 48 * UNIT

_SUBSCRIPTIONS = {dev_accounts.HOLDERS[2]: 1_200, dev_accounts.HOLDERS[3]: 600}

_PROSPECTUS = """Rackstream Cluster 3: prospectus

This offering is an example on a local chain. Its GPUs, its dollars and its parties are not real.

The sponsor wants to buy 16 H200 GPUs for $560,000 and run them in ap-southeast-1. They will sell
inference and leases.

Terms
{terms}

Risks
- Income depends on the demand for GPUs, and their prices fall as newer ones appear.
- Running costs and the loan are paid before the holders earn anything.
- The GPUs are worth little after five years.
- You may find no buyer for your shares.
"""


def synthetic_gpus(
    cluster_id: ClusterId,
    count: int,
    agent: Account,
    trace_file: Path,
    anchor_ms: int,
    *,
    with_pdis: bool = False,
) -> GpuSet:
    """Write a synthetic trace with GPU names unique to this cluster. Return its GPU set."""
    rows = "".join(self_made_rows(count, interval_seconds=120))

    def renamed(found: re.Match[str]) -> str:
        name = f"{SELF_MADE}-{cluster_id}-{found[1]}"
        pdi = int.from_bytes(hashlib.sha256(name.encode()).digest()[:8])
        return name_with_pdi(name, pdi) if with_pdis else name

    trace_file.write_text(re.sub(rf"{SELF_MADE}-(gpu[\w-]*)", renamed, rows))
    trace = load_trace(trace_file)
    return gpu_set_of_trace(
        cluster_id, trace, [agent.address], anchor_ms=anchor_ms, is_repeated=True
    )


def second_telemetry(cluster_id: ClusterId, state: Path, anchor_ms: int) -> Telemetry:
    """Write the second cluster's trace to the folder `state`, and return its GPUs and agent."""
    agent = dev_accounts.SECOND_AGENT
    trace = state / "second-cluster.csv"
    gpus = synthetic_gpus(cluster_id, SECOND_GPUS, agent, trace, anchor_ms, with_pdis=True)
    return Telemetry(
        gpus=gpus,
        agents=[agent],
        trace=trace,
        anchor_ms=anchor_ms,
        is_repeated=True,
        idle_watts=SECOND_IDLE_WATTS,
        max_watts=SECOND_MAX_WATTS,
        simulated_chips=SECOND_FAMILY,
    )


async def open_second(actors: Actors, state: Path, anchor_ms: int) -> ClusterId:
    """Create the second cluster: eight H100s with simulated chips, measured from `anchor_ms` on.

    One customer is declared a related party. The operator also pays the cluster two days of income
    from outside the platform.
    """
    cluster_id = await next_cluster_id(actors)
    operator = dev_accounts.SECOND_OPERATOR
    gpus = second_telemetry(cluster_id, state, anchor_ms).gpus
    spec = spec_of(f"H100-NVL+{SECOND_FAMILY}", "us-east-1", SECOND_GPUS, 12_000 * UNIT, gpus) | {
        "gpuMaxPowerWatts": SECOND_MAX_WATTS,
        "gpuIdlePowerWatts": SECOND_IDLE_WATTS,
        "pueBps": 15_400,
        "tariffUsd6PerKwh": 81_000,
        "depreciationLifeSeconds": 4 * YEAR_SECONDS,
    }
    shares = sum(SECOND_HOLDERS.values()) * UNIT
    cluster = ClusterFile(
        name="Rackstream Cluster 2",
        symbol="RACK2",
        issuer=None,
        authorised_shares=shares,
        spec=spec,
        gpus=gpus,
    )
    await actors.fund(operator)
    await actors.admit(operator)
    await issue(actors, cluster_id, cluster, operator, operator, SECOND_HOLDERS)
    related = dev_accounts.CUSTOMERS[2].address
    await actors.run(operator, add_related_party, cluster_id, related, None, bytes(32))
    today = anchor_ms // 1_000 // DAY_SECONDS
    line = Line("marketplace payout 1", range(today, today + 2), _OUTSIDE_USD6)
    await actors.fund(operator, line.usd6)
    change = Change(line, row_id(line.reference), line.usd6)
    payments = list(transfers([change], source_id("marketplace"), credit_usd6=0))
    await actors.run(operator, plan_import, cluster_id, payments)
    return cluster_id


async def open_offering(actors: Actors, documents: Path) -> None:
    """Offer shares of GPUs that are not bought yet, and write the prospectuses to `documents`."""
    cluster_id = await next_cluster_id(actors)
    sponsor = dev_accounts.THIRD_OPERATOR
    spec = spec_of("H200-SXM-141GB", "ap-southeast-1", 16, 35_000 * UNIT, None) | {
        "tariffUsd6PerKwh": 150_000,
        "contractedRateUsd6PerGpuHour": 250_000,
    }
    plan = _plan(spec, await actors.chain.now())
    terms = (line for line in plan.describe() if "prospectus" not in line)
    prospectus = _PROSPECTUS.format(terms="\n".join(f"- {line}" for line in terms)).encode()
    _write_prospectuses(documents, prospectus)
    sale = replace(plan.sale, prospectus=hashlib.sha256(prospectus).digest())
    cluster = ClusterFile(
        name="Rackstream Cluster 3",
        symbol="RACK3",
        issuer=None,
        authorised_shares=sale.hard_cap * UNIT,
        spec=spec,
        gpus=None,
        offering=replace(plan, sale=sale),
        forecast=Forecast(2_500_000, 7_000, is_stated=True),
    )
    await actors.fund(sponsor)
    await offer(actors, cluster_id, cluster, sponsor)
    for investor, shares in _SUBSCRIPTIONS.items():
        await actors.fund(investor, shares * sale.price_usd6)
        await actors.run(investor, offerings.subscribe, cluster_id, shares)


def _write_prospectuses(documents: Path, third: bytes) -> None:
    documents.mkdir(exist_ok=True)
    (documents / "prospectus-1.txt").write_bytes(FIRST_PROSPECTUS)
    (documents / "prospectus-3.txt").write_bytes(third)


def _plan(spec: dict[str, bytes | int], now: int) -> OfferingPlan:
    """Plan the offering: shares pay at least 70 % of the price, and a senior loan the rest."""
    today = now // DAY_SECONDS
    sale = SaleTerms(
        price_usd6=100 * UNIT,
        soft_cap=3_920,
        hard_cap=5_600,
        closes_at=(today + 60) * DAY_SECONDS,
        deliver_by=(today + 180) * DAY_SECONDS,
        on_order_bps=3_000,
        payee=dev_accounts.SUPPLIER.address,
        prospectus=bytes(32),
    )
    charter = replace(
        charter_for(spec, dev_accounts.THIRD_OPERATOR, DEFAULT_TEST_EPOCHS),
        max_tariff=200_000,
        max_contracted_rate=300_000,
        max_holding=2_000 * UNIT,
        locked_until=(today + 730, today + 365, today + 365),
    )
    loan = LoanLimits.over(168_000 * UNIT, 1_100, 36)
    return OfferingPlan(sale, charter, (loan,), int(spec["pricePaidUsd6"]))
