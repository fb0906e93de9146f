"""Sets up a live cluster on an empty local chain, with the planners of the commands."""

from __future__ import annotations

import signal
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import accumulate
from pathlib import Path
from typing import TYPE_CHECKING

from rackstream.chain.deployments import Deployment
from rackstream.chain.deployments import save as save_deployment
from rackstream.chain.views import word_of
from rackstream.dev.localnet import dev_accounts
from rackstream.dev.localnet.dev_accounts import Account
from rackstream.dev.localnet.local_financing import OFFERED_SHARES, SUBSCRIPTIONS, LocalFinancing
from rackstream.domain.payments.prices import Price, Quote, SignedQuote
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.features.clusters.cluster_file import ClusterFile
from rackstream.features.payments import fleet_file
from rackstream.features.payments import plans as payments
from rackstream.features.payments.reader import find_model
from rackstream.recordings.gpu_trace import Trace
from rackstream.recordings.replay import gpu_set_of_trace
from rackstream.types import UINT64_MAX, Address, ClusterId

if TYPE_CHECKING:
    from ape.api import AccountAPI

    from rackstream.deployment.record import Record

USD = 10**6
SHARE = 10**6
YEAR_SECONDS = 365 * 86_400

PRICE_PER_GPU_USD6 = 25_000 * USD
"""What one used H100 cost in 2026, installed."""

CUSTOMER_FUNDS_USD6 = 10**9 * USD

INFERENCE_FUNDS_USD6 = 100_000 * USD
"""Deposit of each customer that pays by voucher, and the limit of its session key."""

MODEL = "rackstream-ngram"
SLOTS = 64

ROYALTY_BPS = 300
"""The model owner's royalty, in 1/10,000 of the payments."""

PRICE = Price(30 * USD, 60 * USD)
"""Per million input and output tokens: OpenAI's price of GPT-4 in November 2023, when the trace of
requests was recorded.
"""

STEPS = 9
OnStep = Callable[[str], None]


@dataclass(frozen=True)
class LocalCluster:
    """A live cluster: its contracts, its registered GPUs and its specification."""

    chain_id: int
    cluster_id: ClusterId
    first_epoch: int
    start_block: int
    registry: Address
    oracle: Address
    waterfall: Address
    payments: Address
    settler: Address
    stablecoin: Address
    share: Address
    gpus: GpuSet
    spec: ClusterFile
    financing: LocalFinancing | None = None
    """None unless this run has offered the shares."""

    def term(self, field: str) -> int:
        """A numeric field of the specification."""
        value = self.spec.spec[field]
        assert isinstance(value, int)
        return value


def gpus_at_once(gpus: GpuSet, until_ms: int) -> int:
    """The most GPUs that are in service together before a Unix millisecond."""
    changes = [(gpu.from_ms, 1) for gpu in gpus] + [(gpu.until_ms, -1) for gpu in gpus]
    return max(accumulate(change for at, change in sorted(changes) if at < until_ms), default=1)


def cluster_of(
    gpus: GpuSet, *, max_watts: int, idle_watts: int, until_ms: int = UINT64_MAX
) -> ClusterFile:
    """The specification of a cluster with the trace's GPUs.

    - As many GPUs as run at once before `until_ms`. A trace's containers come and go: counted one
      by one, they would fail the acceptance test.
    - H100s with a PUE of 1.3, at $0.0929 per kWh.
    - Other costs are $0.05 per GPU-hour instead of a full rack's $0.25, because the recorded
      cluster is idle for most of a day and could not pay for its nights.
    - The reserve gets a twentieth of what the operator leaves, until it has a fifth of the price.
    """
    count = gpus_at_once(gpus, until_ms)
    price = PRICE_PER_GPU_USD6 * count
    spec: dict[str, bytes | int] = {
        "gpuModel": word_of("H100-SXM5-80GB"),
        "region": word_of("eu-north-1"),
        "gpuSetRoot": bytes(gpus.root),
        "documentsRoot": bytes(32),
        "gpuCount": count,
        "gpuMaxPowerWatts": max_watts,
        "gpuIdlePowerWatts": idle_watts,
        "pueBps": 13_000,
        "tariffUsd6PerKwh": 92_900,
        "contractedRateUsd6PerGpuHour": 50_000,
        "reserveShareBps": 500,
        "depreciationLifeSeconds": 5 * YEAR_SECONDS,
        "pricePaidUsd6": price,
        "reserveTargetUsd6": price // 5,
    }
    return ClusterFile("Rackstream Cluster 1", "RACK1", None, OFFERED_SHARES * SHARE, spec, gpus)


