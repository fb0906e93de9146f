"""Builds a payment trace step by step."""

from dataclasses import dataclass
from fractions import Fraction

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.event_reader import EventReader
from rackstream.chain.views import Block
from rackstream.domain.revenue.payment_trace import Event, ExactTransfer, Part, ProvenReceipt, Step
from rackstream.domain.types import Digest


@dataclass(slots=True)
class TraceBuilder:
    """Collects the steps of a payment's trace, and records where the money is at block `to`."""

    proven: ProvenReceipt
    to: Block
    steps: list[Step]
    parts: list[Part]
    transfer: ExactTransfer | None = None

    def add_part(self, part: Part) -> None:
        if part.amount:
            self.parts.append(part)


class TraceReader(EventReader):
    """Reads events and adds them to a trace as steps."""

    async def _add_step(
        self,
        trace: TraceBuilder,
        kind: Event,
        event: DecodedEvent,
        amount: Fraction,
        of_usd6: int,
    ) -> None:
        block = event.log.block_number
        tx_hash = Digest(event.log.tx_hash)
        at = await self._block_time(block)
        trace.steps.append(
            Step(event=kind, block=block, at=at, tx_hash=tx_hash, amount=amount, of_usd6=of_usd6)
        )
