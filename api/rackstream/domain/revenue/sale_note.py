"""Encodes the note that says which inference a payment is for.

The note follows the arguments of `receiveIncome` or `receiveIncomeOver` in the calldata, where the
contract ignores it. Readers search a transaction for the whole call, followed by the mark. That
binds a note to its cluster, amount and reference, and finds it inside a Safe's batch too.

| bytes | content                                        |
|-------|------------------------------------------------|
| 4     | the letters `sale`, with their highest bit set |
| 8     | requests; all bits are set if unknown          |
| 8     | input tokens; likewise                         |
| 8     | output tokens; likewise                        |
| 1     | the length of the model's name                 |
| 1-200 | the model's name in UTF-8                      |
"""

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import pairwise
from struct import Struct
from typing import Final

from rackstream.domain.errors import InvalidInput, Malformed, OutOfRange

MAX_COUNT: Final = 10**15
MAX_MODEL_BYTES: Final = 200

_MARK: Final = bytes(letter | 0x80 for letter in b"sale")
_HEAD: Final = Struct(">4sQQQB")
_UNKNOWN: Final = 2**64 - 1


@dataclass(frozen=True, slots=True)
class SaleNote:
    """The model and usage behind a payment. A count of None is unknown. Raises InvalidInput."""

    model: str
    input_tokens: int | None = None
    output_tokens: int | None = None
    requests: int | None = None

    def __post_init__(self) -> None:
        if unprintable := [char for char in self.model if not char.isprintable()]:
            raise Malformed("model", self.model, f"a name without the character {unprintable[0]!r}")
        if not self.model.strip() or len(self.model.encode()) > MAX_MODEL_BYTES:
            raise Malformed("model", self.model, f"a name of 1 to {MAX_MODEL_BYTES} bytes")
        for name, count in self.counts.items():
            if count is not None and not 0 <= count <= MAX_COUNT:
                raise OutOfRange(f"the number of {name}", count, 0, MAX_COUNT)

    @property
    def counts(self) -> dict[str, int | None]:
        return {
            "requests": self.requests,
            "input tokens": self.input_tokens,
            "output tokens": self.output_tokens,
        }

    def scaled_down(self, part: int, whole: int) -> SaleNote:
        """Return the note for a part of the payment. Counts are rounded down."""
        requests, inputs, outputs = (
            None if count is None else count * part // whole for count in self.counts.values()
        )
        return SaleNote(self.model, inputs, outputs, requests=requests)

    def pack(self) -> bytes:
        name = self.model.encode()
        counts = (_UNKNOWN if count is None else count for count in self.counts.values())
        return _HEAD.pack(_MARK, *counts, len(name)) + name


def find_notes(
    calldata: bytes, arguments: bytes, paddings: Mapping[bytes, int]
) -> list[SaleNote | None]:
    """Return the note of each payment with these `arguments`; None if it is absent or invalid.

    `paddings` has the selectors of the calls that pay, and the length of their further arguments.
    """
    return [
        unpack_note(following[paddings[before[-4:]] :])
        for before, following in pairwise(calldata.split(arguments))
        if before[-4:] in paddings
    ]


def unpack_note(data: bytes) -> SaleNote | None:
    """Decode the note at the start of `data`; None if there is no valid one."""
    if len(data) < _HEAD.size:
        return None
    mark, *counts, length = _HEAD.unpack_from(data)
    name = data[_HEAD.size : _HEAD.size + length]
    if mark != _MARK or len(name) != length:
        return None
    requests, inputs, outputs = (None if count == _UNKNOWN else count for count in counts)
    try:
        return SaleNote(name.decode(), inputs, outputs, requests=requests)
    except UnicodeDecodeError, InvalidInput:
        return None
