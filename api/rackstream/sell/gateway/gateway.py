"""Assembles the gateway's components, starts them, and runs their loops."""

import asyncio
from collections.abc import Mapping
from contextlib import nullcontext, suppress
from functools import partial
from typing import Final

import structlog

from rackstream.base.clock import Clock, SystemClock
from rackstream.base.settings import GatewaySettings
from rackstream.base.store.database import Database
from rackstream.base.store.journal import JournalStore, StoredReceipt
from rackstream.base.store.processes import LEAD, ProcessStore, partition_of
from rackstream.base.store.published_batches import PublishedBatchStore
from rackstream.base.store.usage.customer_receipts import CustomerReceipts, DailySpending
from rackstream.base.store.usage.daily_sales import DailySales
from rackstream.base.store.voucher_collections import CollectionStore
from rackstream.base.store.x402_payments import ExactPaymentStore, PaymentState
from rackstream.base.store.x402_refunds import RefundStore
from rackstream.chain.client import ChainClient
from rackstream.chain.contract_accounts import ContractAccounts
from rackstream.chain.contracts import InferencePayments, ModelRegistry, Stablecoin, X402Settler
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Busy, ContractReverted, NotFound, NotStarted, Unavailable
from rackstream.domain.payments.prices import gateway_domain
from rackstream.domain.payments.vouchers import MAX_USD6, payments_domain
from rackstream.domain.revenue.payment_trace import PaymentTrace, ProvenReceipt
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from rackstream.kit.service.lifecycle import Loop
from rackstream.kit.service.runtime import Runtime
from rackstream.kit.service.transactions.gas_cost import GasCost
from rackstream.kit.service.transactions.signers import LocalSigner
from rackstream.oracle.audit.payment_tracer import PaymentTracer
from rackstream.sell.gateway.billing.credentials import receipts_reader
from rackstream.sell.gateway.billing.journal import Journal
from rackstream.sell.gateway.billing.minimum_amounts import MinimumAmounts
from rackstream.sell.gateway.billing.planned_gas import planned_day
from rackstream.sell.gateway.billing.receipt_json import ExternalRefund, ReceiptProof
from rackstream.sell.gateway.billing.recent_answers import RecentAnswers
from rackstream.sell.gateway.billing.request_payment import ReceiptWriter
from rackstream.sell.gateway.core_use import watch_core
from rackstream.sell.gateway.group.membership import Membership
from rackstream.sell.gateway.group.peers import Peers
from rackstream.sell.gateway.group.reports import Reports
from rackstream.sell.gateway.inference.fleet import Fleet
from rackstream.sell.gateway.inference.fleet_watcher import FleetWatcher
from rackstream.sell.gateway.inference.image_check import ImageCheck
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.monitors.cluster_monitor import (
    ClusterMonitor,
    require_registered,
    require_stated,
)
from rackstream.sell.gateway.inference.monitors.lease_monitor import LeaseMonitor
from rackstream.sell.gateway.inference.monitors.server_monitor import SILENT_SECONDS, ServerMonitor
from rackstream.sell.gateway.inference.paid_request import PaidInference
from rackstream.sell.gateway.inference.prompt_privacy import CacheSalts
from rackstream.sell.gateway.inference.router import Router
from rackstream.sell.gateway.inference.slots import Slots
from rackstream.sell.gateway.inference.upstream import ServerState, Upstreams
from rackstream.sell.gateway.metrics import Metrics
from rackstream.sell.gateway.payment_methods import PaymentMethods, Terms
from rackstream.sell.gateway.refused_payers import RefusedPayers
from rackstream.sell.gateway.vouchers.accounts import Accounts
from rackstream.sell.gateway.vouchers.collector import Collector, Debtors
from rackstream.sell.gateway.vouchers.credit_queues import CreditQueues
from rackstream.sell.gateway.vouchers.locks import ChannelLocks
from rackstream.sell.gateway.x402.batch_settler import BatchSettler
from rackstream.sell.gateway.x402.exact_scheme import ExactScheme
from rackstream.sell.gateway.x402.external_settlements import ExternalSettlements
from rackstream.sell.gateway.x402.facilitator import Facilitator
from rackstream.sell.gateway.x402.payment_reservations import PaymentReservations
from rackstream.sell.gateway.x402.refunds import RefundSender