@contextmanager
def connected(url: str) -> Iterator[None]:
    """Connect ape to the anvil at `url`, without ape's own output."""
    on_interrupt = signal.getsignal(signal.SIGINT)
    from ape import networks
    from ape.logging import LogLevel, logger

    from rackstream.deployment import ape_project

    # Importing ape replaces the handler of Ctrl-C by one that exits silently.
    signal.signal(signal.SIGINT, on_interrupt)
    logger.set_level(LogLevel.ERROR)
    ape_project.configure()
    with networks.ethereum.local.use_provider("foundry", provider_settings={"host": url}) as anvil:
        if anvil.make_request("anvil_getAutomine", []):
            yield
            return
    # With a block time, the provider above would not wait for transactions to be mined.
    with networks.parse_network_choice(f"ethereum:local:{url}"):
        yield


def open_cluster(
    trace: Trace,
    agents: Sequence[Account],
    deployments: Path,
    *,
    anchor_ms: int,
    is_repeated: bool,
    until_ms: int = UINT64_MAX,
    deliver_by: int | None,
    idle_watts: int,
    max_watts: int,
    fleet: Path,
    upstream_url: str,
    on_step: OnStep,
) -> LocalCluster:
    """Set up a live cluster with the trace's GPUs, its holders, customers and prices.

    The operator's quote for the server at `upstream_url` is written to `fleet`. Ape must be
    connected. Raises RackstreamError and ape's errors, as the commands do.

    Args:
        anchor_ms, until_ms: Start and end of the replay. The set-up must end in the hour before.
        deliver_by: Delivery date of the offering, which moves the chain's clock on by
            OFFERING_SECONDS. None leaves the clock alone: the issuer hands out the shares.
    """
    from ape import accounts

    from rackstream.deployment import rollout
    from rackstream.deployment.record import Record
    from rackstream.dev.localnet.offering_setup import OfferingSetup, admit
    from rackstream.dev.localnet.reporter_setup import account_of, set_up

    actors = accounts.test_accounts

    on_step("deploying the contracts")
    deployer = actors[dev_accounts.DEPLOYER]
    named = {
        "admin": dev_accounts.ADMIN,
        "registrar": dev_accounts.REGISTRAR,
        "guardian": dev_accounts.GUARDIAN,
        "compliance": dev_accounts.COMPLIANCE,
        "oracle_admin": dev_accounts.ORACLE_ADMIN,
        "arbiter": dev_accounts.GUARDIAN,
    }
    holders = rollout.holders_of(
        deployer,
        {role: str(actors[index].address) for role, index in named.items()},
        (str(actors[dev_accounts.KYC_PROVIDER].address),),
    )
    is_gone = Record(deployments).is_of_another_local_chain()
    for _ in rollout.roll_out(deployer, holders, None, deployments, discard=is_gone):
        pass
    record = Record(deployments)
    system = record.system()

    on_step("registering the reporters")
    set_up(
        system,
        [account_of(reporter) for reporter in dev_accounts.REPORTERS],
        deployer,
        actors[dev_accounts.ORACLE_ADMIN],
    )

    on_step(f"admitting {len(dev_accounts.HOLDERS)} investors")
    for holder in dev_accounts.HOLDERS:
        admit(system, holder)

    cluster_id = ClusterId(int(system.registry.clusterCount()) + 1)
    gpus = gpu_set_of_trace(
        cluster_id,
        trace,
        [agent.address for agent in agents],
        anchor_ms=anchor_ms,
        is_repeated=is_repeated,
    )
    cluster = cluster_of(gpus, max_watts=max_watts, idle_watts=idle_watts, until_ms=until_ms)
    financing = None
    if deliver_by is None:
        on_step(f"issuing the shares of {cluster.spec['gpuCount']!r} GPUs")
        _hand_out_shares(record, cluster)
    else:
        on_step(f"offering the shares of {cluster.spec['gpuCount']!r} GPUs")
        setup = OfferingSetup(record, cluster, deliver_by)
        setup.offer()
        on_step("investors subscribe; a holding rule refuses one")
        setup.subscribe()
        on_step("issuing shares; one investor is refunded")
        setup.allot()
        on_step("agreeing on a loan, going live")
        financing = setup.go_live()

    on_step("funding the customers")
    for customer in dev_accounts.CUSTOMERS:
        system.stablecoin.mint(customer.address, CUSTOMER_FUNDS_USD6, sender=deployer)
        system.stablecoin.approve(
            system.waterfall, CUSTOMER_FUNDS_USD6, sender=actors[customer.index]
        )

    on_step("setting up inference payments")
    _sell(record, cluster_id, fleet, upstream_url, actors[dev_accounts.OPERATOR])
    for customer, session in zip(
        dev_accounts.DEPOSITORS,
        dev_accounts.session_keys(len(dev_accounts.DEPOSITORS)),
        strict=True,
    ):
        payer = actors[customer.index]
        record.send(payer, payments.deposit, INFERENCE_FUNDS_USD6)
        authorise(record, session, INFERENCE_FUNDS_USD6, payer)
    first_epoch = int(system.registry.cluster(cluster_id).firstEpoch)
    return replace(opened_of(record.deployment, gpus, cluster, first_epoch), financing=financing)


