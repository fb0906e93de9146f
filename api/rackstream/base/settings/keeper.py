"""Settings of `rackstream keeper`."""

from pathlib import Path

from pydantic import Field

from rackstream.base.settings.common import DirectorySettings, NodeUrls, ServiceSettings, variables
from rackstream.domain.types import MAX_REPORTERS


class KeeperSettings(DirectorySettings, ServiceSettings):
    """Distributes income, settles leases, and sends the other transactions that fall due.

    Anybody can run a keeper; several share the work. It needs the key of an account that pays for
    gas; this account needs no role.
    """

    model_config = variables("RACKSTREAM_KEEPER_")

    data_dir: Path = Path("var/keeper")
    """Data folder of the PostgreSQL server that this keeper starts for its own use."""

    port: int = Field(8_300, ge=0, le=65_535)
    """Port to listen on. With 0, the keeper picks a free port and logs it."""

    poll_ms: int = Field(30_000, ge=10, le=3_600_000)
    """Milliseconds between two checks for due transactions. On a public chain, the default is
    90,000."""

    PUBLIC_POLL_MS = 90_000

    interval_s: int = Field(3_600, ge=0, le=86_400)
    """Minimum seconds between two distributions of a cluster's income, whoever sends them."""

    least_usd6: int = Field(5_000_000, ge=1, le=10**15)
    """Smallest distribution or other payment that the keeper sends, in 10⁻⁶ dollars. Smaller
    amounts accumulate."""

    least_coverage_bps: int = Field(12_500, ge=0, le=1_000_000)
    """The keeper warns if a cluster's income after running cost, divided by its loan payments
    (DSCR), is below this. 10,000 means a ratio of 1."""

    close_any_auction: bool = False
    """Close every auction that is due. By default, the keeper closes no auction whose bid is far
    below the cluster's book value, and none while income is paused or for a day afterwards."""

    reporters: NodeUrls = Field((), max_length=2 * MAX_REPORTERS)
    """URLs of the reporters, separated by commas. The keeper needs them to settle leases. Default:
    those that PLATFORM_URL publishes."""

    lease_hours: int = Field(24, ge=1, le=168)
    """Settle a lease whenever it has this many final but unsettled hours. A lease is also settled
    after it has ended."""

    share_loan_hours: int = Field(24, ge=1, le=720)
    """Hours between two collections of the income that repays a loan against shares."""

    day_gwei: int = Field(10_000_000, ge=1, le=10**15)
    """Maximum gas cost within 24 hours, in gwei; 10,000,000 gwei are 0.01 ether."""

    turn_s: int = Field(60, ge=0, le=3_600)
    """Longest delay before this keeper sends a due transaction, in seconds. Keepers pick different
    delays, so that they do not all send the same transaction. Use 0 if there is no other keeper."""

    @property
    def day_wei(self) -> int:
        """The maximum gas cost within 24 hours, in wei."""
        return self.day_gwei * 10**9
