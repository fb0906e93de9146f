"""Separates a contract's code from its comments, in sources and in compiled code.

The compiler appends metadata to each contract: a hash of its sources, comments included. So a
corrected comment gives other bytes, although the instructions are the same.
"""

import re
from typing import Final

_COMMENT: Final = r"//[^\r\n]*|/\*.*?\*/"
_STRING: Final = r""""(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'"""
_COMMENT_OR_STRING: Final = re.compile(f"({_COMMENT}|{_STRING})", re.DOTALL)

_METADATA_HASH: Final = re.compile(rb"(?<=\xa2dipfsX\x22\x12\x20).{32}(?=dsolcC)", re.DOTALL)


def code_of(source: str) -> str:
    """Return Solidity without comments, and with single spaces outside its strings.

    The licence and `@solidity` annotations stay, because the compiler acts on them.
    """
    start, *rest = _COMMENT_OR_STRING.split(source)
    words = start.split()
    for found, code in zip(rest[::2], rest[1::2], strict=True):
        if not found.startswith("/") or "SPDX-" in found or "@solidity" in found:
            words.append(found)
        words += code.split()
    return " ".join(words)


def without_metadata(creation_code: bytes) -> bytes:
    """Zero the metadata hashes of a contract and of those that it creates, for a comparison."""
    return _METADATA_HASH.sub(bytes(32), creation_code)
