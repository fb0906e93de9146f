"""What the wallet's routes of trades and of loans share: form fields, plans and outcomes."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from fastapi import Response

from rackstream.chain.contracts import Contract, DecodedEvent
from rackstream.domain.signing.codec import parse_digest
from rackstream.errors import ContractReverted, Malformed
from rackstream.features.trades.messages import TradeRefused
from rackstream.features.trades.plans import TradePlan
from rackstream.web.wallet_actions import NO_REASON, Outcome, PreparedTransaction, revert_of
from rackstream.web.wallet_routes import followed, prepared


def next_step(plan: TradePlan) -> Response:
    """The plan's transaction, or the approval that it needs first."""
    step = plan.approval or plan.action
    texts = plan.done_before, plan.action.text, plan.approval.text if plan.approval else None
    text = " ".join(filter(None, texts))
    return prepared(PreparedTransaction(step.to, step.data, text, step is plan.approval))


async def outcome_of(
    contract: Contract,
    tx_hash: str,
    describe_events: Callable[[list[DecodedEvent]], str],
    describe_revert: Callable[[ContractReverted], str],
) -> Response:
    """What a transaction did in `contract`; an empty object while it is not mined."""
    receipt = await contract.client.receipt(parse_digest(tx_hash, "transaction"))
    if receipt is None:
        return followed(None)
    if receipt.succeeded:
        text = describe_events(contract.decode_logs(receipt.logs))
    else:
        refusal = await revert_of(contract.client, receipt)
        text = NO_REASON if refusal is None else describe_revert(refusal)
    return followed(Outcome(receipt.block_number, receipt.succeeded, text))


def chosen(offer: str) -> str:
    if not offer:
        raise TradeRefused("Choose an offer first.")
    return offer


@contextmanager
def typed() -> Iterator[None]:
    """Reports a mistake in a form's field as a sentence."""
    try:
        yield
    except Malformed as error:
        raise TradeRefused(f"{error.message}.", value=error.value, limit=error.limit) from error
