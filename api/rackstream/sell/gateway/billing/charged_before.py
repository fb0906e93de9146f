"""Lets a client retry for free if the gateway crashed after charging and before answering."""

from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.payments.work import Work
from rackstream.domain.payments.x402 import PaymentResponse, network_of
from rackstream.domain.types import ClusterId
from rackstream.sell.gateway.billing.cost import Cost


class ChargedBefore:
    """Stands in for the payment of a retry, which is free because the first attempt was charged."""

    def __init__(self, receipt: Receipt, cost: Cost, chain_id: int) -> None:
        self._receipt = receipt
        self._network = network_of(chain_id)
        self.payer = receipt.payer
        self.key = receipt.key
        self.cluster_id: ClusterId | None = receipt.cluster_id
        self.promised_usd6 = receipt.promised_usd6
        self.held_usd6 = cost.most_usd6

    def receipt_id(self) -> bytes:
        return self._receipt.id

    def response(self, charge_usd6: int | None) -> PaymentResponse:
        return PaymentResponse(
            True, self._network, payer=self.payer, amount=self._receipt.charge_usd6
        )

    async def prepare(self, work: Work) -> None:
        """Do nothing: the request is already paid."""

    async def begin(self, work: Work) -> None:
        """Do nothing: the request is already paid."""

    async def record(self, receipt: Receipt, *, is_open: bool, is_cut_off: bool = False) -> None:
        """Do nothing: the first receipt stays as it is."""

    def release(self) -> None:
        """Do nothing: no amount was held."""
