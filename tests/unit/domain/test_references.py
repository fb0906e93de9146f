"""References of payments and documents, as people type them."""

import pytest

from rackstream.domain.signing.codec import reference_of


def test_reference_of__text_and_hex__are_words():
    assert reference_of("inv-1") == b"inv-1" + bytes(27)
    assert reference_of("0x" + "07" * 32) == b"\x07" * 32
    assert reference_of("") == bytes(32)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("0x07", "has 1 bytes, but a hexadecimal one must have 32"),
        ("x" * 33, "has 33 bytes"),
        ("0xzz", "hex"),
    ],
)
def test_reference_of__what_does_not_fit__is_refused(text, message):
    with pytest.raises(ValueError, match=message):
        reference_of(text)
