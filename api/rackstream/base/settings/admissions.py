"""Defines the settings of `rackstream admissions`."""

from pathlib import Path

from pydantic import Field

from rackstream.base.settings.common import BookkeepingSettings, Origins, variables


class AdmissionsSettings(BookkeepingSettings):
    """Takes investors' applications, and admits the wallets that a KYC provider approves.

    It needs the key of a KYC provider, whose account pays for the gas. The provider decides with
    `rackstream application`.
    """

    model_config = variables("RACKSTREAM_ADMISSIONS_")

    origins: Origins = Field(min_length=1, max_length=8)
    """Origins of the platform's web pages, such as https://invest.example, separated by commas.
    Applicants can sign in only on these pages."""

    check_url: str | None = Field(None, pattern=r"^https?://\S*\{code\}\S*$")
    """URL of the KYC provider's identity check. It must contain {code}, which is replaced by the
    application's code. Default: the applicant gets the code, but no link."""

    token_file: Path = Path("var/admissions.token")
    """File with the secret that authorises the provider's decisions. If it is missing, the service
    creates it.
    """

    data_dir: Path = Path("var/admissions")
    """Data folder of the PostgreSQL server that this service starts for its own use."""

    port: int = Field(8_600, ge=0, le=65_535)
    """The port to listen on. With 0, the service picks a free port and logs it."""

    PUBLIC_POLL_MS = 3_000

    day_applications: int = Field(500, ge=1, le=100_000)
    """Maximum number of applications within 24 hours. Each kind, such as admission or test
    dollars, is counted separately."""

    ip_applications: int = Field(20, ge=1, le=100_000)
    """Maximum number of applications from one IP address in a day."""

    admit_all: bool = False
    """Admit every applicant at once, except revoked ones. Allowed only with test money."""

    faucet_day_usd: int = Field(0, ge=0, le=10**9)
    """Maximum test dollars that the faucet gives to all wallets in 24 hours; 0 turns it off. One
    wallet gets at most $10,000. Requires test money and `rackstream dev minter`."""

    faucet_day_gwei: int | None = Field(None, ge=0, le=10**15)
    """Maximum ETH for gas that the faucet gives to all wallets in 24 hours, in gwei (1,000,000
    gwei = 0.001 ether). Allowed only on a test network. Default: none, but on the local chain test
    dollars come with ETH."""
