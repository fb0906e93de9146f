"""JSON models of holders, for the REST API and for `--json`."""

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Model


class ShareUnits(Model):
    """A holder of a cluster's shares."""

    account: Account
    units: BigInteger = Field(description="The holder's shares, in 10⁻⁶ shares.")


class HoldersAnswer(Model):
    """A page of holders. All pages are read at the same block, so nobody is missed or repeated."""

    block: AnswerBlock
    cluster_id: int
    total: int = Field(description="Number of holders now.")
    next: str | None = Field(
        description="Pass this as `after` to get the next page. Null on the last page."
    )
    holders: list[ShareUnits] = Field(description="The holders on this page, the largest first.")
