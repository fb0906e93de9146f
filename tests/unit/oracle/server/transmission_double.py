"""A test double of a node for the transmitter, with nonces, a transaction pool and blocks."""

from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import cast

import pytest
import rlp

from rackstream.base.store.agreements import AgreedReport, AgreementStore, SignedRoot
from rackstream.base.store.database import Database
from rackstream.base.store.posted_reports import CountedEpoch, Position, PostedReport, ReportStore
from rackstream.base.store.transactions import TransactionStore
from rackstream.chain.client import ChainClient
from rackstream.chain.plan import Step
from rackstream.chain.views import Block, Fees, ReportRecord, TransactionReceipt
from rackstream.domain.errors import NodeRefused
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address, ClusterId, Digest, Epoch, Signature
from rackstream.kit.service.transactions import sender as sending
from rackstream.kit.service.transactions.sender import Sender
from rackstream.kit.service.transactions.signers import LocalSigner, SigningAccount
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.onchain.chain_watch import ChainSnapshot, ChainWatch
from rackstream.oracle.server.onchain.finalizer import Finalizer
from rackstream.oracle.server.onchain.transmitter import Transmitter
from tests.support.clock import ManualClock

SIGNER = Signer(b"\x05" * 32)
OTHER_PAYER = Signer(b"\x06" * 32)
ORACLE = Address("0x" + "22" * 20)
CLUSTER, EPOCH, SET = ClusterId(1), Epoch(472_222), 3
GWEI = 10**9
NOW = 1_700_000_000
REPORT = AgreedReport(SET, EPOCH, 0, Digest(b"\x01" * 32), (CLUSTER << 160,), b"\x04" * 195)
PURPOSE = f"report/{SET}/{'01' * 32}"
FINALIZE = f"finalize/{CLUSTER}/{EPOCH - 10}"
OTHERS = tuple(Address("0x" + f"{number:02x}" * 20) for number in (0xA1, 0xA2, 0xA3))
FEE_LIMIT = 100 * GWEI
FIRST_NONCE = 7


@dataclass
class Node:
    """A chain with one relevant account. `mine` mines its next transaction."""

    number: int = 10
    nonce: int = FIRST_NONCE
    base_fee: int = GWEI
    reporter_set_id: int = SET
    set_lasts_seconds: int = 1
    next_epoch_of_cluster: int = EPOCH
    pool: dict[int, bytes] = field(default_factory=dict)
    receipts: dict[bytes, TransactionReceipt] = field(default_factory=dict)
    posted: dict[bytes, int] = field(default_factory=dict)
    final_at: dict[int, int] = field(default_factory=dict)
    reporters: tuple[Address, ...] = (SIGNER.address,)
    received: list[bytes] = field(default_factory=list)
    offered: list[int] = field(default_factory=list)
    """The maximum fee of each received transaction, including rejected ones."""
    nonces_before: dict[Address, int] = field(default_factory=dict)
    """Nonces of accounts that sent transactions before."""
    refusal: Exception | None = None
    estimate: Exception | None = None
    finalizable_calls: int = 0
    """How often `next_finalization` was called."""
    chain_id: int = 31337
    is_public: bool = False
    has_regular_blocks: bool = False
    block_time: int = NOW
    address: Address = ORACLE

    async def block(self) -> Block:
        return Block(self.number, NOW, b"", b"", self.base_fee)

    async def nonce_of(self, account: Address) -> int:
        return self.nonces_before.get(account, self.nonce)

    settled_nonce = nonce_of

    async def receipt(
        self, tx_hash: bytes, *, is_expected: bool = False
    ) -> TransactionReceipt | None:
        return self.receipts.get(tx_hash)

    async def is_known(self, tx_hash: bytes) -> bool:
        return tx_hash in self.receipts or tx_hash in map(keccak256, self.pool.values())

    async def estimate_gas(self, to: Address, data: bytes, *, sender: Address) -> int:
        if self.estimate is not None:
            raise self.estimate
        return 80_000

    async def fees(self) -> Fees:
        return Fees(2 * self.base_fee + GWEI, GWEI)

    async def send_raw(self, raw: bytes) -> bytes:
        self.offered.append(int.from_bytes(rlp.decode(raw[1:])[3], "big"))
        if self.refusal is not None:
            raise self.refusal
        self.received.append(raw)
        nonce = int.from_bytes(rlp.decode(raw[1:])[1], "big")
        if nonce < self.nonce:
            raise NodeRefused("eth_sendRawTransaction", -32003, "nonce too low")
        self.pool[nonce] = raw
        return keccak256(raw)

    async def report(self, root: bytes, *, block: int | str = "latest") -> ReportRecord:
        at = self.posted.get(root)
        newest = self.number if block == "latest" else int(block)
        return ReportRecord(EPOCH, SET, 1, 1) if at and at <= newest else ReportRecord(0, 0, 0, 0)

    async def reporter_set_until(self, set_id: int, *, block: int) -> int:
        return NOW + self.set_lasts_seconds

    async def next_epoch(self, cluster_id: int, *, block: int) -> int:
        is_before = block < self.posted.get(REPORT.root, 0)
        return EPOCH if is_before else self.next_epoch_of_cluster

    def encode_post_report(self, *arguments: object) -> bytes:
        return repr(arguments).encode()

    async def next_finalization(self, cluster_id: int) -> tuple[str, Step] | None:
        assert cluster_id == CLUSTER
        self.finalizable_calls += 1
        is_due = any(at <= NOW for at in self.final_at.values())
        return ("finalize", Step(ORACLE, b"finalize", "")) if is_due else None

    def mine(self, *, succeeds: bool = True) -> bytes:
        """Mine the pending transaction with the next nonce; returns its hash."""
        raw = self.pool.pop(self.nonce)
        self.number += 1
        self.nonce += 1
        tx_hash = keccak256(raw)
        block_hash = keccak256(bytes([self.number]))
        self.receipts[tx_hash] = TransactionReceipt(
            tx_hash, self.number, block_hash, succeeds, 80_000, 2 * GWEI, None, ()
        )
        if rlp.decode(raw[1:])[7] == b"finalize":
            self.final_at = {epoch: at for epoch, at in self.final_at.items() if at > NOW}
        elif succeeds:
            self.put_report_on_chain()
        return tx_hash

    def put_report_on_chain(self) -> None:
        """The report is on chain, whoever sent it."""
        self.posted[REPORT.root] = self.number
        self.next_epoch_of_cluster = EPOCH + 1

    def undo_newest_block(self) -> None:
        """A reorganisation removes the newest block with its transactions."""
        self.number -= 1
        self.nonce -= 1
        self.receipts.clear()
        self.posted.clear()
        self.next_epoch_of_cluster = EPOCH


