"""Reads a lessee's public SSH key."""

from pathlib import Path

from rackstream.base.files.config import read_text
from rackstream.domain.leases.ssh_key import SshKey, parse_ssh_key


def read_ssh_key(path: Path) -> SshKey:
    """Read a public key from a file. Raises InvalidInput."""
    return parse_ssh_key(read_text(path).encode())
