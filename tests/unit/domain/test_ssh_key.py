"""Nothing but a key's type and data gets through."""

import random
import re
from base64 import b64encode
from contextlib import suppress

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from rackstream.domain.errors import InvalidInput
from rackstream.domain.leases.ssh_key import parse_ssh_key
from tests.support.features.gpu_leases import public_key

KEY = public_key(1)


def line_of(key):
    return key.public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)


def rsa_line(bits):
    return line_of(rsa.RSAPublicNumbers(65_537, 2**bits - 1).public_key())


def test_parse_ssh_key__usual_types_with_a_comment__keeps_type_and_data():
    curves = (ec.SECP256R1(), ec.SECP384R1(), ec.SECP521R1())
    ecdsa = [line_of(ec.derive_private_key(7, curve).public_key()) for curve in curves]
    for line in (KEY, rsa_line(2_048), rsa_line(8_192), *ecdsa):
        assert parse_ssh_key(line + " Zoë's laptop\r\n".encode("latin-1")).line == line.decode()


@pytest.mark.parametrize(
    "fields",
    [
        (b"sk-ssh-ed25519@openssh.com", bytes(32), b"ssh:"),
        (b"sk-ecdsa-sha2-nistp256@openssh.com", b"nistp256", bytes(65), b"ssh:"),
    ],
)
def test_parse_ssh_key__key_of_a_hardware_token__is_accepted(fields):
    data = b"".join(len(field).to_bytes(4) + field for field in fields)

    assert parse_ssh_key(fields[0] + b" " + b64encode(data)).data == data


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (b"", "one line"),
        (b'command="id" ' + KEY, "one line"),
        (b"cert-authority " + KEY, "one line"),
        (KEY + b"\n" + KEY, "one line"),
        (KEY + b"\r" + KEY, "one line"),
        (KEY[:-4], "damaged"),
        (KEY + b"AAAA", "damaged"),
        (KEY + b"\0", "damaged"),
        (KEY.replace(b"ssh-ed25519", b"ssh-rsa"), "damaged"),
        (KEY.replace(b"NzaC1l", b"NzaC1m"), "another type"),
        (KEY + b" " * 2_000, "the limit is 2,048"),
        (rsa_line(1_024), "is 1024, but must be between 2048"),
        (b"---- BEGIN SSH2 PUBLIC KEY ----", "ssh-keygen -i"),
        (b"PuTTY-User-Key-File-3: sesame", "private key"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_parse_ssh_key__anything_else__is_refused_without_quoting_it(text, reason):
    """`KEY` is a valid public key, and "sesame" stands for the secret in a private one."""
    with pytest.raises(InvalidInput, match=reason) as refusal:
        parse_ssh_key(text)
    assert "sesame" not in refusal.value.message


def test_parse_ssh_key__mangled__is_refused_or_a_plain_line():
    rng = random.Random(1)
    lines = []
    for _ in range(3_000):
        text = KEY + b" mira@home"
        at = rng.randrange(len(KEY) + 10)
        with suppress(InvalidInput):
            lines.append(parse_ssh_key(text[:at] + rng.randbytes(1) + text[at + 1 :]).line)
    assert len(set(lines)) > 100
    assert all(re.fullmatch(r"ssh-ed25519 [A-Za-z0-9+/]{68}", line) for line in lines)
