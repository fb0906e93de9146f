"""JSON models of a cluster's parties, for the REST API and for `--json`."""

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Model
from rackstream.kit.json_fields import TotalGpuSeconds


class OperatorRecord(Model):
    """The record of an operator's clusters while it ran them. It can be ten minutes old."""

    clusters: int
    hours: int = Field(description="The measured hours of all the operator's clusters together.")
    months: int = Field(
        description="The measured time of all the operator's clusters, in whole months of 30 days."
    )
    contracted_gpu_seconds: TotalGpuSeconds
    available_gpu_seconds: int
    busy_gpu_seconds: int
    holders_usd6: BigInteger = Field(
        description="Income of any kind that went to the holders of the operator's clusters, in"
        " 10⁻⁶ dollars."
    )
    customers_usd6: BigInteger = Field(
        description="Income paid on chain by customers who are not related parties, in 10⁻⁶"
        " dollars."
    )
    related_usd6: BigInteger = Field(description="Income paid by related parties, in 10⁻⁶ dollars.")
    reported_usd6: BigInteger = Field(
        description="Income that the operator reported from outside the platform, in 10⁻⁶ dollars."
    )
    defaults: int = Field(
        description="The number of the operator's clusters that are in default, or were auctioned"
        " after a default."
    )
    dismissals: int = Field(
        description="How often the operator was dismissed from a cluster, or resigned."
    )


class ListedParty(Model):
    """The holder of a role. Name, website and contact are its own words: nobody checks them."""

    office: str = Field(description="The party's role in the cluster.")
    address: Account
    name: str | None
    website: str | None
    contact: str | None
    namesakes: list[Account] = Field(description="Other addresses that use this name.")
    record: OperatorRecord | None = Field(
        description="The operator's track record. Null if this party is not an operator."
    )


class PartiesAnswer(Model):
    block: AnswerBlock
    parties: list[ListedParty]