class Watch:
    """A ChainWatch that reads the node every time."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self.client = node
        self.oracle = SimpleNamespace(
            address=ORACLE,
            report=node.report,
            reporter_set_until=node.reporter_set_until,
            next_epoch=node.next_epoch,
            encode_post_report=node.encode_post_report,
        )

    @property
    def snapshot(self) -> ChainSnapshot:
        node = self._node
        block = Block(node.number, node.block_time, b"", b"", node.base_fee)
        epochs = {CLUSTER: Epoch(node.next_epoch_of_cluster)}
        return ChainSnapshot(block, node.reporter_set_id, node.reporters, 1, epochs)

    async def refresh(self) -> ChainSnapshot:
        return self.snapshot


class TransmitterSetup:
    """A transmitter with its node and database; `restart` keeps only the database."""

    def __init__(self, database: Database, node: Node, *, confirmations: int = 0) -> None:
        self.node = node
        self.agreements = AgreementStore(database)
        self.transactions = TransactionStore(database)
        self.reports = ReportStore(database)
        self.clock = ManualClock(NOW * 1_000)
        self.metrics = Metrics()
        self._confirmations = confirmations
        self.payer: SigningAccount = LocalSigner(SIGNER)
        self.transmitter = self._new()

    def _new(self) -> Transmitter:
        watch = cast(ChainWatch, Watch(self.node))
        sender = Sender(
            account=self.payer,
            client=cast(ChainClient, self.node),
            clock=self.clock,
            store=self.transactions,
            metrics=self.metrics,
            max_fee_per_gas=FEE_LIMIT,
        )
        return Transmitter(
            account=SIGNER.address,
            watch=watch,
            clock=self.clock,
            agreements=self.agreements,
            sender=sender,
            finalizer=Finalizer(
                account=SIGNER.address,
                next_call=self.node.next_finalization,
                watch=watch,
                clock=self.clock,
                store=self.reports,
            ),
            confirmations=self._confirmations,
        )

    async def agree_on_report(self) -> None:
        promise = SignedRoot(SET, EPOCH, 0, REPORT.root, Signature(b"\x03" * 65), b"[]")
        await self.agreements.add_signature(promise, 1)
        await self.agreements.add_agreed(REPORT, 1)
        await self.transmitter.enqueue(REPORT)

    def restart(self) -> None:
        self.transmitter = self._new()

    async def run(self, times: int = 1) -> None:
        for _ in range(times):
            await self.transmitter.run_once()

    async def add_figures_final_at(self, *final_at: int) -> None:
        """Add posted figures of consecutive epochs whose dispute windows end at these times."""
        for number, at in enumerate(final_at):
            root = Digest(bytes([0x40 + number]) * 32)
            epoch = Epoch(EPOCH - 10 + number)
            nobody, block = Address("0x" + "33" * 20), Digest(b"\x44" * 32)
            await self.reports.advance(
                Position(number, block),
                [PostedReport(root, epoch, SET, nobody, None, None, None, at, root, number, block)],
                [CountedEpoch(CLUSTER, epoch, root, 0, is_final=False)],
            )
            self.node.final_at[epoch] = at

    async def transaction_states(self, purpose: str = PURPOSE) -> list[str]:
        return [str(one.state) for one in await self.transactions.of(purpose)]

    async def is_settled(self) -> bool:
        return not await self.agreements.unsettled()


@pytest.fixture
async def reporter(database: Database, monkeypatch: pytest.MonkeyPatch) -> TransmitterSetup:
    """A transmitter with one agreed report."""
    monkeypatch.setattr(sending, "PAUSE_SECONDS", 0.0)
    reporter = TransmitterSetup(database, Node())
    await reporter.agree_on_report()
    return reporter
