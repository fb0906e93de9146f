"""A chain that x402's official clients know: it has Base Sepolia's id, and the test stablecoin's
code at the address of its USDC. A live cluster and the gateway's components for the scheme `exact`
are set up on it.
"""

import asyncio
import json
import os
import sys
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import httpx
from eth_account import Account
from eth_account.signers.local import LocalAccount

from rackstream.base.clock import SystemClock
from rackstream.base.store.database import Database
from rackstream.base.store.journal import JournalStore
from rackstream.base.store.transactions import TransactionStore
from rackstream.base.store.x402_payments import ExactPaymentStore
from rackstream.base.store.x402_refunds import RefundStore
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments, Stablecoin, X402Settler
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.x402 import Offer, Payment
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.kit.service.transactions.sender import Sender
from rackstream.kit.service.transactions.signers import LocalSigner
from rackstream.own.platform.rollout import RoleHolders
from rackstream.sell.gateway.metrics import Metrics
from rackstream.sell.gateway.refused_payers import RefusedPayers
from rackstream.sell.gateway.x402.batch_settler import BatchSettler
from rackstream.sell.gateway.x402.exact_scheme import ExactScheme
from rackstream.sell.gateway.x402.external_settlements import ExternalSettlements
from rackstream.sell.gateway.x402.payment_reservations import PaymentReservations
from rackstream.sell.gateway.x402.refunds import RefundSender
from rackstream.simulate.localnet import dev_accounts
from tests.support.chain import built
from tests.support.chain.ape_chain import connected
from tests.support.chain.lean_ape import make_lean
from tests.support.chain.own_node import Node
from tests.support.contracts.hostile import WalletVice
from tests.support.contracts.payments import key_of
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.deployments.record import allow_test_accounts, deploy_system
from tests.support.servers.forked import run_forked

ROOT: Final = Path(__file__).resolve().parents[3]
CHAIN_ID: Final = 84532
USDC: Final = "0x036CbD53842c5426634e7929541eC2318f3dCF7e"
GATEWAY: Final = Signer(bytes(key_of("x402 gateway").key))
PAYER: Final[LocalAccount] = key_of("x402 customer")
MERCHANT: Final = parse_address(Account.from_key(b"\x0d" * 32).address, "merchant")
MODEL: Final = "rackstream-ngram"
ROYALTY_BPS: Final = 1_000
MAX_COST_USD6: Final = 1_000
"""Maximum cost of a request, in 10⁻⁶ dollars."""


_DEPLOYER, _ADMIN = 0, 1


