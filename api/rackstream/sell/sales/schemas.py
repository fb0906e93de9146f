"""The JSON models of a cluster's sales."""

from pydantic import Field

from rackstream.base.schemas import AnswerBlock, BigInteger, Model, Row
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.json_fields import Usd6Amount
from rackstream.sell.sales.reader import SalesReading


class SalesFields(Row):
    """The sales of one model on one day. Null means unknown."""

    model: str | None
    requests: int | None
    input_tokens: int | None
    output_tokens: int | None
    income_usd6: BigInteger = Field(
        description="The amount charged to customers, before fees and royalties, in 10⁻⁶ dollars."
    )
    source: str = Field(
        description="Where the figures come from. `gateway`: reported by a gateway. `invoice`:"
        " reported by the operator. `outside`: paid directly, without a note. `unexplained`:"
        " collected on chain, but not reported by any gateway."
    )


class SalesRow(SalesFields):
    start: int = Field(description="The start of the day (UTC), in Unix seconds.")


class SalesTotals(Model):
    """Sales totals. Received = income + earlier − uncollected − fees − royalties."""

    block: AnswerBlock
    cluster_id: int
    income_usd6: BigInteger = Field(description="The total income of all rows, in 10⁻⁶ dollars.")
    earlier_usd6: BigInteger = Field(
        description="Money collected in this period for requests made before it, in 10⁻⁶ dollars."
    )
    uncollected_usd6: BigInteger = Field(
        description="Money that gateways have charged but not yet collected on chain, in 10⁻⁶"
        " dollars."
    )
    fees_usd6: Usd6Amount
    royalties_usd6: Usd6Amount
    received_usd6: BigInteger = Field(
        description="The amount that the cluster received, according to the chain, in 10⁻⁶ dollars."
    )
    income_per_million_tokens_usd6: BigInteger | None = Field(
        description="The income per million tokens sold, in 10⁻⁶ dollars. Null if unknown."
    )
    cost_per_million_tokens_usd6: BigInteger | None = Field(
        description="The running cost per million tokens, counting only full days, in 10⁻⁶"
        " dollars. If the cluster also has other income, tokens bear only their proportion of the"
        " costs. Null if unknown."
    )
    warnings: list[str] = Field(
        description="A warning for each gateway whose sales could not be read."
    )


class SalesAnswer(SalesTotals):
    """A cluster's sales by day and model, oldest first. Only the dollars are checked on chain."""

    rows: list[SalesRow]


def sales_answer(found: SalesReading) -> SalesAnswer:
    rows = [
        SalesRow.from_record(row, start=row.day * DAY_SECONDS, source=row.source.value)
        for row in found.sales.rows
    ]
    return SalesAnswer.from_record(found, found.sales, rows=rows)
