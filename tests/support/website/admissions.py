"""The admission service as a process, and an applicant who signs in."""

import os
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from ape import networks
from eth_account.messages import encode_defunct

from rackstream.chain import deployments
from rackstream.kit.processes import Program, is_answering
from tests.support.cli.terminal import Terminal
from tests.support.servers.forked import ForkedProgram
from tests.support.servers.ports import standing_ports

CHECK_URL = "https://kyc.example/start?reference={code}"


def signature_of(account, message):
    return account.sign_message(encode_defunct(text=message)).signature


@dataclass
class Provider:
    """A KYC provider, with its service."""

    url: str
    folder: Path
    program: Program

    def run(self, line):
        """Run `rackstream application LINE`."""
        options = f"--service {self.url} --token-file {self.folder / 'token'}"
        return Terminal(self.folder).run(f"application {line} {options}")


@contextmanager
def providing(deployment, folder, database_url, origin, **settings):
    deployments.save(folder, deployment)
    (port,) = standing_ports(1)
    values = {
        "CHAIN_ID": deployment.chain_id,
        "RPC_URL": networks.active_provider.http_uri,
        "DEPLOYMENTS_DIR": folder,
        "DATABASE_URL": database_url,
        "TOKEN_FILE": folder / "token",
        "ORIGINS": origin,
        "CHECK_URL": CHECK_URL,
        "CONFIRMATIONS": 0,
        "POLL_MS": 100,
        "PORT": port,
    } | settings
    url = f"http://127.0.0.1:{port}"
    program = ForkedProgram(
        "admissions",
        [sys.executable, "-m", "rackstream.host.admissions"],
        os.environ | {f"RACKSTREAM_ADMISSIONS_{name}": str(one) for name, one in values.items()},
        folder / "admissions.log",
        lambda: is_answering(f"{url}/readyz"),
    )
    program.start()
    try:
        yield Provider(url, folder, program)
    finally:
        program.stop()
