"""The JSON model of the register's rows, for `--json` and the library."""

from typing import Self

from pydantic import Field

from rackstream.base.schemas import Account, BigInteger, Row
from rackstream.domain.signing.codec import to_hex
from rackstream.invest.holders.reader import Holder


class ListedHolder(Row):
    """A row of the register. At a record date, the fields after `country` are null."""

    owner: Account
    units: BigInteger = Field(description="The holder's shares, in 10⁻⁶ shares.")
    percent: float = Field(description="Percentage of all shares, from 0 to 100.")
    borrower: Account | None = Field(
        description="The borrower who put up these shares as collateral for a loan. Null if they"
        " are not collateral."
    )
    investor_id: str | None
    country: int | None = Field(
        description="The holder's country at that date, as an ISO 3166-1 number. Null if unknown."
    )
    admission_expires_at: int | None = Field(
        description="When the holder's admission as an investor expires, in Unix seconds. 0 if"
        " it was revoked. Null if unknown, or if the list is for a past date."
    )
    unclaimed_usd6: BigInteger | None = Field(
        description="Income and sale proceeds that the holder has not claimed, in 10⁻⁶ dollars."
        " Null if the list is for a past date."
    )

    @classmethod
    def of(cls, holder: Holder, supply: int) -> Self:
        attestation = holder.attestation
        is_today = holder.unclaimed_usd6 is not None
        return cls.from_record(
            holder,
            percent=100 * holder.units / (supply or 1),
            investor_id=to_hex(attestation.investor_id) if attestation else None,
            country=attestation.country if attestation else None,
            admission_expires_at=attestation.expires_at if attestation and is_today else None,
        )