@dataclass(frozen=True)
class Market:
    """The chain and its contracts."""

    node: Node
    cluster: ClusterId
    settler: Address
    payments: Address
    pay_to: Address
    model_owner: Address
    """Registered MODEL, with a royalty of ROYALTY_BPS."""
    wallets: Mapping[str, Address]
    """Contract accounts as payers: "good" accepts every signature, "burning" uses up all of its
    gas.
    """
    contracts: Mapping[str, Address]
    """The system's contracts, by name."""
    oracle_block: int
    """The block that created the MetricsOracle."""
    operator: Signer
    """The cluster's operator."""

    @property
    def domain(self) -> Eip712Domain:
        return Eip712Domain("USDC", "2", CHAIN_ID, parse_address(USDC, "USDC"))

    def signed(
        self, offer: Offer, nonce: bytes, payer: LocalAccount = PAYER, *, lasts_seconds: int = 60
    ) -> Payment:
        """A payment for that offer, as an official client signs it."""
        authorization = Authorization(
            parse_address(payer.address, "payer"),
            offer.pay_to,
            offer.amount,
            0,
            SystemClock().now() + lasts_seconds,
            Digest(nonce),
        )
        payment = ExactPayment.signed(authorization, self.domain, Signer(bytes(payer.key)))
        return Payment(offer, payment.to_payload())

    def fund(self, account: str, amount_usd6: int) -> None:
        """Send stablecoin to an account."""
        self.transact(USDC, "transfer(address,uint256)", account, amount_usd6)

    def blacklist(self, account: str, *, is_listed: bool = True) -> None:
        """Add an account to the stablecoin's blacklist, or remove it."""
        name = "blacklist" if is_listed else "unBlacklist"
        self.transact(USDC, f"{name}(address)", account)

    @contextmanager
    def inflow_paused(self) -> Iterator[None]:
        """Pause deposits in this context, as the guardian."""
        self.transact(self.payments, "pauseInflow(uint256)", 86_400, sender=_ADMIN)
        try:
            yield
        finally:
            self.transact(self.payments, "resumeInflow()", sender=_ADMIN)

    def transact(
        self, to: str, signature: str, *values: str | int, sender: int = _DEPLOYER
    ) -> None:
        """Send a transaction and wait until it is mined. The sender is the deployer, who issues the
        stablecoin, or another of the node's accounts.
        """
        words = [value if isinstance(value, int) else int(value, 16) for value in values]
        selector = keccak256(signature.encode())[:4]
        self.send(to, selector + b"".join(word.to_bytes(32) for word in words), sender=sender)

    def send(self, to: str, data: bytes, *, sender: int = _DEPLOYER) -> None:
        """The same with encoded calldata."""
        accounts = self.node.rpc("eth_accounts")
        assert isinstance(accounts, list)
        call = {"from": accounts[sender], "to": to, "data": to_hex(data)}
        receipt = self.node.rpc("eth_sendTransactionSync", call)
        assert isinstance(receipt, dict)
        assert receipt["status"] == "0x1", receipt


def open_market(node: Node) -> Market:
    """Set up the system, a live cluster and funded customers on a fresh node with CHAIN_ID.

    Runs in another process, because ape caches the contracts at an address for all chains.
    """
    told = run_forked(__name__, node.url, cwd=ROOT, env=os.environ)
    assert told.returncode == 0, told.stderr
    found = json.loads(told.stdout.splitlines()[-1])
    return Market(
        node,
        ClusterId(found["cluster"]),
        Address(found["settler"]),
        Address(found["payments"]),
        Address(found["payTo"]),
        Address(found["modelOwner"]),
        found["wallets"],
        found["contracts"],
        found["oracleBlock"],
        dev_accounts.operator(),
    )


def _rpc(url: str, method: str, *parameters: object) -> None:
    answer = httpx.post(
        url, json={"jsonrpc": "2.0", "id": 1, "method": method, "params": list(parameters)}
    )
    assert "error" not in answer.json(), answer.text


def _open(url: str) -> dict[str, Any]:
    with connected(url):
        from ape import accounts, chain

        actors = accounts.test_accounts
        deployer, admin, issuer = actors[_DEPLOYER], actors[_ADMIN], actors[7]
        code = chain.provider.get_code(deployer.deploy(built.TestUsd).address)
        _rpc(url, "anvil_setCode", USDC, "0x" + bytes(code).hex())
        usd = built.TestUsd.at(USDC)
        usd.configureMinter(deployer, 2**256 - 1, sender=deployer)
        system = deploy_system(deployer, RoleHolders.all_to(admin.address), stablecoin=USDC)
        scenario = Scenario(system, deployer, admin, admin, issuer, actors[8], actors[9])
        system.models.register(MODEL, issuer, ROYALTY_BPS, bytes(32), sender=issuer)
        cluster, _ = scenario.live_cluster([actors[2]], [SHARE])
        for account in (PAYER.address, deployer.address):
            usd.mint(account, 1_000 * USD, sender=deployer)
        _rpc(url, "anvil_setBalance", GATEWAY.address, hex(10**20))
        good, burning = (deployer.deploy(built.HostileWallet) for _ in range(2))
        burning.setVice(WalletVice.BURNS_GAS, sender=deployer)
        contracts = {
            "Authority": system.authority,
            "ClusterRegistry": system.registry,
            "MetricsOracle": system.oracle,
            "Waterfall": system.waterfall,
            "ModelRegistry": system.models,
            "InferencePayments": system.payments,
            "X402Settler": system.settler,
        }
        return {
            "cluster": int(cluster),
            "settler": str(system.settler.address),
            "payments": str(system.payments.address),
            "payTo": str(system.settler.payTo(cluster, GATEWAY.address)),
            "modelOwner": str(issuer.address),
            "wallets": {"good": str(good.address), "burning": str(burning.address)},
            "contracts": {name: str(one.address) for name, one in contracts.items()},
            "oracleBlock": system.oracle.creation_metadata.block,
        }


