"""Settings of an archive of samples, which a reporter writes and the audit reads."""

from pydantic import Field, SecretStr

from rackstream.base.settings.common import ServiceEnvironment
from rackstream.domain.errors import ConfigurationError


class ArchiveSettings(ServiceEnvironment):
    """Settings of a service that uses an archive."""

    archive: str | None = Field(None, min_length=1)
    """Where to archive the samples of final hours as Parquet files: a folder, or
    `s3://BUCKET/PREFIX?endpoint=URL&region=NAME`. Needs `rackstream[archive]`."""

    archive_access_key: SecretStr | None = None
    """The access key of the archive's S3 bucket. Default: requests are anonymous."""

    archive_secret_key: SecretStr | None = None
    """The secret key of that bucket."""

    def archive_keys(self) -> tuple[str, str] | None:
        """The access key and the secret key. Raises ConfigurationError if only one is set."""
        access = self.archive_access_key
        secret = self.archive_secret_key
        if access and secret:
            return access.get_secret_value(), secret.get_secret_value()
        if access or secret:
            prefix = self.prefix
            raise ConfigurationError(
                f"set both {prefix}ARCHIVE_ACCESS_KEY and {prefix}ARCHIVE_SECRET_KEY, or neither"
            )
        return None
