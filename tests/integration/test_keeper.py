"""Keepers as real processes: income reaches the holders' stream without anybody's help."""

import re
import time

import httpx
import pytest
import pytest_asyncio

from rackstream.chain import deployments
from rackstream.chain.abi import encode
from rackstream.chain.block_time import SETTLED
from rackstream.chain.contracts import ClusterRegistry, ClusterShare, Waterfall, X402Settler
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.kit.processes import service_environment
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.gateway.selling import unmined
from tests.support.measuring.reporting import (
    CLUSTER,
    FIRST_EPOCH,
    ReporterProcess,
    opened,
)
from tests.support.servers.ports import standing_ports

pytestmark = pytest.mark.asyncio(loop_scope="module")

USD = 10**6
HOUR = 3_600
ENCUMBRANCER_ROLE = 8 << 32
DEPLOYER = Account(0, "deployer").address
KEEPERS = [Account(dev_accounts.REPORTERS[0].index + 20 + n, f"keeper-{n}") for n in range(2)]


class Keepers:
    """Income, and the keepers that distribute it."""

    def __init__(self, network):
        self.network = network
        self.deployment = deployments.load(network.stage.deployments, LOCAL_CHAIN_ID)
        self.waterfall = Waterfall(network.client, self.deployment.address_of("Waterfall"))
        self.running = []

    def start(self, account, **settings):
        (port,) = standing_ports(1)
        environment = service_environment(
            RACKSTREAM_CHAIN_ID=str(LOCAL_CHAIN_ID),
            RACKSTREAM_RPC_URL=self.network.anvil.url,
            RACKSTREAM_CLOCK="chain",
            RACKSTREAM_KEEPER_KEY="0x" + account.key.hex(),
            RACKSTREAM_KEEPER_DEPLOYMENTS_DIR=str(self.network.stage.deployments),
            RACKSTREAM_KEEPER_DATABASE_URL=self.network.database_url(
                account.name.replace("-", "_")
            ),
            RACKSTREAM_KEEPER_PORT=str(port),
            RACKSTREAM_KEEPER_POLL_MS="100",
            **{f"RACKSTREAM_KEEPER_{name.upper()}": str(it) for name, it in settings.items()},
        )
        log = self.network.folder / f"{account.name}.log"
        log.unlink(missing_ok=True)
        keeper = ReporterProcess(account, port, environment, log)
        keeper._program = keeper._of("rackstream.host.keeper")
        keeper._program.launch()
        self.running.append(keeper)
        rpc(self.network.anvil.port, "anvil_setBalance", account.address, hex(10**18))
        return keeper

    def stop(self):
        for keeper in self.running:
            keeper.kill()
        self.running.clear()

    def _send(self, to, signature, *arguments, sender=DEPLOYER):
        types = signature.partition("(")[2].removesuffix(")").split(",")
        data = keccak256(signature.encode())[:4] + encode(types, arguments)
        call = {"from": sender, "to": to, "data": to_hex(data)}
        port = self.network.anvil.port
        sent = rpc(port, "eth_sendTransaction", call)
        # It may be mined a moment later.
        while (receipt := rpc(port, "eth_getTransactionReceipt", sent)) is None:
            time.sleep(0.01)
        assert receipt["status"] == "0x1"

    def pay(self, amount_usd6):
        """Pay income to the first cluster."""
        coin = self.deployment.stablecoin
        payer = Account(0, "deployer").address
        self._send(coin, "mint(address,uint256)", payer, amount_usd6)
        self._send(coin, "approve(address,uint256)", self.waterfall.address, amount_usd6)
        signature = "receiveIncome(uint32,uint256,uint8,bytes32)"
        self._send(self.waterfall.address, signature, CLUSTER, amount_usd6, 1, bytes(32))

    async def leave_at_gateway(self, amount_usd6):
        """Send dollars to the cluster's address at a gateway that is known for an earlier sweep."""
        gateway = Account(0, "deployer").address
        coin = self.deployment.stablecoin
        settler = X402Settler(self.network.client, self.deployment.address_of("X402Settler"))
        pay_to = await settler.pay_to(CLUSTER, gateway)
        self._send(coin, "mint(address,uint256)", pay_to, 1)
        self._send(settler.address, "sweep(uint32,address)", CLUSTER, gateway)
        self._send(coin, "mint(address,uint256)", pay_to, amount_usd6)
        rpc(self.network.anvil.port, "anvil_mine", hex(SETTLED.min_blocks))
        # Empty blocks have made gas free.
        rpc(self.network.anvil.port, "anvil_setNextBlockBaseFeePerGas", hex(10**9))

    async def assign_income(self, seconds):
        """Pledge half of the holder's shares for some time, with their income. Returns what reads
        how many shares' income is assigned.
        """
        port = self.network.anvil.port
        owner = Account(10, "holder").address
        taker = Account(90, "taker").address
        registry = ClusterRegistry(
            self.network.client, self.deployment.address_of("ClusterRegistry")
        )
        share = ClusterShare(self.network.client, (await registry.cluster(CLUSTER)).share)
        units = await share.balance_of(owner) // 2
        admin = Account(dev_accounts.ADMIN, "admin").address
        for account in (owner, admin):
            rpc(port, "anvil_setBalance", account, hex(10**18))
        grant = "grantRole(uint64,address,uint32)"
        authority = self.deployment.address_of("Authority")
        self._send(authority, grant, ENCUMBRANCER_ROLE, taker, 0, sender=admin)
        until = (await self.network.client.block()).time + seconds
        pledge = "encumberUntil(address,uint256,uint40)"
        self._send(share.address, pledge, taker, units, until, sender=owner)
        assign = "assignIncome(address,uint256,address)"
        self._send(share.address, assign, taker, units, taker, sender=owner)
        rpc(port, "anvil_mine", hex(SETTLED.min_blocks))
        rpc(port, "anvil_setNextBlockBaseFeePerGas", hex(10**9))

        async def assigned_units():
            return (await share.encumbrance_of(owner, taker)).assigned

        return assigned_units

    async def distributions(self):
        return await self.waterfall.events(["IncomeDistributed"], from_block=0)

    async def undistributed(self):
        return (await self.waterfall.state(CLUSTER)).undistributed

    async def later(self, seconds):
        await self.network.move_to((await self.network.client.block()).time + seconds)

    async def all_distributed(self):
        async def is_done():
            return await self.undistributed() == 0

        await self.network.until(is_done, "distributed", 60)

    async def metric(self, keeper, name):
        text = (await self.network.get(keeper, "/metrics")).text
        found = re.search(rf"^{name}(?:{{[^}}]*}})? (\S+)$", text, re.MULTILINE)
        return None if found is None else float(found[1])


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def keepers(chain_state, postgres, tmp_path_factory):
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("keeper")) as network:
        await network.move_to((FIRST_EPOCH + 1) * HOUR)
        keepers = Keepers(network)
        yield keepers
        keepers.stop()


