"""Builds a reporter from its settings: keys, deployment record, archive and database."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from rackstream.base.keys import RemoteKey
from rackstream.base.settings import OracleSettings
from rackstream.base.store.embedded import database_of
from rackstream.chain import deployments
from rackstream.chain.deployments import Deployment
from rackstream.domain.signing.signatures import Signer
from rackstream.kit.service.transactions.remote_signer import RemoteSigner
from rackstream.kit.service.transactions.signers import LocalSigner, SigningAccount
from rackstream.kit.service.web import request_log
from rackstream.oracle.archive.files import Archive, open_archive
from rackstream.oracle.server.reporter import Reporter

_CONTRACTS: Final = (
    "MetricsOracle",
    "ClusterRegistry",
    "RelatedParties",
    "Waterfall",
    "InferencePayments",
    "X402Settler",
)


@contextmanager
def open_reporter(settings: OracleSettings) -> Iterator[Reporter]:
    """Build the reporter. Its embedded database, if it has one, runs during the `with` block."""
    signer, transmitter = load_accounts(settings)
    request_log.configure(settings.log_level, reporter=signer.address)
    deployment = load_deployment(settings)
    schedule = settings.rule_schedule(deployment.switch_overs)
    archive = load_archive(settings)
    name = f"reporter_{signer.address[2:].lower()}"
    with database_of(settings.database_url, settings.data_dir, name) as url:
        yield Reporter(
            settings=settings,
            signer=signer,
            transmitter=transmitter,
            deployment=deployment,
            schedule=schedule,
            archive=archive,
            database_url=url,
        )


def load_deployment(settings: OracleSettings) -> Deployment:
    """Load the deployment record. Raises ConfigurationError if it lacks a required contract."""
    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    for name in _CONTRACTS:
        deployment.address_of(name)
    deployment.stablecoin_address()
    return deployment


def load_archive(settings: OracleSettings) -> Archive | None:
    """Open the configured archive, if any. Raises ConfigurationError."""
    return open_archive(settings.archive, settings.archive_keys()) if settings.archive else None


def load_accounts(settings: OracleSettings) -> tuple[SigningAccount, SigningAccount]:
    """Load the accounts that sign reports and send transactions. Raises KeyRefused."""
    signer = _account(settings.signing_key(), settings)
    key = settings.transmitting_key()
    if key is None:
        return signer, signer
    return signer, _account(key, settings)


def _account(key: Signer | RemoteKey, settings: OracleSettings) -> SigningAccount:
    if isinstance(key, Signer):
        return LocalSigner(key)
    return RemoteSigner(
        key.url,
        key.address,
        timeout_seconds=settings.signer_timeout_s,
        certificate_file=settings.signer_certificate_file,
    )