class NoMetrics:
    """Metrics that count nothing."""

    def transaction(self, event: str) -> None:
        pass

    def paid(self, purpose: str, gas: int, wei: int) -> None:
        pass


class Cashier:
    """A gateway's components for the scheme `exact`, with their contracts and database."""

    def __init__(
        self,
        market: Market,
        database: Database,
        *,
        confirmations: int = 0,
        refund_day_usd6: int = 10**12,
    ) -> None:
        self.market = market
        self.client = ChainClient(market.node.url, chain_id=CHAIN_ID, timeout_seconds=5)
        self.stablecoin = Stablecoin(self.client, market.domain.verifying_contract)
        self.settler = X402Settler(self.client, market.settler)
        self.payments = InferencePayments(self.client, market.payments)
        self.store = ExactPaymentStore(database)
        self.transactions = TransactionStore(database)
        clock = SystemClock()
        sender = Sender(
            account=LocalSigner(GATEWAY),
            client=self.client,
            clock=clock,
            store=self.transactions,
            metrics=NoMetrics(),
            max_fee_per_gas=1_000 * 10**9,
        )
        self.journal = JournalStore(database)
        self.reservations = PaymentReservations(self.store, self.journal)
        self.batch_settler = BatchSettler(
            client=self.client,
            stablecoin=self.stablecoin,
            settler=self.settler,
            store=self.store,
            reservations=self.reservations,
            sender=sender,
            gateway=GATEWAY.address,
            clock=clock,
            confirmations=confirmations,
        )
        self.exact = ExactScheme(
            client=self.client,
            stablecoin=self.stablecoin,
            settler=self.settler,
            payments=self.payments,
            domain=market.domain,
            gateway=GATEWAY.address,
            pay_to={market.cluster: market.pay_to},
            store=self.store,
            reservations=self.reservations,
            batch_settler=self.batch_settler,
            external_settlements=ExternalSettlements(
                client=self.client,
                stablecoin=self.stablecoin,
                settler=self.settler,
                confirmations=confirmations,
            ),
            clock=clock,
            refused_payers=RefusedPayers(),
        )
        self.refunds = RefundStore(database)
        self.metrics = Metrics()
        self.refund_sender = RefundSender(
            client=self.client,
            stablecoin=self.stablecoin,
            payments=self.payments,
            signer=GATEWAY,
            store=self.refunds,
            sender=sender,
            clock=clock,
            metrics=self.metrics,
            confirmations=confirmations,
            day_usd6=refund_day_usd6,
        )

    @property
    def offer(self) -> Offer:
        return self.exact.offer(self.market.cluster, MAX_COST_USD6)

    async def balance(self, account: Address) -> int:
        return await self.stablecoin.balance_of(account)

    async def credit(self, payer: LocalAccount = PAYER) -> int:
        """The payer's balance in InferencePayments."""
        state = await self.payments.account(parse_address(payer.address, "payer"))
        return state.balance_usd6

    @asynccontextmanager
    async def working(self) -> AsyncIterator[None]:
        """Run the background loops in this context."""
        loops = [asyncio.create_task(one.run()) for one in (self.batch_settler, self.refund_sender)]
        try:
            yield
        finally:
            for loop in loops:
                loop.cancel()
                with suppress(asyncio.CancelledError):
                    await loop

    async def close(self) -> None:
        await self.client.close()


if __name__ == "__main__":
    make_lean()
    allow_test_accounts()
    print(json.dumps(_open(sys.argv[1])))