@pytest.fixture(autouse=True)
def none_left(keepers):
    yield
    keepers.stop()


async def test_keeper__two_of_them__income_is_distributed_once(keepers):
    before = len(await keepers.distributions())
    keepers.pay(100 * USD)
    for keeper in KEEPERS:
        keepers.start(keeper, turn_s=20)
    await keepers.all_distributed()
    for keeper in keepers.running:
        await keepers.network.until(
            lambda keeper=keeper: keepers.network.is_ready(keeper), "both have looked"
        )
    assert len(await keepers.distributions()) == before + 1
    assert (await keepers.waterfall.state(CLUSTER)).holders_streamed > 0


async def test_keeper__too_little_or_too_early__waits(keepers):
    keeper = keepers.start(KEEPERS[0], turn_s=0, least_usd6=5 * USD)
    await keepers.network.until(lambda: keepers.network.is_ready(keeper), "ready")
    keepers.pay(10 * USD)

    async def has_seen(amount_usd6):
        return await keepers.metric(keeper, "rackstream_keeper_undistributed_usd6") == amount_usd6

    # The last distribution, whoever made it, is less than an hour ago.
    await keepers.network.until(lambda: has_seen(10 * USD), "income seen")
    assert await keepers.undistributed() == 10 * USD
    await keepers.later(HOUR)
    await keepers.all_distributed()

    # An hour later, $4 is below the minimum. One more dollar reaches it.
    await keepers.later(HOUR)
    keepers.pay(4 * USD)
    await keepers.network.until(lambda: has_seen(4 * USD), "income seen")
    assert await keepers.undistributed() == 4 * USD
    keepers.pay(USD)
    await keepers.all_distributed()


