"""An offering, a vote and an auction on a chain with another id, with reporters and a keeper as
processes. The parties sign with keys of their own; the test plays the GPUs' agent."""

import asyncio
import json
import secrets
import sys
import time
from dataclasses import replace
from functools import partial

import httpx
import pytest
from eth_account import Account

from rackstream.base.programs import PROGRAMS
from rackstream.chain import roles
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import new
from rackstream.chain.platform import Platform
from rackstream.chain.sending.plans import send_plan
from rackstream.chain.signer import KeySigner
from rackstream.chain.views import ClusterStatus
from rackstream.domain.signing.eip712 import agent_domain, reporter_registry_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.reports import possession_message
from rackstream.domain.telemetry.samples import Sample, SampleBatch, sign_batch
from rackstream.domain.types import STILL_IN_SERVICE_MS, EnergySource
from rackstream.finance.auctions import plans as auctions
from rackstream.finance.auctions.reader import read_sale
from rackstream.finance.loans.plans import borrowing, calls, consents, lending
from rackstream.finance.offerings import creation
from rackstream.finance.offerings import plans as offerings
from rackstream.finance.offerings.contract import Offering
from rackstream.finance.votes import plans as votes
from rackstream.finance.votes.reader import read_votes
from rackstream.host.machine.keystores import write_private
from rackstream.kit.processes import service_environment
from rackstream.oracle.reporters.plans import reporters
from rackstream.own.clusters import plans as clusters
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.offering_terms import (
    CharterTerms,
    LoanLimits,
    OfferingPlan,
    SaleTerms,
)
from rackstream.own.platform import rollout
from rackstream.own.platform.plans import mint
from rackstream.own.shares import plans as shares
from rackstream.own.shares.contract import InvestorClass, investor_id_of
from rackstream.own.shares.reader import new_attestation
from rackstream.simulate.localnet.cluster_setup import spec_of
from tests.support.chain.own_node import Node
from tests.support.servers.forked import ForkedProgram
from tests.support.servers.ports import standing_ports

CHAIN_ID = 84_532
USD, HOUR, DAY = 10**6, 3_600, 86_400


class Party(KeySigner):
    def __init__(self, node):
        self.key = secrets.token_bytes(32)
        super().__init__(Signer(self.key).address, lambda: self.key)
        node.rpc("anvil_setBalance", self.address, hex(10**20))


class ReporterNetwork:
    def __init__(self, node, folder, postgres):
        self.node, self.folder, self.postgres, self.programs = node, folder, postgres, []
        client = ChainClient(node.url, chain_id=CHAIN_ID)
        self.platform = Platform(client, new(CHAIN_ID), folder)

    async def send(self, party, planner, *arguments):
        plan = partial(planner, self.platform, party.address, *arguments)
        await send_plan(self.platform, plan, party)

    def start(self, service, party, port, **settings):
        name = f"{service}_{party.address[2:10].lower()}"
        keystore = self.folder / f"{name}.keystore"
        password = self.folder / f"{name}.password"
        write_private(password, "secret")
        write_private(keystore, json.dumps(Account.encrypt(party.key, "secret", iterations=2)))
        settings |= {
            "KEYSTORE": str(keystore),
            "KEYSTORE_PASSWORD_FILE": str(password),
            "DEPLOYMENTS_DIR": str(self.folder),
            "DATABASE_URL": self.postgres.migrated_url(name),
            "PORT": str(port),
            "POLL_MS": "200",
            "CONFIRMATIONS": "0",
        }
        environment = service_environment(
            RACKSTREAM_CHAIN_ID=str(CHAIN_ID),
            RACKSTREAM_RPC_URL=self.node.url,
            RACKSTREAM_CLOCK="chain",
            **{f"RACKSTREAM_{service.upper()}_{key}": value for key, value in settings.items()},
        )
        command = [sys.executable, "-m", PROGRAMS[service]]
        log = self.folder / f"{name}.log"
        self.programs.append(program := ForkedProgram(name, command, environment, log, bool))
        program.launch()
        return program

    def later(self, seconds):
        self.node.rpc("evm_increaseTime", seconds)
        self.node.rpc("evm_mine")

    async def until(self, is_so, step=1):
        """Each look moves the clock by `step` seconds."""
        deadline = time.monotonic() + 240
        while not await is_so():
            for program in self.programs:
                assert program.is_alive(), program.log.read_text()
                assert time.monotonic() < deadline, program.log.read_text()[-3_000:]
            self.later(step)
            await asyncio.sleep(0.3)