def _hand_out_shares(record: Record, cluster: ClusterFile) -> None:
    """Register the cluster and take it live without an offering."""
    from ape import accounts

    from rackstream.chain import roles
    from rackstream.features.clusters import plans as cluster_plans
    from rackstream.features.clusters.reader.registry import find_registered
    from rackstream.features.shares import plans as share_plans

    actors = accounts.test_accounts
    issuer, registrar = actors[dev_accounts.ISSUER], actors[dev_accounts.REGISTRAR]
    record.send(registrar, cluster_plans.register, cluster, issuer.address)
    cluster_id = record.read(lambda platform: find_registered(platform, cluster, issuer.address))
    assert cluster_id is not None
    operator, trustee = dev_accounts.operator().address, actors[dev_accounts.TRUSTEE].address
    record.send(issuer, cluster_plans.appoint, cluster_id, roles.OPERATOR, operator)
    record.send(registrar, cluster_plans.appoint, cluster_id, roles.TRUSTEE, trustee)
    allocations = {str(holder.address): whole * SHARE for holder, whole in SUBSCRIPTIONS.items()}
    record.send(issuer, share_plans.issue, cluster_id, allocations)
    record.send(issuer, cluster_plans.go_live, cluster_id)


def with_market(deployment: Deployment) -> Deployment:
    """Deploy the market's missing contracts, and return the new record without saving it."""
    from ape import accounts

    from rackstream.deployment.record import Record
    from rackstream.deployment.system import deploy_market

    deployer = accounts.test_accounts[dev_accounts.DEPLOYER]
    with tempfile.TemporaryDirectory() as scratch:
        save_deployment(Path(scratch), deployment)
        record = Record(Path(scratch))
        with record.deploying(deployer):
            deploy_market(record.system(), deployer, record.on_deployed)
        return record.deployment


def opened_of(
    deployment: Deployment, gpus: GpuSet, cluster: ClusterFile, first_epoch: int
) -> LocalCluster:
    """A live cluster with the contracts of a deployment record."""
    cluster_id = gpus.cluster_id
    contracts = [*deployment.contracts.values(), *deployment.shares.values()]
    return LocalCluster(
        chain_id=deployment.chain_id,
        cluster_id=cluster_id,
        first_epoch=first_epoch,
        start_block=min(one.block for one in contracts),
        registry=deployment.address_of("ClusterRegistry"),
        oracle=deployment.address_of("MetricsOracle"),
        waterfall=deployment.address_of("Waterfall"),
        payments=deployment.address_of("InferencePayments"),
        settler=deployment.address_of("X402Settler"),
        stablecoin=deployment.stablecoin_address(),
        share=deployment.share_of(cluster_id),
        gpus=gpus,
        spec=cluster,
    )


def _sell(
    record: Record, cluster_id: ClusterId, fleet: Path, upstream_url: str, operator: AccountAPI
) -> None:
    from rackstream.deployment import network
    from rackstream.dev.localnet.reporter_setup import account_of

    owner = dev_accounts.MODEL_OWNER.address
    if record.read(lambda platform: find_model(platform, owner, MODEL)) is None:
        account = account_of(dev_accounts.MODEL_OWNER)
        record.send(account, payments.register_model, MODEL, ROYALTY_BPS)
    now = network.newest_time()
    # The same price at every load, so that the cost of a request can be computed.
    quote = Quote(cluster_id, MODEL, PRICE, PRICE, now, now + 10 * YEAR_SECONDS, owner)
    server = fleet_file.Server(cluster_id, upstream_url, SLOTS, {MODEL: MODEL}, MODEL)
    signer = network.signer_of(operator)
    message = record.read(lambda platform: payments.quote_message(platform, signer.address, quote))
    signed = SignedQuote(quote, signer.address, signer.sign(message.typed_data()))
    fleet_file.put_quote(fleet, signed, server)


def authorise(record: Record, key: Account, limit_usd6: int, payer: AccountAPI) -> None:
    """Authorise a session key of the payer at the gateway, with a limit."""
    from rackstream.deployment import network

    until = network.newest_time() + 10 * YEAR_SECONDS
    record.send(
        payer, payments.authorise, key.address, dev_accounts.GATEWAY.address, limit_usd6, until
    )