async def test_keeper__stuck_payments__forwards_those_that_are_worth_it(keepers):
    """$4 is too little to forward, and $5 is enough. `leave_at_gateway` first sweeps the address,
    with one extra unit, and then leaves the amount there."""
    await keepers.leave_at_gateway(4 * USD)
    keeper = keepers.start(KEEPERS[0], turn_s=0)

    async def has_seen():
        return await keepers.metric(keeper, "rackstream_keeper_stuck_usd6") == 4 * USD

    await keepers.network.until(has_seen, "stuck payment seen")
    before = (await keepers.waterfall.state(CLUSTER)).received
    await keepers.leave_at_gateway(5 * USD)
    assert (await keepers.waterfall.state(CLUSTER)).received == before + 4 * USD + 1
    await keepers.later(HOUR)

    async def has_arrived():
        return (await keepers.waterfall.state(CLUSTER)).received == before + 9 * USD + 1

    await keepers.network.until(has_arrived, "forwarded")
    await keepers.all_distributed()


async def test_keeper__expired_pledge__gives_its_income_back(keepers):
    keepers.start(KEEPERS[0], turn_s=0)
    await keepers.later(HOUR)
    keepers.pay(1_000 * USD)
    await keepers.all_distributed()
    assigned_units = await keepers.assign_income(seconds=2 * HOUR)
    await keepers.later(HOUR)
    assert await assigned_units() > 0
    await keepers.later(HOUR)

    async def is_released():
        return await assigned_units() == 0

    await keepers.network.until(is_released, "released")


async def test_keeper__budget_used_up__sends_nothing_until_it_is_a_day_old(keepers):
    # What it paid for in the tests before this one is over.
    await keepers.later(25 * HOUR)
    keeper = keepers.start(KEEPERS[1], turn_s=0, day_gwei=1)
    keepers.pay(10 * USD)
    await keepers.all_distributed()
    await keepers.later(HOUR)
    keepers.pay(10 * USD)

    async def is_budget_spent():
        spent = await keepers.metric(keeper, "rackstream_keeper_spent_day_wei")
        return spent is not None and spent >= 10**9

    await keepers.network.until(is_budget_spent, "budget used up")
    assert await keepers.undistributed() == 10 * USD
    assert "daily budget for fees is used up" in keeper.log()
    await keepers.later(24 * HOUR)
    await keepers.all_distributed()


async def test_keeper__killed_at_any_moment__goes_on(keepers):
    for _ in range(3):
        before = len(await keepers.distributions())
        await keepers.later(HOUR)
        keepers.pay(10 * USD)
        keeper = keepers.start(KEEPERS[0], turn_s=0)

        async def has_signed(keeper=keeper):
            return "transaction sent" in keeper.log()

        await keepers.network.until(has_signed, "sent")
        keepers.stop()
        keeper = keepers.start(KEEPERS[0], turn_s=0)
        await keepers.all_distributed()
        await keepers.network.until(lambda keeper=keeper: keepers.network.is_ready(keeper), "ready")
        assert len(await keepers.distributions()) == before + 1
        keepers.stop()


async def test_keeper__block_of_its_distribution_taken_back__distributes_again(keepers):
    await keepers.later(HOUR)
    keepers.pay(10 * USD)
    port = keepers.network.anvil.port
    rpc(port, "anvil_setBalance", KEEPERS[0].address, hex(10**18))
    before = rpc(port, "evm_snapshot")
    keeper = keepers.start(KEEPERS[0], turn_s=0)

    async def has_recorded():
        # An earlier test may have left a transaction to record.
        _, is_sent, since = keeper.log().rpartition("transaction sent")
        return bool(is_sent) and '"state": "mined"' in since

    await keepers.network.until(has_recorded, "mined")
    with unmined(port):
        assert rpc(port, "evm_revert", before)
        assert await keepers.undistributed() == 10 * USD
    await keepers.all_distributed()


async def test_keeper__no_money_for_gas__is_not_ready_and_says_so(keepers):
    keeper = keepers.start(KEEPERS[0])
    rpc(keepers.network.anvil.port, "anvil_setBalance", keeper.account.address, "0x0")

    async def lacks_gas():
        answer = await keepers.network.get(keeper, "/readyz")
        return answer.status_code == httpx.codes.SERVICE_UNAVAILABLE and (
            "balance" in answer.json()["failures"]
        )

    await keepers.network.until(lacks_gas, "not ready for want of gas")
