"""The JSON of a gateway's sales. Gateways write it, and pages and commands validate it."""

from typing import Annotated, Final

from pydantic import Field

from rackstream.base.schemas import Account, BigInteger, Model
from rackstream.domain.payments.prices import MAX_MODEL_CHARS
from rackstream.domain.revenue.sale_note import MAX_COUNT

MAX_REPORTED_DAYS: Final = 400

_Count = Annotated[int, Field(ge=0, le=MAX_COUNT)]


class GatewaySale(Model):
    """One model's total sales on one day."""

    start: _Count = Field(description="The start of the day (UTC), in Unix seconds.")
    model: str = Field(max_length=MAX_MODEL_CHARS)
    requests: _Count
    input_tokens: _Count
    output_tokens: _Count
    charge_usd6: BigInteger = Field(ge=0, le=MAX_COUNT)


class GatewaySales(Model):
    """A gateway's sales for one cluster, oldest first."""

    chain_id: int
    gateway: Account
    sales: list[GatewaySale]
