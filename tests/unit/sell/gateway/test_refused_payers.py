"""The file of refused payers."""

import pytest

from rackstream.domain.errors import ConfigurationError
from rackstream.sell.gateway.refused_payers import read_payers
from tests.support.features.crowd import crowd_of

ANNA, TOM = crowd_of(2)


@pytest.mark.parametrize(
    ("text", "encoding"),
    [
        (f"# Sanctions\n{ANNA}  # since May\n\n{TOM.lower()}", "utf-8"),
        (f'"{ANNA}",\r\n"{TOM}",\r\n', "utf-8-sig"),
        (f"{ANNA}; {TOM}\r\n{ANNA}\r\n", "utf-16"),
    ],
)
def test_read_payers__as_people_save_it__has_every_address(tmp_path, text, encoding):
    (tmp_path / "refused").write_bytes(text.encode(encoding))

    assert read_payers(tmp_path / "refused") == {ANNA, TOM}


@pytest.mark.parametrize("line", [TOM[:-1], TOM.swapcase().replace("0X", "0x"), "wallet"])
def test_read_payers__no_address__names_the_line(tmp_path, line):
    (tmp_path / "refused").write_text(f"{ANNA}\n{line}\n")

    with pytest.raises(ConfigurationError, match="line 2 of"):
        read_payers(tmp_path / "refused")
