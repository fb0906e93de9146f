"""Simulates a wholesale customer, which buys the tokens that busy GPUs produce.

Its requests are too many to replay, so their tokens are computed from the measured busy time. The
customer pays the operator by invoice. The operator passes the money on to the cluster, with a note
of the model and tokens. `docs/demo.md` has the sources of the price and the throughput.
"""

import re
from dataclasses import dataclass

from rackstream.chain.contracts import DecodedEvent, totals
from rackstream.chain.views import IncomeKind, word_of
from rackstream.domain.payments.prices import Price
from rackstream.domain.revenue.sale_note import SaleNote
from rackstream.domain.types import ClusterId
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.setup.actors import Actors


@dataclass(frozen=True)
class Tokens:
    input: int
    output: int

    @property
    def total(self) -> int:
        return self.input + self.output


WHOLESALE_MODEL = "gpt-oss-120b"
WHOLESALE_PRICE = Price(input=150_000, output=600_000)
TOKENS_PER_GPU_SECOND = Tokens(input=4_800, output=600)
"""The throughput of one busy H100: about half of NVIDIA's benchmark at maximum load."""

_NO_TOKENS = Tokens(0, 0)
_OPERATOR = dev_accounts.account(dev_accounts.OPERATOR)
_REFERENCE = re.compile(rb"wholesale to (\d+) s\0*")
"""An invoice's reference has the total GPU-seconds so far, so a later run can continue from it."""


class WholesaleCustomer:
    """Buys all tokens of the busy time that it is given, except those `sold_by_gateway`."""

    def __init__(
        self, actors: Actors, cluster_id: ClusterId, sold_by_gateway: Tokens = _NO_TOKENS
    ) -> None:
        self._actors = actors
        self.cluster_id = cluster_id
        self._sold_by_gateway = sold_by_gateway
        self._paid_gpu_seconds = 0

    async def resume(self) -> None:
        """Continue after the last invoice that is on chain."""
        self._paid_gpu_seconds = max(await self._actors.chain.retry(self.invoices), default=0)

    async def invoices(self) -> dict[int, DecodedEvent]:
        """Read the payments on chain, by the total GPU-seconds that they cover."""
        invoices = {}
        for event in await totals.income(self._actors.platform, self.cluster_id).events():
            reference = _REFERENCE.fullmatch(event.fields["ref"])
            if reference and event.fields["payer"] == _OPERATOR.address:
                invoices[int(reference[1])] = event
        return invoices

    async def pay(self, gpu_seconds: int) -> None:
        """Pay what is still owed for a total of `gpu_seconds`. Only the total is rounded up."""
        paid = self._tokens_of(self._paid_gpu_seconds)
        total = self._tokens_of(gpu_seconds)
        due_usd6 = _charge_up_usd6(total) - _charge_up_usd6(paid)
        if due_usd6 <= 0:
            return
        note = SaleNote(WHOLESALE_MODEL, total.input - paid.input, total.output - paid.output)
        reference = word_of(f"wholesale to {gpu_seconds} s")
        await self._pass_on(due_usd6, reference, note)
        self._paid_gpu_seconds = gpu_seconds

    async def _pass_on(self, usd6: int, reference: bytes, note: SaleNote) -> None:
        """Send an invoice's money. `plan_payment` would reread all earlier income every hour."""
        chain = self._actors.chain
        stablecoin = self._actors.platform.stablecoin
        waterfall = self._actors.platform.waterfall
        # Minted dollars stand in for the customer's bank transfer.
        await self._actors.fund(_OPERATOR, usd6)
        await chain.call(_OPERATOR.signer, stablecoin, "approve", waterfall.address, usd6)
        kind = int(IncomeKind.INFERENCE)
        call = waterfall.encode("receiveIncome", self.cluster_id, usd6, kind, reference)
        await chain.send(_OPERATOR.signer, waterfall.address, call + note.pack())

    def _tokens_of(self, gpu_seconds: int) -> Tokens:
        return Tokens(
            max(gpu_seconds * TOKENS_PER_GPU_SECOND.input - self._sold_by_gateway.input, 0),
            max(gpu_seconds * TOKENS_PER_GPU_SECOND.output - self._sold_by_gateway.output, 0),
        )


def _charge_up_usd6(tokens: Tokens) -> int:
    return WHOLESALE_PRICE.charge_up_usd6(tokens.input, tokens.output)