_log = structlog.get_logger(__name__)

_SALES_SECONDS: Final = 10.0


class Gateway:
    """One gateway. `run` starts it, waits for the database and the node, and keeps it running."""

    def __init__(
        self,
        settings: GatewaySettings,
        signer: Signer,
        deployment: Deployment,
        fleet: Fleet,
        database_url: str,
        clock: Clock,
    ) -> None:
        """`signer` is the gateway's account, which signs receipts and pays for transactions."""
        self._settings = settings
        self._deployment = deployment
        self._clock = clock
        self.address = signer.address
        self.fleet = fleet
        self.refused_payers = RefusedPayers(settings.refused_payers)
        self.metrics = Metrics()
        self._is_shared = settings.peer_url is not None
        self._owned = set() if self._is_shared else set(range(LEAD + 1))
        self._trace_lock = asyncio.Lock()
        self._is_started = False
        # Each part uses only the parts before it.
        self._assemble_chain()
        self._assemble_stores(database_url)
        self._assemble_runtime(signer)
        self._assemble_billing()
        self._assemble_inference(signer)
        self._assemble_group(signer)
        self._assemble_vouchers()
        self._assemble_x402(signer)
        self._assemble_payment_methods(signer)

    def _assemble_chain(self) -> None:
        """Create the node's client, the contracts and their signing domains."""
        deployment = self._deployment
        self._client = client = ChainClient.for_deployment(
            deployment, *self._settings.rpc_urls, is_following=True
        )
        self._payments = InferencePayments(client, deployment.address_of("InferencePayments"))
        self._stablecoin = Stablecoin(client, deployment.stablecoin_address())
        self._settler = X402Settler(client, deployment.address_of("X402Settler"))
        self._models = ModelRegistry(client, deployment.address_of("ModelRegistry"))
        self._contract_accounts = ContractAccounts(client)
        self._gateway_domain = gateway_domain(deployment.chain_id, self._payments.address)
        self.terms = Terms(
            chain_id=deployment.chain_id,
            gateway=self.address,
            payments=self._payments.address,
            stablecoin=deployment.stablecoin_address(),
            domain=payments_domain(deployment.chain_id, self._payments.address),
        )

    def _assemble_stores(self, database_url: str) -> None:
        self._database = database = Database(database_url, is_shared=self._is_shared)
        self._processes = ProcessStore(database)
        self.journal_store = JournalStore(database, self._owned)
        self.collections = CollectionStore(database)
        self.customer_receipts = CustomerReceipts(database)
        self.spending = DailySpending(database)
        self.sales = DailySales(database)
        self.publish_sales = self._settings.publish_sales
        self.published_batches = PublishedBatchStore(database, self.address)
        self._exact_payments = ExactPaymentStore(database)
        self._refunds = RefundStore(database)

    def _assemble_runtime(self, signer: Signer) -> None:
        self._runtime = Runtime(
            settings=self._settings,
            account=LocalSigner(signer),
            client=self._client,
            database=self._database,
            clock=self._clock,
            metrics=self.metrics,
            plan=lambda: planned_day(self._settings.collect_s),
            turn=self._processes.sending if self._is_shared else nullcontext,
        )

    def _assemble_billing(self) -> None:
        """Create the parts that track what payers have and owe."""
        self.recent_answers = RecentAnswers()
        self.accounts = Accounts(
            client=self._client,
            payments=self._payments,
            store=self.journal_store,
            gateway=self.address,
            confirmations=self._settings.depth,
            credit_usd6=self._settings.credit_usd6,
            lock_above_usd6=self._settings.unlocked_usd6 or MAX_USD6,
            owns=lambda payer: partition_of(payer) in self._owned,
        )
        self._journal = Journal(self.journal_store, self.accounts.reload)
        self._minimum_amounts = MinimumAmounts(
            GasCost(self._client, self._settings.coin_price_usd),
            self._settings.fixed_collect_least_usd6,
            self._settings.x402_least_usd6,
        )

    def _assemble_inference(self, signer: Signer) -> None:
        """Create the parts that watch the fleet and send requests to it."""
        self._upstreams = Upstreams(
            connect_seconds=self._settings.connect_s,
            first_byte_seconds=self._settings.first_byte_s,
            idle_seconds=self._settings.idle_s,
        )
        self.model_info = ModelInfo(self.fleet, self._upstreams)
        self._slots = Slots(
            self._settings.queue_length,
            self._settings.queue_s,
            rejects=self._settings.when_full == "reject",
        )
        self.metrics.waiting.set_function(lambda: self._slots.waiting)
        self._fleet_watcher = FleetWatcher(self._settings.fleet, self._gateway_domain, self._adopt)
        self._cluster_monitor = ClusterMonitor(
            self.fleet, self._client, self._deployment, self._clock
        )
        self._lease_monitor = LeaseMonitor(self.fleet, self._client, self._deployment)
        self._server_monitor = ServerMonitor(
            silent_seconds=max(SILENT_SECONDS, self._settings.connect_s),
            fleet=self.fleet,
            upstreams=self._upstreams,
            slots=self._slots,
            model_info=self.model_info,
            first_byte_seconds=self._settings.first_byte_s,
        )
        self.serving = PaidInference(
            fleet=self.fleet,
            upstreams=self._upstreams,
            slots=self._slots,
            router=Router(),
            salts=CacheSalts(signer),
            journal=self._journal,
            clock=self._clock,
            gateway=self.address,
            metrics=self.metrics,
            model_info=self.model_info,
            image_check=ImageCheck(self._upstreams),
            default_max_tokens=self._settings.fixed_max_tokens,
        )

    def _assemble_group(self, signer: Signer) -> None:
        """Create the parts that share the work with the gateway's other processes."""
        self.metrics.partitions.set_function(lambda: len(self._owned - {LEAD}))
        self.metrics.leading.set_function(lambda: LEAD in self._owned)
        self._reports = Reports(
            store=self._processes,
            fleet=self.fleet,
            slots=self._slots,
            accounts=self.accounts,
            clock=self._clock,
        )
        self.membership: Membership | None = None
        if self._settings.peer_url is not None:
            self.membership = Membership(
                url=self._settings.peer_url,
                store=self._processes,
                peers=Peers(signer),
                reports=self._reports,
                owned=self._owned,
                recover=self._recover,
                unfinished=self._unfinished_payers,
                remembered=self.recent_answers.payers,
                forget=self.accounts.forget_others,
            )

    def _assemble_vouchers(self) -> None:
        """Create the parts that lock funds and collect vouchers on chain."""
        self._channel_locks = ChannelLocks(
            client=self._client,
            payments=self._payments,
            accounts=self.accounts,
            sender=self._runtime.sender,
            gateway=self.address,
        )
        debtors: Debtors = self._reports if self._is_shared else self.accounts
        self._collector = Collector(
            client=self._client,
            payments=self._payments,
            accounts=debtors,
            store=self.collections,
            sender=self._runtime.sender,
            gateway=self.address,
            clock=self._clock,
            metrics=self.metrics,
            confirmations=self._settings.depth,
            interval_seconds=self._settings.collect_s,
            longest_wait_seconds=self._settings.collect_within_s,
            minimum_amounts=self._minimum_amounts,
            credit_usd6=self._settings.credit_usd6,
        )

    def _assemble_x402(self, signer: Signer) -> None:
        """Create the parts that settle and refund x402 payments. The start enables the scheme."""
        self._reservations = PaymentReservations(self._exact_payments, self.journal_store)
        self._batch_settler = BatchSettler(
            client=self._client,
            stablecoin=self._stablecoin,
            settler=self._settler,
            store=self._exact_payments,
            reservations=self._reservations,
            sender=self._runtime.sender,
            gateway=self.address,
            clock=self._clock,
            confirmations=self._settings.depth,
        )
        self._external_settlements = ExternalSettlements(
            client=self._client,
            stablecoin=self._stablecoin,
            settler=self._settler,
            confirmations=self._settings.depth,
        )
        self._refund_sender = RefundSender(
            client=self._client,
            stablecoin=self._stablecoin,
            payments=self._payments,
            signer=signer,
            store=self._refunds,
            sender=self._runtime.sender,
            clock=self._clock,
            metrics=self.metrics,
            confirmations=self._settings.depth,
            day_usd6=self._settings.refund_day_usd6,
        )
        self._facilitator: Facilitator | None = None

    def _assemble_payment_methods(self, signer: Signer) -> None:
        self.payment_methods = PaymentMethods(
            terms=self.terms,
            accounts=self.accounts,
            receipt_writer=ReceiptWriter(
                signer=signer,
                gateway_domain=self._gateway_domain,
                payments_domain=self.terms.domain,
                journal=self._journal,
                clock=self._clock,
            ),
            locks=self._channel_locks,
            queues=CreditQueues(self._settings.queue_s),
            minimum_amounts=self._minimum_amounts,
            refused_payers=self.refused_payers,
        )

    async def run(self) -> None:
        """Run until cancelled. Raises the same errors as `Runtime.run`."""
        loops: dict[str, Loop] = {
            "journal": self._journal.run,
            "accounts": lambda: self.accounts.run(self._settings.poll_seconds),
            "standings": self._cluster_monitor.run,
            "leases": lambda: self._lease_monitor.run(self._clock),
            "models": self.model_info.run,
            "servers": self._server_monitor.run,
            "fleet": self._fleet_watcher.run,
            **self._leading_loops(),
            "sales": self._watch_sales,
            "lock": self._channel_locks.run,
            "load": lambda: watch_core(self.metrics.busy.set),
        }
        if self._settings.refused_payers is not None:
            loops["refused"] = self.refused_payers.run
        try:
            await self._runtime.run(
                self._start, loops, self.failures, after_node_check=self._minimum_amounts.refresh
            )
        finally:
            if self.membership is not None:
                self.membership.peers.close()
            await self._upstreams.close()
            await self._runtime.close()

    def _leading_loops(self) -> dict[str, Loop]:
        """Return the loops that only the leader process runs, plus the loop that elects it."""
        loops: dict[str, Loop] = {
            "collect": self._collector.run,
            "settle": lambda: self._batch_settler.run(self._settings.poll_seconds),
            "refund": self._refund_sender.run,
            "spending": self.spending.run,
            "sales": self.sales.run,
        }
        if self.membership is None:
            return loops
        waiting = {name: partial(self.membership.when_leading, run) for name, run in loops.items()}
        return {**waiting, "group": self.membership.run}

    def now(self) -> int:
        """Return the current Unix time from the clock that is used to check expiry times."""
        return self._clock.now()

    def metrics_text(self) -> bytes:
        with suppress(Unavailable):
            self.metrics.locked(*self.accounts.lock_totals(self.now()))
        self.metrics.servers(self._server_monitor.hosts())
        self.metrics.slots((server.host, server.slots) for server in self.fleet.by_server)
        self.metrics.unhealthy_models(self._server_monitor.unhealthy_models())
        self.metrics.quotes(self.fleet.quote_days(self.now()))
        if self._settings.refused_payers is not None:
            refused = self.refused_payers
            self.metrics.refused_payers(len(refused.payers), refused.problem)
        return self.metrics.text()

    def require_started(self) -> None:
        """Raise NotStarted if the gateway has not finished starting."""
        if not self._is_started:
            raise NotStarted("the gateway is starting; try again later")

    def facilitator(self) -> Facilitator:
        """The x402 facilitator. Raises NotStarted, or NotFound if the stablecoin does not support
        x402.
        """
        self.require_started()
        if self._facilitator is None:
            raise NotFound(
                "x402 is not available: the stablecoin does not support EIP-3009 (signed"
                " transfers). Pay by API key or voucher"
            )
        return self._facilitator

    async def receipts_reader(self, headers: Mapping[str, str]) -> tuple[Address, Address | None]:
        """Authenticate a request to list receipts. Return the payer, and the key whose receipts may
        be listed (None for all keys). Raises BadApiKey or Unavailable."""
        # Clients date their tokens by wall time, which can differ from the chain's time.
        now = SystemClock().now()
        return await receipts_reader(
            headers,
            self._contract_accounts,
            domain=self._gateway_domain,
            gateway=self.address,
            now=now,
        )

    async def receipt_proof(self, stored: StoredReceipt) -> ReceiptProof | None:
        """Return a receipt's Merkle proof, or None until its batch is on chain. Raises
        StoreUnavailable."""
        if stored.collection_id is not None:
            found = await self.collections.of(stored.collection_id)
            assert found is not None
            collection, leaves = found
            if collection.is_lost:
                return None
            return ReceiptProof(
                root=collection.root,
                leaves=leaves,
                tx_hash=collection.tx_hash,
                block_number=collection.block_number,
            )
        payment = await self._exact_payments.by_receipt(stored.hash)
        if payment is None or payment.batch_id is None or payment.state is PaymentState.EXTERNAL:
            return None
        batch = await self._exact_payments.batch(payment.batch_id)
        if batch is None or batch.root is None:
            return None
        return ReceiptProof(
            root=batch.root, leaves=batch.leaves, tx_hash=payment.tx_hash, block_number=None
        )

    async def external_refund(self, stored: StoredReceipt) -> ExternalRefund | None:
        """The refund for a payment that was settled externally; None for other payments. Raises
        StoreUnavailable.
        """
        if stored.collection_id is not None:
            return None
        payment = await self._exact_payments.by_receipt(stored.hash)
        if payment is None or payment.state is not PaymentState.EXTERNAL:
            return None
        assert payment.used_usd6 is not None
        authorization = payment.authorization
        refund = await self._refunds.of(authorization.payer, authorization.nonce)
        refunded_in = None if refund is None else refund.tx_hash
        return ExternalRefund(
            paid_in=payment.tx_hash,
            unused_usd6=authorization.value - payment.used_usd6,
            refunded_in=refunded_in,
        )

    async def trace(self, proven: ProvenReceipt) -> PaymentTrace:
        """Find out who now holds the money paid for a request. Only one trace runs at a time,
        because a trace makes many calls to the node. Raises Busy, or the errors of
        `PaymentTracer.trace`."""
        if self._trace_lock.locked():
            raise Busy("the gateway is busy tracing another payment; try again later")
        async with self._trace_lock:
            return await PaymentTracer(Platform(self._client, self._deployment)).trace(proven)

    async def failures(self) -> dict[str, str]:
        """Run the readiness checks. Return an error message for each dependency that fails."""
        if not self._is_started:
            return {"start": "not connected to the database and the node yet"}
        found = await self._runtime.failures()
        if self._journal.failure is not None:
            found.setdefault("database", self._journal.failure.message)
        servers = self.fleet.by_server
        if not any(health.is_live for health in self.fleet.health.values()):
            found["fleet"] = "no cluster is live"
        elif not self.fleet.has_price(self.now()):
            found["fleet"] = "no quote is valid now: sign new ones with `rackstream model quote`"
        elif servers and all(server.state is ServerState.DOWN for server in servers):
            hosts = dict.fromkeys(server.host for server in servers)
            found["servers"] = f"no model server answers: {', '.join(hosts)}"
        elif servers and not self.fleet.healthy_models():
            found["servers"] = f"no model works: {', '.join(self.fleet.models)}"
        return found

    async def _watch_sales(self) -> None:
        """Export the amount that is not collected yet."""
        while True:
            await asyncio.sleep(_SALES_SECONDS)
            if LEAD in self._owned:
                self.metrics.uncollected.set(await self.collections.due_usd6())
            else:
                self.metrics.uncollected.set(0)

    async def _start(self) -> None:
        await self._runtime.open()
        await self._require_registered(self.fleet)
        await self._runtime.bind(self.address, self._deployment.contracts["InferencePayments"])
        if self.membership is None:
            for process in await self._processes.all():
                await self._processes.evict(process.id)
            await self._recover(set(range(LEAD + 1)))
        await self._enable_exact_scheme()
        await self._minimum_amounts.refresh()
        await self._cluster_monitor.refresh()
        await self._lease_monitor.refresh(self._clock.now())
        await self.accounts.follow()
        if self.membership is not None:
            await self.membership.join()
        self._is_started = True
        _log.info("started", chain=self._deployment.chain_id)

    async def _recover(self, partitions: set[int]) -> None:
        """Finish the work that another process left open in these partitions."""
        await JournalStore(self._database, partitions).close_open()
        if LEAD in partitions:
            await self._reservations.recover()

    def _unfinished_payers(self) -> set[Address] | None:
        """Return the payers with an unwritten charge or a queued lock; None if unknown."""
        if self._journal.failure is not None:
            return None
        return self._journal.unwritten_payers() | self._channel_locks.queued_payers()

    async def _require_registered(self, fleet: Fleet) -> None:
        for signed in fleet.quotes:
            await require_registered(self._models, signed.quote)
        for statement in fleet.statements.values():
            await require_stated(self._models, self._deployment.chain_id, statement)

    async def _adopt(self, fleet: Fleet) -> None:
        """Validate a new fleet and switch to it. Raises ConfigurationError or Unavailable."""
        await self._require_registered(fleet)
        # Check first: a new quote's signer may not be an operator, and a new server may be leased.
        await ClusterMonitor(fleet, self._client, self._deployment, self._clock).refresh()
        leases = LeaseMonitor(fleet, self._client, self._deployment)
        await leases.refresh(self._clock.now())
        if (exact := self.payment_methods.exact) is not None:
            for cluster_id in fleet.clusters:
                exact.add_cluster(cluster_id, await self._settler.pay_to(cluster_id, self.address))
        self.fleet.adopt(fleet)
        self.model_info.follow_new_fleet()

    async def _enable_exact_scheme(self) -> None:
        """Enable x402 payments (scheme `exact`) if the stablecoin supports them."""
        coin = self._stablecoin
        chain_id = self._deployment.chain_id
        if not await coin.takes_authorizations():
            _log.warning(
                "x402 is disabled: the stablecoin has no EIP-3009 with signatures as bytes"
            )
            return
        try:
            domain = Eip712Domain(
                name=await coin.name(),
                version=await coin.version(),
                chain_id=chain_id,
                verifying_contract=coin.address,
            )
            pay_to = {
                cluster_id: await self._settler.pay_to(cluster_id, self.address)
                for cluster_id in self.fleet.clusters
            }
        except ContractReverted as refusal:
            _log.warning(
                "x402 is disabled: the stablecoin has no signing domain", reason=refusal.message
            )
            return
        exact = ExactScheme(
            client=self._client,
            stablecoin=coin,
            settler=self._settler,
            payments=self._payments,
            domain=domain,
            gateway=self.address,
            pay_to=pay_to,
            settle_ahead_seconds=self._settings.settle_s,
            store=self._exact_payments,
            reservations=self._reservations,
            batch_settler=self._batch_settler,
            external_settlements=self._external_settlements,
            clock=self._clock,
            refused_payers=self.refused_payers,
        )
        self.payment_methods.exact = exact
        self._facilitator = Facilitator(
            exact, frozenset(self._settings.payees), self._settings.least_facilitated_usd6
        )
