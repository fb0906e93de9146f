"""`rackstream admissions`: the admission service, configured by RACKSTREAM_ADMISSIONS_…

The exit status is 0 after a requested stop, 1 after a fault, and 2 for unusable settings.
"""

import secrets
import sys
from pathlib import Path
from typing import Final

from rackstream.base.files.config import read_text
from rackstream.base.files.presence import exists
from rackstream.base.settings import AdmissionsSettings
from rackstream.base.store.embedded import database_of
from rackstream.chain import deployments
from rackstream.domain.errors import ConfigurationError
from rackstream.host.admissions.app import create_app
from rackstream.host.admissions.service import Admissions
from rackstream.kit.service.command import clock_of, exit_status, load_settings, service_parser
from rackstream.kit.service.web import request_log
from rackstream.kit.service.web.server import listen, serve

_MIN_TOKEN_LENGTH: Final = 32


def main() -> int:
    parser = service_parser("admissions", AdmissionsSettings)
    parser.parse_args()
    settings = load_settings(parser, AdmissionsSettings)
    request_log.configure(settings.log_level)
    return exit_status(lambda: _serve(settings))


def _serve(settings: AdmissionsSettings) -> int:
    signer = settings.signer(settings.chain_id)
    token = _token(settings.token_file)
    deployment = deployments.load(settings.deployments_dir, settings.chain_id)
    with (
        listen(settings.host, settings.port) as listening,
        database_of(settings.database_url, settings.data_dir, "admissions") as url,
    ):
        service = Admissions(settings, signer, deployment, url, clock_of(settings))
        return serve(create_app(service, token), listening, service.run)


def _token(path: Path) -> str:
    """Read the KYC provider's API token, generating it on first use. Raises ConfigurationError."""
    try:
        if not exists(path):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch(mode=0o600)
            path.write_text(secrets.token_urlsafe(32))
        token = read_text(path).strip()
    except OSError as error:
        raise ConfigurationError(f"{path} cannot be used: {error.strerror}") from error
    if len(token) < _MIN_TOKEN_LENGTH:
        raise ConfigurationError(
            f"the token in {path} has {len(token)} characters, but needs at least"
            f" {_MIN_TOKEN_LENGTH}. Delete the file to get a new one"
        )
    return token


if __name__ == "__main__":
    sys.exit(main())
