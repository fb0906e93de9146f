"""A payer who buys from a simulated gateway, with the real client, payments and ledger."""

import asyncio
import json
from dataclasses import asdict
from random import Random
from types import SimpleNamespace
from typing import Any

import httpx

from rackstream.base.store.journal import JournalEntry, StoredReceipt
from rackstream.client import AsyncPayingTransport, VoucherChannel, voucher_channel
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.payments.x402 import PAYMENT_REQUIRED_HEADER, encode_header
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from rackstream.sell.gateway.billing.journal import Finish
from rackstream.sell.gateway.billing.request_payment import ReceiptWriter
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.sell.gateway.payment_methods import PaymentMethods, PaymentNeeded, Terms
from rackstream.sell.gateway.refused_payers import RefusedPayers
from rackstream.sell.gateway.vouchers.credit_queues import CreditQueues
from rackstream.sell.gateway.vouchers.ledger import Channel, Payer
from tests.support.gateway.simulated_fleet import SimulatedGateway
from tests.unit.sell.gateway.test_fleet import DOMAIN, OPERATOR

USD = 10**6
_URL = "http://gateway"
_PAYER = Address("0x" + "1" * 40)
_TERMS = voucher_channel.Terms(
    chain_id=31337,
    payments=Address("0x" + "5" * 40),
    gateway=OPERATOR.address,
    stablecoin=Address("0x" + "6" * 40),
)
_API_KEY = ApiKey(_PAYER, b"\x02" * 32)
_VOUCHER_KEY = Signer(b"\x03" * 32)


class SimulatedPayer:
    """Has $500, and the default credit of $10. Its requests overtake each other on the way.

    `receipts` has the closed receipts, and `account` is the gateway's ledger.
    """

    def __init__(self, gateway: SimulatedGateway, dice: Random) -> None:
        self._gateway = gateway
        self._dice = dice
        self.receipts: list[StoredReceipt] = []
        self.account = Payer(_PAYER, balance_usd6=500 * USD, credit_usd6=10 * USD)
        for key in (_API_KEY.signer, _VOUCHER_KEY):
            channel = Channel(self.account, key.address, limit_usd6=500 * USD, expires_at=2**40)
            self.account.channels.append(channel)
        self._payments = PaymentMethods(
            terms=Terms(**asdict(_TERMS), domain=_TERMS.domain),
            accounts=SimpleNamespace(channel=self._channel),
            receipt_writer=ReceiptWriter(
                signer=OPERATOR,
                gateway_domain=DOMAIN,
                payments_domain=_TERMS.domain,
                journal=SimpleNamespace(write=self._write, ended=lambda _: None),
                clock=gateway.serving.clock,
            ),
            locks=None,
            queues=CreditQueues(),
            minimum_amounts=SimpleNamespace(x402_usd6=0),
            refused_payers=RefusedPayers(),
        )
        vouchers = VoucherChannel(_TERMS, _VOUCHER_KEY, _PAYER, limit_usd6=100 * USD)
        vouchers.open(voucher_channel.ChannelState(0, 0, 500 * USD, 2**40, None))
        self._by_key = httpx.MockTransport(self._handle)
        self._by_voucher = AsyncPayingTransport(_URL, vouchers, self._by_key)

    async def ask(self, body: dict[str, Any], *, by_voucher: bool) -> httpx.Response:
        """Send a chat. The gateway's errors other than 402 are raised."""
        headers = {"authorization": f"Bearer {_API_KEY.text()}"}
        request = httpx.Request(
            "POST", _URL + Endpoint.CHAT, headers=headers, content=json.dumps(body)
        )
        transport = self._by_voucher if by_voucher else self._by_key
        return await transport.handle_async_request(request)

    async def _handle(self, sent: httpx.Request) -> httpx.Response:
        await asyncio.sleep(self._dice.uniform(0, 0.1))
        serving = self._gateway.serving
        request = InferenceRequest.parse(Endpoint.CHAT, sent.content)
        choices = serving.choices(request, ())
        request = await serving.prepared(request, choices)
        costs = serving.costs(request, choices)
        try:
            payment = await self._payments.accept(sent.headers, costs, lambda: _URL)
        except PaymentNeeded as refusal:
            offers = encode_header(refusal.required.to_json())
            return httpx.Response(402, headers={PAYMENT_REQUIRED_HEADER: offers})
        answer = await self._gateway.answer(request, choices, payment)
        headers = {"receipt-id": payment.receipt_id().hex()}
        return httpx.Response(200, headers=headers, content=answer)

    async def _channel(self, _: Address, key: Address) -> Channel:
        return next(channel for channel in self.account.channels if channel.key == key)

    async def _write(self, entry: JournalEntry, finish: Finish | None) -> None:
        entry = finish(entry) if finish else entry
        if not entry.receipt.is_open:
            self.receipts.append(entry.receipt)