@pytest.fixture
async def network(tmp_path, postgres):
    node = Node()
    node.start(CHAIN_ID)
    network = ReporterNetwork(node, tmp_path, postgres)
    yield network
    for program in network.programs:
        program.stop()
    await network.platform.client.close()
    node.kill()


def cluster_file(now, agent, operator, supplier):
    """One GPU for $30,000: 200 shares at $100, and a loan of $10,000."""
    gpus = GpuSet(1, [GpuRecord("GPU-a", agent, 0, STILL_IN_SERVICE_MS, 60_000)])
    sale = SaleTerms(100 * USD, 200, 200, now + 4 * DAY, now + 40 * DAY, 0, supplier, b"p" * 32)
    charter = CharterTerms(operator, supplier, 92_900, 50_000, 1, 0, 0, 0, (0, 0, 0), ())
    plan = OfferingPlan(sale, charter, (LoanLimits(10_000 * USD, 1_200),), 30_000 * USD)
    spec = spec_of("H100-SXM5-80GB", "eu-north-1", 1, 30_000 * USD, gpus)
    return replace(ClusterFile("Rack", "RACK", None, 200 * USD, spec, gpus), offering=plan)


async def open_platform(network, owner, investors, operators):
    platform = network.platform
    await network.send(owner, rollout.deploy, rollout.RoleHolders.all_to(owner.address))
    registry = platform.contract("ReporterRegistry")
    for party in (*investors, *operators):
        await network.send(owner, mint, party.address, 100_000 * USD)
    for party in investors:
        person = investor_id_of(party.address, "a test keeps no secrets")
        attestation = await new_attestation(
            platform, party.address, person, 528, InvestorClass.PROFESSIONAL, 360 * DAY
        )
        await network.send(owner, shares.admit, attestation, owner.sign)
    for party in operators:
        domain = reporter_registry_domain(CHAIN_ID, registry.address)
        proof = party.sign(possession_message(domain, party.address, party.address).typed_data())
        await network.send(party, reporters.register, party.address, proof)
    await network.send(owner, reporters.schedule_set, [party.address for party in operators])
    await network.send(owner, reporters.activate_set)


