"""`rackstream oracle check`: finds the problems that would prevent a reporter from working.

It changes nothing on chain or in the database. The chain is checked first, because most other
checks need it.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from typing import Final

import httpx

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.settings import OracleSettings
from rackstream.base.store.database import Database
from rackstream.base.store.gpu_sets import GpuSetStore
from rackstream.base.store.samples.batches import BatchStore
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterRegistry, MetricsOracle
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import InvalidInput, RackstreamError, Unavailable
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at, epoch_start
from rackstream.domain.telemetry.reports import quorum
from rackstream.domain.telemetry.rules import RuleSchedule
from rackstream.domain.types import (
    SILENT_AFTER_SECONDS,
    ZERO_DIGEST,
    Address,
    ClusterId,
    Digest,
    Epoch,
)
from rackstream.kit.service.preflight import chain
from rackstream.kit.service.preflight import host as host_checks
from rackstream.kit.service.preflight.findings import (
    Finding,
    Verdict,
    bad,
    good,
    noted,
    run_steps,
    unchecked,
)
from rackstream.kit.service.preflight.public_url import failure_at
from rackstream.kit.service.transactions.signers import SigningAccount
from rackstream.oracle.server.monitoring.health import MAX_CLOCK_LAG_SECONDS
from rackstream.oracle.server.onchain.planned_gas import planned_day
from rackstream.oracle.server.peers.client import Peer

_MAX_NAMED: Final = 4
"""A finding names at most this many agents, and this many GPUs of each agent."""

_SERVICE: Final = "reporter"
_PREFIX: Final = "RACKSTREAM_ORACLE_"


@dataclass(frozen=True, slots=True)
class Setup:
    """The settings and contracts of the reporter to check."""

    settings: OracleSettings
    signer: SigningAccount
    transmitter: SigningAccount
    deployment: Deployment
    schedule: RuleSchedule

    @property
    def account(self) -> Address:
        """The account that signs the reports."""
        return self.signer.address

    @property
    def peers(self) -> dict[Address, str]:
        """The URLs of the other reporters."""
        return {peer: url for peer, url in self.settings.peers.items() if peer != self.account}


async def examine(setup: Setup) -> AsyncIterator[Finding]:
    """Run all checks, and yield the findings in the order in which they should be fixed."""
    client = chain.connect(setup.settings, setup.deployment)
    async with AsyncLimitedClient(timeout=setup.settings.peer_timeout_s) as http:
        try:
            usable_client = None
            async for finding in chain.nodes(client, _PREFIX):
                if finding.verdict is Verdict.GOOD:
                    usable_client = client
                yield finding
            reporters: Sequence[Address] = ()
            if usable_client is not None:
                async for finding in _on_chain(setup, client):
                    yield finding
                reporters = await _reporters(setup, client)
            if reporters and setup.settings.platform_url:
                setup, finding = await _with_published_peers(setup, client)
                yield finding
            async for finding in _off_chain(setup, usable_client, http=http, reporters=reporters):
                yield finding
        finally:
            await client.close()
            await setup.signer.close()
            await setup.transmitter.close()


async def _off_chain(
    setup: Setup,
    client: ChainClient | None,
    *,
    http: httpx.AsyncClient,
    reporters: Sequence[Address],
) -> AsyncIterator[Finding]:
    """Check the keys, this host and the peers. `client` is None if no node answers."""
    async for finding in _keys(setup, reporters):
        yield finding
    is_running, finding = await host_checks.port(
        http, setup.settings, setup.account, service=_SERVICE
    )
    yield finding
    if url := setup.settings.public_url:
        yield await _public_url(http, url, setup.account, is_running=is_running)
    async for finding in host_checks.database(
        setup.settings,
        client,
        setup.account,
        contract=setup.deployment.contracts["MetricsOracle"],
        service=_SERVICE,
        is_running=is_running,
        content=partial(_agents, setup),
    ):
        yield finding
    async for finding in _peers(setup, http, reporters):
        yield finding
    if client is not None:
        steps = {"gpus": lambda: _manifests(setup, client, http, is_running=is_running)}
        async for finding in run_steps(steps):
            yield finding
    now = await chain.now(setup.settings, client)
    async for finding in _rules(setup, http, epoch_at(now)):
        yield finding


async def _on_chain(setup: Setup, client: ChainClient) -> AsyncIterator[Finding]:
    platform = Platform(client, setup.deployment)
    oracle = platform.oracle
    registry = platform.registry
    async for finding in chain.deployed(client, setup.deployment):
        yield finding
    steps: Mapping[str, Callable[[], Awaitable[Finding]]] = {
        "blocks": lambda: chain.blocks(client, setup.settings.depth, _PREFIX),
        "signing": lambda: chain.signing(
            oracle, oracle_domain(setup.settings.chain_id, oracle.address)
        ),
        "reporter": lambda: _registration(oracle, setup.account),
        "disputes": lambda: _dispute_window(platform),
        "balance": lambda: host_checks.balance(
            setup.settings,
            client,
            account=setup.transmitter.address,
            plan=partial(planned_day, oracle, registry),
        ),
        "clock": lambda: chain.clock(client, setup.settings, MAX_CLOCK_LAG_SECONDS),
    }
    async for finding in run_steps(steps):
        yield finding


async def _registration(oracle: MetricsOracle, account: Address) -> Finding:
    """Check that the account is in the on-chain set of reporters."""
    reporters = await oracle.reporters()
    if account not in reporters:
        return bad(
            "reporter",
            f"{account} is not one of the {len(reporters)} reporters. Its operator registers it"
            " (`rackstream reporter register`); then the oracle's admin adds it to the set",
        )
    return good(
        "reporter",
        f"{account} is number {reporters.index(account) + 1} of {len(reporters)};"
        f" a report needs {quorum(len(reporters))} signatures",
    )


async def _dispute_window(platform: Platform) -> Finding:
    seconds = await platform.oracle.dispute_window_seconds()
    if seconds:
        return good("disputes", f"metrics can be disputed for {seconds:,} s")
    advised = await platform.advised_dispute_window_seconds()
    return noted(
        "disputes",
        "the dispute window is 0 s: metrics are final at once and cannot be disputed. The oracle's"
        f" admin runs `rackstream dispute set-window {advised}`",
    )


async def _reporters(setup: Setup, client: ChainClient) -> tuple[Address, ...]:
    try:
        return await Platform(client, setup.deployment).oracle.reporters()
    except RackstreamError:
        # The check `reporter` reports this failure.
        return ()


async def _keys(setup: Setup, reporters: Sequence[Address]) -> AsyncIterator[Finding]:
    """Show which accounts sign reports and send transactions. Check that their keys are
    available."""
    signer = setup.signer
    transmitter = setup.transmitter
    if transmitter.address == signer.address:
        yield good("keys", f"{signer.address} signs the reports and pays for transactions")
    else:
        yield good(
            "keys",
            f"{signer.address} signs the reports, {transmitter.address} pays for transactions",
        )
        if transmitter.address in reporters:
            yield bad(
                "keys",
                f"the transmitter {transmitter.address} is another reporter's account, which only"
                " that reporter may use: set RACKSTREAM_ORACLE_TRANSMITTER_… to another account",
            )
    accounts = [signer] if transmitter is signer else [signer, transmitter]
    for account in accounts:
        try:
            await account.check()
        except RackstreamError as error:
            yield bad(
                "keys",
                f"{error.message}. Start the signer, add the key to it, or correct"
                " RACKSTREAM_ORACLE_SIGNER_URL",
            )
        else:
            yield good("keys", f"{account.place} has the key of {account.address}")


async def _agents(setup: Setup, client: ChainClient, database: Database) -> AsyncIterator[Finding]:
    """Find the agents that are sending no samples, including agents that never sent any."""
    platform = Platform(client, setup.deployment)
    oracle = platform.oracle
    registry = platform.registry
    now = await chain.now(setup.settings, client)
    batches = BatchStore(database)
    gpu_sets = GpuSetStore(database)
    for number in range(1, await registry.cluster_count() + 1):
        if not await oracle.next_epoch(number):
            continue
        cluster_id = ClusterId(number)
        known = await batches.progress(cluster_id, now * 1_000)
        sending = {
            agent
            for agent, progress in known.items()
            if progress.through_ms >= (now - SILENT_AFTER_SECONDS) * 1_000
        }
        spec, _ = await registry.spec_at(number, epoch_at(now))
        manifest = await gpu_sets.table(cluster_id, Digest(spec.gpu_set_root))
        gpus = [] if manifest is None else manifest.records(0, len(manifest))
        by_agent: dict[Address, list[str]] = {}
        if not gpus:
            # Without a manifest, expect the agents that have sent batches before.
            by_agent = {agent: [] for agent in known}
        for gpu in gpus:
            # Agents have to be ready when an hour begins.
            if gpu.in_service(now * 1_000, now * 1_000 + EPOCH_MS):
                by_agent.setdefault(gpu.agent, []).append(gpu.uuid)
        yield _sending(f"cluster {number}", by_agent, sending)


def _sending(
    cluster: str, by_agent: Mapping[Address, Sequence[str]], sending: Collection[Address]
) -> Finding:
    """Check that all agents send samples. `by_agent` maps each agent to its known GPU UUIDs."""
    silent = {agent: gpus for agent, gpus in by_agent.items() if agent not in sending}
    if not sending:
        return noted(
            "agents",
            f"{cluster}: no agent has sent samples lately; add this reporter's URL to the agents'"
            " RACKSTREAM_AGENT_REPORTERS",
        )
    if not silent:
        return good("agents", f"{cluster}: all {len(by_agent)} agents are sending samples")
    first_silent = list(silent)[:_MAX_NAMED]
    named = "; ".join(f"{agent} ({_shortened(silent[agent])})" for agent in first_silent)
    return noted(
        "agents",
        f"{cluster}: {len(silent)} of {len(by_agent)} agents have sent nothing for more than"
        f" {SILENT_AFTER_SECONDS} s, so their GPUs count as down: {named}. Start them; on their"
        " nodes, `rackstream agent check` finds the cause",
    )


def _shortened(names: Sequence[str]) -> str:
    text = ", ".join(names[:_MAX_NAMED])
    if len(names) > _MAX_NAMED:
        text += ", …"
    return text


async def _public_url(
    http: httpx.AsyncClient, url: str, account: Address, *, is_running: bool
) -> Finding:
    if not is_running:
        return unchecked("public", f"{url} is not checked, because the reporter is not running")
    if failure := await failure_at(http, url, service=_SERVICE, mark=account):
        return bad("public", f"{failure}: start the TLS proxy, or correct {_PREFIX}PUBLIC_URL")
    return good("public", f"this reporter answers at {url}")


async def _with_published_peers(setup: Setup, client: ChainClient) -> tuple[Setup, Finding]:
    settings = setup.settings
    oracle = setup.deployment.address_of("MetricsOracle")
    directory = Directory(client, oracle, settings.platform_url)
    try:
        await directory.refresh()
        failure = directory.failure
    except RackstreamError as error:
        failure = error.message
    finding = good("platform", "its list of URLs was read")
    if failure:
        finding = unchecked("platform", f"{failure}; the peers' stored URLs may be outdated")
    peers = directory.reporters | settings.peers
    return replace(setup, settings=settings.model_copy(update={"peers": peers})), finding


async def _peers(
    setup: Setup, http: httpx.AsyncClient, reporters: Sequence[Address]
) -> AsyncIterator[Finding]:
    others = setup.peers
    answers = await asyncio.gather(
        *(host_checks.running_account(http, url, _SERVICE) for url in others.values())
    )
    for (address, url), answered in zip(others.items(), answers, strict=True):
        if answered is None:
            yield noted("peers", f"{address} does not answer at {host_of(url)}")
        elif answered != address:
            yield bad(
                "peers",
                f"the reporter at {host_of(url)} is {answered}, not {address}: correct"
                " RACKSTREAM_ORACLE_PEERS",
            )
        elif reporters and address not in reporters:
            yield noted("peers", f"{address} answers, but is not in the set of reporters")
        else:
            yield good("peers", f"{address} answers at {host_of(url)}")
    if not reporters:
        return
    unknown = [peer for peer in reporters if peer != setup.account and peer not in others]
    if len(reporters) - len(unknown) < quorum(len(reporters)):
        yield bad(
            "peers",
            f"the URLs of {len(unknown)} reporters are missing, too many for a quorum: add them to"
            f" RACKSTREAM_ORACLE_PEERS ({', '.join(unknown)})",
        )
    elif unknown:
        yield noted("peers", f"RACKSTREAM_ORACLE_PEERS has no URL for {', '.join(unknown)}")


async def _manifests(
    setup: Setup, client: ChainClient, http: httpx.AsyncClient, *, is_running: bool
) -> Finding:
    """Check that some reporter has each cluster's current and scheduled GPU manifest. One is
    enough, because reporters fetch manifests from each other."""
    running = [Peer(peer, url, http) for peer, url in setup.peers.items()]
    if is_running:
        running.append(
            Peer(setup.account, f"http://{setup.settings.host}:{setup.settings.port}", http)
        )
    registry = Platform(client, setup.deployment).registry
    epoch = epoch_at(await chain.now(setup.settings, client))
    # Maps the label of each missing manifest to its cluster.
    missing: dict[str, int] = {}
    are_answering = False
    for number in range(1, await registry.cluster_count() + 1):
        if (await registry.cluster(number)).status is ClusterStatus.RETIRED:
            continue
        for root, text in (await _gpu_sets(registry, number, epoch)).items():
            answers = await asyncio.gather(*(_has_manifest(peer, number, root) for peer in running))
            if any(answer is not None for answer in answers):
                are_answering = True
            if not any(answers):
                missing[text] = number
    if not missing:
        return good("gpus", "the GPU manifests of all clusters are known")
    if not are_answering:
        return unchecked(
            "gpus", "no reporter answers, so it is not known who has the GPU manifests"
        )
    return noted(
        "gpus",
        f"no reporter has the GPU manifest of cluster {', '.join(missing)}. These GPUs cannot be"
        " measured until the issuer submits it:"
        f" `rackstream cluster go-live {min(missing.values())} --reporter URL --gpus gpus.json`",
    )


async def _gpu_sets(registry: ClusterRegistry, number: int, epoch: Epoch) -> dict[Digest, str]:
    """Return the roots of a cluster's current and scheduled manifests, each with a label for
    messages. Empty GPU sets have no manifest and are omitted."""
    spec, _ = await registry.spec_at(number, epoch)
    texts = {Digest(spec.gpu_set_root): str(number)}
    scheduled = await registry.scheduled_spec(number)
    if scheduled is not None:
        changed, from_epoch = scheduled
        texts.setdefault(Digest(changed.gpu_set_root), f"{number} (from epoch {from_epoch} on)")
    texts.pop(ZERO_DIGEST, None)
    return texts


async def _has_manifest(peer: Peer, cluster_id: int, root: Digest) -> bool | None:
    """Whether the peer has the manifest; None if it does not answer."""
    try:
        return await peer.has_manifest(ClusterId(cluster_id), root)
    except Unavailable, InvalidInput:
        return None


async def _rules(setup: Setup, http: httpx.AsyncClient, epoch: Epoch) -> AsyncIterator[Finding]:
    """Report this reporter's schedule of rule versions, and compare it with each peer's."""
    schedule = setup.schedule
    in_force = f"version {schedule.version_at(epoch)} of the rules is in force"
    switch_over = schedule.next_switch_over(epoch)
    if switch_over is None:
        yield good("rules", f"{in_force}; no switch-over is planned")
    else:
        at = datetime.fromtimestamp(epoch_start(switch_over), UTC)
        yield noted(
            "rules",
            f"{in_force}; version {schedule.version_at(switch_over)} takes effect with epoch"
            f" {switch_over} ({at:%Y-%m-%d %H:%M} UTC)",
        )
    peers = [Peer(peer, url, http) for peer, url in setup.peers.items()]
    findings = await asyncio.gather(*(_rules_of(peer, schedule, epoch) for peer in peers))
    for finding in findings:
        yield finding


async def _rules_of(peer: Peer, own: RuleSchedule, epoch: Epoch) -> Finding:
    try:
        schedule = await peer.rule_schedule()
    except (Unavailable, InvalidInput) as error:
        return unchecked("rules", f"{peer.address} did not report its versions: {error.message}")
    known = ", ".join(map(str, schedule.first_epochs))
    difference = own.difference(schedule, epoch)
    if difference is None:
        return good("rules", f"{peer.address} uses the same versions (it knows {known})")
    return noted(
        "rules",
        f"from epoch {difference.epoch} on {peer.address} uses version {difference.other} (it knows"
        f" {known}), this reporter version {difference.own}",
    )
