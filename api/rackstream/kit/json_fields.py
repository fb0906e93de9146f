"""Types that document the unit of a JSON field whose name already says what it is."""

from typing import Annotated

from pydantic import Field

from rackstream.base.schemas import BigInteger

Usd6Amount = Annotated[BigInteger, Field(description="An amount in 10⁻⁶ dollars.")]
ShareAmount = Annotated[BigInteger, Field(description="A number of shares, in 10⁻⁶ shares.")]
UnixTime = Annotated[int, Field(description="A time, in Unix seconds.")]
TotalGpuSeconds = Annotated[
    int, Field(description="The total GPU time, whether the GPUs were up or down, in GPU-seconds.")
]
OfferSalt = Annotated[
    int, Field(description="A number that gives otherwise identical offers different ids.")
]
