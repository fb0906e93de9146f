"""Defines the settings of `rackstream oracle`."""

from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any
from urllib.parse import urlsplit

from pydantic import Field, SecretStr, ValidationInfo, field_validator
from pydantic_settings import NoDecode

from rackstream.base.keys import RemoteKey, open_key, remote_key
from rackstream.base.settings.archive import ArchiveSettings
from rackstream.base.settings.common import (
    Account,
    BookkeepingSettings,
    DirectorySettings,
    SwitchOvers,
    comma_separated,
    variables,
)
from rackstream.domain.errors import ConfigurationError, InvalidInput, KeyRefused, Malformed
from rackstream.domain.signing.announcements import parse_public_url
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.rules import RuleSchedule, schedule_of
from rackstream.domain.types import Address, Epoch


class OracleSettings(DirectorySettings, ArchiveSettings, BookkeepingSettings):
    """Runs one reporter: collects GPU samples, agrees on metrics with peers, posts them on chain.

    It needs the key of an account that is registered as reporter, or a remote signer with this key.
    """

    model_config = variables("RACKSTREAM_ORACLE_")

    signer_url: SecretStr | None = None
    """URL of a remote signer with the reporter's key (JSON-RPC over HTTP), instead of a key. It
    can include user and password.
    """

    signer_address: Account | None = None
    """The reporter's account at the remote signer."""

    transmitter_key: SecretStr | None = None
    """Private key in hex of the account that sends transactions and pays for them. Default: the
    account that signs reports.
    """

    transmitter_keystore: Path | None = None
    """Encrypted keystore file of the account that sends transactions, instead of
    TRANSMITTER_KEY."""

    transmitter_keystore_password_file: Path | None = None
    """The file that contains the password of the transmitter's keystore."""

    transmitter_signer_url: SecretStr | None = None
    """URL of the remote signer with the transmitter's key. Default: the reporter's remote
    signer.
    """

    transmitter_signer_address: Account | None = None
    """The transmitter's account at the remote signer."""

    signer_certificate_file: Path | None = None
    """PEM file with a certificate and its private key, for remote signers that identify clients by
    certificate (TLS).
    """

    signer_timeout_s: float = Field(4.0, gt=0, le=60)
    """Timeout for requests to a remote signer, in seconds. Must be less than the peers'
    PEER_TIMEOUT_S.
    """

    data_dir: Path = Path("var/oracle")
    """Data folder of the PostgreSQL server that the reporter starts. Do not share it."""

    port: int = Field(8_080, ge=0, le=65_535)
    """The port to listen on. With 0, the reporter picks a free port and logs it."""

    peers: Annotated[dict[Address, str], NoDecode] = Field(default_factory=dict, max_length=31)
    """The other reporters, as a comma-separated list of `0xAddress=http://host:port`."""

    public_url: str | None = None
    """The https URL at which others reach this reporter. Once the reporter is registered on chain,
    it announces this URL to the platform at PLATFORM_URL."""

    peer_timeout_s: float = Field(10.0, gt=0, le=300)
    """Timeout for requests to a peer, in seconds."""

    switch_overs: SwitchOvers = Field(default_factory=dict)
    """The first epoch of each rules version, as comma-separated `version=epoch` pairs. All
    reporters must agree on them. Default: the deployment record's schedule, or else the built-in
    one."""

    retention_days: int | None = Field(None, ge=14, le=36_500)
    """Delete samples after this many days (at least 14), from the database and the archive. Hours
    with a dispute or an unsettled lease are kept. Default: keep all samples, for audits."""

    restored_at: int = Field(0, ge=0)
    """Unix time at which the database was restored from a backup. The reporter leaves the hours
    until then to the others, for up to an hour. Any start skips the current rounds."""

    def rule_schedule(self, recorded: Mapping[int, Epoch]) -> RuleSchedule:
        """Build the schedule of rule versions from SWITCH_OVERS and the deployment record's
        schedule. Raises ConfigurationError."""
        try:
            return schedule_of(recorded, self.switch_overs)
        except InvalidInput as error:
            raise ConfigurationError(
                f"{self.prefix}SWITCH_OVERS: {error.message}", value=error.value, limit=error.limit
            ) from error

    def signing_key(self) -> Signer | RemoteKey:
        """Return the local or remote key that signs reports.

        Raises KeyRefused if the key is missing or invalid, or if both a local and a remote key are
        set. It also refuses a remote signer that would be reached by plain http over a network.
        """
        if self.signer_url is None and self.signer_address is None:
            if self.key is None and self.keystore is None:
                raise KeyRefused(
                    "the reporter has no signing key: give either a key (local chain only), a"
                    " keystore or a remote signer's URL"
                )
            return self.signer(self.chain_id)
        return self._remote_key(
            "SIGNER", self.signer_url, self.signer_address, self.key or self.keystore
        )

    def transmitting_key(self) -> Signer | RemoteKey | None:
        """Return the key that sends transactions, or None to use the signing key. Raises
        KeyRefused."""
        key = self.transmitter_key
        keystore = self.transmitter_keystore
        password_file = self.transmitter_keystore_password_file
        url = self.transmitter_signer_url
        address = self.transmitter_signer_address
        if url is not None or address is not None:
            return self._remote_key(
                "TRANSMITTER_SIGNER", url or self.signer_url, address, key or keystore
            )
        if key is None and keystore is None and password_file is None:
            return None
        return open_key(key, keystore, password_file, self.chain_id)

    def _remote_key(
        self, name: str, url: SecretStr | None, address: Address | None, other: object
    ) -> RemoteKey:
        variable = f"RACKSTREAM_ORACLE_{name}"
        if url is None or address is None:
            raise KeyRefused(f"a remote signer needs {variable}_URL and {variable}_ADDRESS")
        if other is not None:
            raise KeyRefused(
                f"give either a key, a keystore or {variable}_URL, but only one of them"
            )
        return remote_key(url.get_secret_value(), address, self.chain_id)

    @field_validator("signer_url", "transmitter_signer_url")
    @classmethod
    def _signers(cls, value: SecretStr | None) -> SecretStr | None:
        if value is None:
            return None
        try:
            text = value.get_secret_value()
            parts = urlsplit(text)
            is_url = (
                parts.scheme in ("http", "https") and bool(parts.hostname) and text.isprintable()
            )
            _ = parts.port
        except ValueError:
            is_url = False
        if not is_url:
            # The error does not contain the URL, because it can have a password.
            raise ValueError("not an http or https URL")
        return value

    @field_validator("public_url")
    @classmethod
    def _public_url(cls, value: str | None, info: ValidationInfo) -> str | None:
        try:
            return value and parse_public_url(value, info.data.get("chain_id", 0))
        except Malformed as error:
            raise ValueError(error.message) from None

    @field_validator("peers", mode="before")
    @classmethod
    def _pairs(cls, value: Any) -> Any:
        if not isinstance(value, str):
            return value
        pairs: dict[Address, str] = {}
        for number, part in enumerate(comma_separated(value), start=1):
            account, separator, url = part.partition("=")
            if not separator or not url.startswith(("http://", "https://")):
                raise ValueError(
                    f"entry {number} does not have the form 0xAddress=http://host:port"
                )
            try:
                address = parse_address(account.strip(), "peers")
            except Malformed as error:
                raise ValueError(error.message) from None
            if address in pairs:
                raise ValueError(f"the list contains {address} twice")
            pairs[address] = url.rstrip("/")
        return pairs
