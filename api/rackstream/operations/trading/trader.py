"""Signs and sends what `rackstream.market.trade_planner` plans."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

from ape import chain
from ape.api import AccountAPI

from rackstream.chain.contracts import DecodedEvent
from rackstream.domain.signing.codec import parse_digest
from rackstream.errors import ChainUnavailable
from rackstream.market.trade_planner import OfferDraft, TradePlan, TradePlanner, TradeStep
from rackstream.operations.deployment.network import query_chain
from rackstream.operations.deployment.record import Record
from rackstream.types import Address

_Result = TypeVar("_Result")


class Trader:
    """An account on the market for shares. Planning sends nothing, and raises TradeRefused."""

    def __init__(self, record: Record, account: AccountAPI) -> None:
        self._deployment = record.deployment
        self._account = account
        self.address = Address(str(account.address))

    def plan_post(self, draft: OfferDraft) -> TradePlan:
        return self._ask(lambda planner: planner.post(self.address, draft))

    def plan_take(self, offer_id: str, units: int | None = None) -> TradePlan:
        return self._ask(lambda planner: planner.take(self.address, offer_id, units))

    def plan_cancel(self, offer_id: str) -> TradePlan:
        return self._ask(lambda planner: planner.cancel(self.address, offer_id))

    def send(self, plan: TradePlan) -> DecodedEvent:
        """Send a plan's transactions; returns the market's event."""
        if plan.approval is not None:
            self._send(plan.approval)
        tx_hash = self._send(plan.action)

        async def event(planner: TradePlanner) -> DecodedEvent:
            client = planner.market.client
            receipt = await client.receipt(parse_digest(tx_hash, "transaction"))
            if receipt is None:
                raise ChainUnavailable(client.node.url, f"it no longer has transaction {tx_hash}")
            return planner.market.decode_logs(receipt.logs)[0]

        return self._ask(event)

    def _send(self, step: TradeStep) -> str:
        transaction = chain.provider.network.ecosystem.create_transaction(
            sender=self.address, receiver=step.to, data=step.data
        )
        return str(self._account.call(transaction).txn_hash)

    def _ask(self, question: Callable[[TradePlanner], Awaitable[_Result]]) -> _Result:
        deployment = self._deployment
        return query_chain(
            deployment.chain_id,
            lambda client: question(TradePlanner(client, deployment)),
            origin=deployment.origin,
        )