async def measure_first_hour(network, operators, agent, gpus):
    """Run reporters until the keeper has accepted the GPU."""
    platform = network.platform
    ports = dict(zip(operators, standing_ports(len(operators)), strict=True))
    urls = {party: f"http://127.0.0.1:{port}" for party, port in ports.items()}
    started = []
    for party, port in ports.items():
        peers = ",".join(f"{peer.address}={url}" for peer, url in urls.items() if peer != party)
        started.append(network.start("oracle", party, port, PEERS=peers))
    start_ms = (await platform.cluster(1)).first_epoch * HOUR * 1_000
    end_ms, (gpu,) = start_ms + HOUR * 1_000, gpus
    samples = [
        Sample(gpu.gpu_id, at, 0, 0, 300 * (at - start_ms), 0)
        for at in range(start_ms, end_ms, 60_000)
    ]
    batch = SampleBatch.of(1, agent.address, 1, end_ms, EnergySource.METERED, samples)
    body = sign_batch(batch, agent, agent_domain(CHAIN_ID, platform.oracle.address)).to_json()

    async def is_taken(method, url, content):
        try:
            async with httpx.AsyncClient() as http:
                return (await http.request(method, url, content=content)).is_success
        except httpx.TransportError:
            return False

    async def is_reported():
        return await platform.oracle.read("nextEpoch", 1) > start_ms // (HOUR * 1_000)

    async def is_accepted():
        return (await platform.get(Offering).totals_of(1)).accepted_gpus == 1

    for url in urls.values():
        await network.until(
            partial(is_taken, "PUT", f"{url}/v1/clusters/1/gpus", gpus.to_manifest()), 0
        )
    network.later(end_ms // 1_000 - await platform.now())
    for url in urls.values():
        await network.until(partial(is_taken, "POST", f"{url}/v1/samples", body), 0)
    # The clock jumps instead of running, so that a slow machine never makes the figures stale.
    network.later(HOUR // 4)
    await network.until(is_reported)
    network.later(HOUR + HOUR // 4)
    await network.until(is_accepted)
    for program in started:
        network.programs.remove(program)
        program.stop()


async def test_cluster__on_a_test_network__is_offered_voted_on_and_auctioned(network):
    """Cluster 1 sells 200 shares and borrows $10,000. Each investor starts with $100,000."""
    platform = network.platform
    send = network.send
    owner, sponsor, operator, holder, lender, keeper, *operators = (
        Party(network.node) for _ in range(10)
    )
    await open_platform(network, owner, [holder, lender], operators)
    agent = Signer(secrets.token_bytes(32))
    cluster = cluster_file(await platform.now(), agent.address, operator.address, sponsor.address)
    await send(owner, creation.create, cluster, sponsor.address)
    await send(sponsor, creation.finalize, 1, cluster)
    await send(owner, creation.create, cluster, sponsor.address)
    network.start("keeper", keeper, standing_ports(1)[0], TURN_S="0", DAY_GWEI=str(10**10))

    # The offering: the keeper closes it and delivers the shares. Then the cluster goes live.
    await send(holder, offerings.subscribe, 1, 200)
    network.later(4 * DAY)
    await network.until(partial((await platform.share(1)).balance_of, holder.address))
    await send(owner, clusters.go_live, 1, b"c" * 32)
    await measure_first_hour(network, operators, agent, cluster.gpus)

    # The loan: sponsor and owner agree to it, and the lender funds it.
    loan = borrowing.WantedLoan(
        principal_usd6=10_000 * USD,
        rate_bps=1_200,
        periods=36,
        repayment="level",
        lend_until=await platform.now() + DAY,
        grace_days=60,
        payee=sponsor.address,
        agent=lender.address,
    )
    opening = await borrowing.opening(platform, 1, None, loan)
    for office in (sponsor, owner):
        await send(office, consents.agree, 1, opening)
    await send(lender, consents.execute, 1, opening.id.hex())
    await send(lender, lending.fund, 1, None, 10_000 * USD)

    async def proposal():
        return (await read_votes(platform, 1))[0].proposals[0]

    async def is_executed():
        return (await proposal()).state.name == "EXECUTED"

    async def is_dismissed():
        role = roles.over(roles.OPERATOR, 1)
        return not await platform.authority.has_role(role, operator.address)

    # The vote: the holder dismisses the operator, and the keeper executes the decision.
    dismissal = await calls.dismissal(platform, 1, operator.address, roles.OPERATOR)
    await send(holder, votes.delegate, 1, holder.address)
    network.later(60)
    await send(holder, votes.propose, 1, [votes.HoldersAnswer(dismissal)], "")
    network.later(3 * DAY + 1)
    await send(holder, votes.cast, 1, (await proposal()).hex_id, "for")
    network.later(7 * DAY)
    await network.until(is_executed)
    network.later(14 * DAY)
    await network.until(is_dismissed)

    async def is_bid_returned():
        return await platform.stablecoin.balance_of(lender.address) >= (100_000 - 10_000) * USD

    # The auction: the loan is unpaid, so the lender opens with a bid. The holder outbids it.
    network.later(60 * DAY)
    await send(lender, auctions.enforce, 1, None, 5_000 * USD)
    await send(holder, auctions.bid, 1, 25_000 * USD)
    network.later(29 * DAY)
    sale, _ = await read_sale(platform, 1)
    await network.until(sale.auction.last_call_ends_at, step=120)
    network.later(DAY)
    await network.until(is_bid_returned, step=120)
    await send(lender, lending.claim, 1, lender.address)

    # The sale retires the cluster, and repays the loan with interest.
    assert (await platform.cluster(1)).status is ClusterStatus.RETIRED
    assert await platform.stablecoin.balance_of(lender.address) > 100_000 * USD
