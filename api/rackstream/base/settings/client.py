"""Defines the settings of `rackstream client`."""

from pathlib import Path

from pydantic import Field, SecretStr

from rackstream.base.settings.common import Account, KeySettings, RecordFolder, variables
from rackstream.domain.errors import BadApiKey, KeyRefused
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import UINT64_MAX, Address


class ClientSettings(KeySettings):
    """Pays a gateway for inference from a balance on chain.

    `deposit` and `session` need the chain and the payer's key, or a profile. With `--gateway`, the
    other commands need only an API key.
    """

    model_config = variables("RACKSTREAM_CLIENT_")

    payer: Account | None = None
    """The account whose balance a session key spends. Default: the key's own account."""

    api_key: SecretStr | None = None
    """An API key, to use instead of a private key. The client signs with it, and never sends it."""

    gateway: Account | None = None
    """The gateway's account, which the vouchers pay. Required without an API key."""

    chain_id: int | None = Field(None, ge=1, le=UINT64_MAX)
    """The chain's id. Required without an API key."""

    rpc_url: str = "http://127.0.0.1:8545"
    """The URL of the chain's node. The command `chat` does not need a node."""

    deployments_dir: RecordFolder = Path("deployments")
    """The folder that contains the deployment record `<chain id>.json`."""

    timeout_s: float = Field(300.0, gt=0, le=3_600)
    """Timeout for an answer, in seconds."""

    @property
    def has_only_api_key(self) -> bool:
        """Whether the settings have an API key, and no other key, payer or gateway."""
        others = (self.key, self.keystore, self.payer, self.gateway)
        return self.api_key is not None and all(value is None for value in others)


class PayerSettings(ClientSettings):
    """The client's settings for commands that need the chain and the gateway's account."""

    gateway: Account
    chain_id: int = Field(ge=1, le=UINT64_MAX)

    def channel(self) -> tuple[Signer, Address]:
        """Return the key that signs vouchers, and the account that pays.

        Raises KeyRefused if the key or API key is missing or invalid, or if both are given.
        """
        if self.api_key is None:
            signer = self.signer(self.chain_id)
            return signer, self.payer or signer.address
        if self.key is not None or self.keystore is not None or self.payer is not None:
            raise KeyRefused(
                "an API key already contains a signing key and a payer: give either the API key"
                " or those settings, not both"
            )
        try:
            known = ApiKey.parse(self.api_key.get_secret_value())
        except BadApiKey as error:
            raise KeyRefused(error.message) from None
        return known.signer, known.payer
