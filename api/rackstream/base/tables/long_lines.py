"""Limits the length of lines and cells. An unread cell can be long, such as a stored prompt."""

from collections.abc import Iterable, Iterator
from typing import Final

from rackstream.domain.errors import TableRefused

PIECE_CHARS: Final = 2**20
"""A longer line is read from its file in pieces of this length."""

MAX_LINE_CHARS: Final = 16_000_000
MAX_READ_CHARS: Final = 2**17
"""The maximum length of a row's requested cells, together."""


def whole_lines(pieces: Iterable[str]) -> Iterator[str]:
    """Join the pieces of each long line. Raises TableRefused."""
    rest = iter(pieces)
    for row, first in enumerate(rest, 1):
        line = piece = first
        while len(piece) == PIECE_CHARS and not piece.endswith(("\n", "\r")):
            piece = next(rest, "")
            line += piece
            if len(line) > MAX_LINE_CHARS:
                raise TableRefused(
                    f"the line has more than {MAX_LINE_CHARS:,} characters: save the table as CSV,"
                    " without its longest column",
                    row=row,
                    limit=MAX_LINE_CHARS,
                )
        yield line
