"""Turns the bytes of a user's file into text. Every reader does so here."""

from __future__ import annotations

import json
import re
from gzip import GzipFile
from io import BufferedReader, BytesIO, TextIOWrapper
from typing import Final

UNDECODED: Final = re.compile("[\ud800-\udfff]")
"""Matches the mark that stands for a byte which is not UTF-8."""


def open_text(content: bytes | BufferedReader | GzipFile) -> TextIOWrapper:
    """Read UTF-8, UTF-16 or UTF-32, and keep the line endings.

    Nothing in a file names its code page, so other bytes are only marked. A reader must refuse an
    `UNDECODED` text that it uses. Reading damaged UTF-16 or UTF-32 raises UnicodeDecodeError.
    """
    stream = BufferedReader(BytesIO(content)) if isinstance(content, bytes) else content
    encoding = json.detect_encoding(stream.peek(4)[:4])
    return TextIOWrapper(stream, encoding, errors="surrogateescape", newline="")
