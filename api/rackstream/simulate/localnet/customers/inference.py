"""Simulated customers that send requests to a gateway and pay for each, by voucher or by x402.

A customer retries a request while a process restarts, and `repeats` counts these retries. The
gateway may have charged for the first attempt without delivering the answer. The gateway's total
can therefore be higher than the sum of the customers' bills.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any, Final

import httpx

from rackstream.base.concurrency import map_concurrently
from rackstream.base.deadline import Deadline
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.chain.clock import CACHE_SECONDS
from rackstream.chain.contracts import InferencePayments
from rackstream.client.chat import RECEIPT_HEADER
from rackstream.client.transport import AsyncPayingTransport
from rackstream.client.voucher_channel import Terms, VoucherChannel
from rackstream.domain.errors import Unavailable, reason_of
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.payments.eip3009 import Authorization
from rackstream.domain.payments.prices import Price
from rackstream.domain.payments.tokenizer import PromptSource
from rackstream.domain.payments.x402 import PAYMENT_RESPONSE_HEADER, PaymentResponse
from rackstream.domain.revenue.payment_trace import ProvenReceipt
from rackstream.domain.signing.codec import parse_digest
from rackstream.domain.signing.merkle import MerkleTree
from rackstream.kit.processes import ProcessFailure
from rackstream.oracle.recordings.request_trace import LlmRequest
from rackstream.sell.ngram.corpus import load_corpus
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import (
    INFERENCE_FUNDS_USD6,
    MODEL,
    PRICE,
    LocalCluster,
)
from rackstream.simulate.localnet.customers.fast_transport import FastTransport
from rackstream.simulate.localnet.customers.x402_auth import ExactAuth
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.local_chain import LocalChain

# Each customer's part of the requests, in tenths.
_PARTS: Final = (5, 4, 1)

# Concurrent requests of each customer.
_AT_ONCE: Final = 16

# With more, the gateway would have to open further connections to its database.
_BATCHES_AT_ONCE: Final = 4

_STEP_USD6: Final = 5_000_000
"""The most by which a voucher may exceed the charges so far: enough for a few dozen requests."""

# These errors are retried: a payment that waits for a transaction, and rate limiting.
_COME_AGAIN: Final = (httpx.codes.PAYMENT_REQUIRED, httpx.codes.TOO_MANY_REQUESTS)

_WRONG_EXPIRY: Final = "invalid_exact_evm_payload_authorization_valid_before"

_PATIENCE_SECONDS: Final = 90.0


@dataclass(frozen=True)
class Purchase:
    """A request, and its number among all requests."""

    number: int
    request: LlmRequest

    @property
    def buyer(self) -> int:
        """The index of the customer in `dev_accounts.CUSTOMERS`."""
        place = self.number % sum(_PARTS)
        return next(index for index in range(len(_PARTS)) if place < sum(_PARTS[: index + 1]))

    @property
    def is_x402(self) -> bool:
        return dev_accounts.CUSTOMERS[self.buyer] is dev_accounts.PAYER_BY_REQUEST


@dataclass(frozen=True)
class Bill:
    """A request and its cost as known to the customer, in 10⁻⁶ dollars.

    With a voucher, the gateway's answer states the cost. With x402, the customer computes the cost
    from the price and the token counts in the answer.
    """

    customer: Account
    asked: LlmRequest
    receipt_id: str
    charge_usd6: int


@dataclass(frozen=True)
class Charged:
    """The total that the gateway has charged to vouchers, and how much of it has been collected."""

    spent_usd6: int
    collected_usd6: int


@dataclass
class InferenceCustomers:
    opened: LocalCluster
    url: str
    chain: LocalChain
    price: Price = PRICE
    bills: list[Bill] = field(default_factory=list)
    repeats: Counter[Account] = field(default_factory=Counter)

    def __post_init__(self) -> None:
        self._sessions = dev_accounts.session_keys(len(dev_accounts.DEPOSITORS))
        self._exact = ExactAuth(dev_accounts.PAYER_BY_REQUEST.signer, self.chain.now)
        self._buying = [
            *map(self._voucher_client, dev_accounts.DEPOSITORS, self._sessions, strict=True),
            AsyncLimitedClient(auth=self._exact, base_url=self.url, transport=FastTransport()),
        ]
        self._reading = AsyncLimitedClient(base_url=self.url, transport=FastTransport())
        self._completions = httpx.URL(f"{self.url}/v1/completions")
        self._turns = [asyncio.Semaphore(_AT_ONCE) for _ in dev_accounts.CUSTOMERS]
        self._asked = 0

    def _voucher_client(self, customer: Account, session: Account) -> httpx.AsyncClient:
        opened = self.opened
        gateway = dev_accounts.GATEWAY.address
        channel = VoucherChannel(
            Terms(opened.chain_id, opened.payments, gateway, opened.stablecoin),
            session.signer,
            customer.address,
            limit_usd6=INFERENCE_FUNDS_USD6,
            step_usd6=_STEP_USD6,
        )
        transport = AsyncPayingTransport(self.url, channel, FastTransport())
        return AsyncLimitedClient(transport=transport, base_url=self.url)

    @cached_property
    def _source(self) -> PromptSource:
        return PromptSource.of(load_corpus())

    async def wait_for_gateway_clock(self) -> None:
        """Wait until the gateway has seen a jump of the chain's clock. The gateway caches the time,
        and with the old time it would reject new x402 payments as expiring too late."""
        # Once the gateway answers, it has finished any clock reading from before the jump.
        await self._get("/livez")
        await asyncio.sleep(CACHE_SECONDS)

    def assign(self, requests: Sequence[LlmRequest]) -> list[Purchase]:
        """Give each request the next number, which decides its customer and its prompt."""
        first = self._asked
        self._asked += len(requests)
        return [Purchase(number, request) for number, request in enumerate(requests, first)]

    async def ask(self, requests: Sequence[LlmRequest]) -> None:
        self.taken.clear()
        await self.buy(self.assign(requests))

    async def buy(self, purchases: Iterable[Purchase]) -> None:
        """Send all requests with their recorded lengths, and pay for them.

        Raises:
            ProcessFailure: A request was not answered in time, or was rejected.
        """
        buying = [asyncio.create_task(self._buy(purchase)) for purchase in purchases]
        try:
            await asyncio.gather(*buying)
        finally:
            for task in buying:
                task.cancel()

    async def _buy(self, purchase: Purchase) -> None:
        buyer = purchase.buyer
        request = purchase.request
        async with self._turns[buyer]:
            body = {
                "model": MODEL,
                "prompt": self._source.prompt(purchase.number, request.context_tokens),
                "max_tokens": request.generated_tokens,
                "ignore_eos": True,
            }
            client = self._buying[buyer]
            customer = dev_accounts.CUSTOMERS[buyer]
            answer = await self._answered(
                lambda: client.post(self._completions, json=body), customer
            )
        if customer is dev_accounts.PAYER_BY_REQUEST:
            usage = answer.json()["usage"]
            charge = self.price.charge_up_usd6(usage["prompt_tokens"], usage["completion_tokens"])
        else:
            told = PaymentResponse.from_header(answer.headers[PAYMENT_RESPONSE_HEADER])
            assert told.amount is not None, "a whole answer tells its price"
            charge = told.amount
        self.bills.append(Bill(customer, request, answer.headers[RECEIPT_HEADER], charge))

    async def _answered(
        self, send: Callable[[], Awaitable[httpx.Response]], payer: Account | None = None
    ) -> httpx.Response:
        deadline = Deadline(_PATIENCE_SECONDS)
        while True:
            try:
                answer = await send()
                if answer.status_code == httpx.codes.OK:
                    return answer
                why = f"{answer.status_code}: {answer.text[:200]}"
                is_refused = answer.is_client_error and answer.status_code not in _COME_AGAIN
                # A slow gateway may not have seen the clock's jump yet, and then takes nothing.
                is_free = _WRONG_EXPIRY in answer.text
            except (httpx.TransportError, Unavailable) as error:
                why = reason_of(error)
                is_refused = False
                is_free = isinstance(error, httpx.ConnectError)
            self.chain.supervisor.check()
            if is_refused or deadline.has_passed():
                raise ProcessFailure(f"the gateway did not answer a customer's request: {why}")
            if payer is not None and not is_free:
                self.repeats[payer] += 1
            await asyncio.sleep(0.2)

    @property
    def taken(self) -> list[Authorization]:
        """The x402 payments of the requests that were answered since this list was cleared."""
        return self._exact.taken

    async def charged(self) -> Charged:
        """Ask the gateway what all channels have spent, and the chain what was collected from
        them. The gateway may not have noticed yet that a crash undid a collection. Raises
        ProcessFailure."""
        payments = InferencePayments(self.chain.client, self.opened.payments)
        gateway = dev_accounts.GATEWAY.address
        spent = collected = 0
        for customer, session in zip(dev_accounts.DEPOSITORS, self._sessions, strict=True):
            path = f"/v1/channels/{customer.address}/{session.address}"
            told = (await self._get(path)).json()
            spent += int(told["spentUsd6"])
            read_channel = partial(payments.channel, customer.address, session.address, gateway)
            collected += (await self.chain.retry(read_channel)).collected_usd6
        return Charged(spent, collected)

    async def receipts(self) -> list[ProvenReceipt]:
        """Fetch the receipt of each bill, with its Merkle proof if its batch is published. Raises
        ProcessFailure."""
        listed = {
            entry["receipt"]["id"]: entry
            for entries in await asyncio.gather(*map(self._listed, dev_accounts.CUSTOMERS))
            for entry in entries
        }
        batches = list({entry["batch"] for entry in listed.values()} - {None})
        fetched = await map_concurrently(self._tree, batches, _BATCHES_AT_ONCE)
        trees = dict(zip(batches, fetched, strict=True))
        proven = []
        for bill in self.bills:
            if (entry := listed.get(bill.receipt_id)) is None:
                raise ProcessFailure(f"the gateway does not list the receipt {bill.receipt_id}")
            receipt = ProvenReceipt.from_json(entry)
            if (tree := trees.get(entry["batch"])) is not None:
                proof = tree.proof(parse_digest(entry["leaf"], "leaf"))
                receipt = replace(receipt, root=tree.root, proof=proof)
            proven.append(receipt)
        return proven

    async def _tree(self, batch: str) -> MerkleTree:
        leaves = (await self._get(f"/v1/batches/{batch}")).json()["leaves"]
        return MerkleTree(parse_digest(leaf, "leaf") for leaf in leaves)

    async def _listed(self, customer: Account) -> list[dict[str, Any]]:
        """Fetch all receipts of a customer, authenticated by the customer's key."""
        headers = {"authorization": f"Bearer {ApiKey(customer.address, customer.key).text()}"}
        entries = []
        before = ""
        while True:
            page = (await self._get(f"/v1/receipts?limit=100{before}", headers)).json()
            entries += page["receipts"]
            if page["next"] is None:
                return entries
            before = f"&before={page['next']}"

    async def _get(self, path: str, headers: Mapping[str, str] | None = None) -> httpx.Response:
        return await self._answered(lambda: self._reading.get(path, headers=headers))

    async def aclose(self) -> None:
        for client in (*self._buying, self._reading):
            await client.aclose()
