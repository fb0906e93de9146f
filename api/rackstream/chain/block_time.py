"""Converts durations to numbers of blocks, using the chain's measured block time."""

import math
from dataclasses import dataclass
from fractions import Fraction
from typing import Final

from rackstream.chain.views import Block

SAMPLE_BLOCKS: Final = 1_000
"""Block time is averaged over this many blocks, because timestamps have only whole seconds."""

MIN_SAMPLE_BLOCKS: Final = 200

_MIN_SECONDS: Final = Fraction(1, 10)
"""The lower limit for a measured block time. Only test chains mine faster."""


@dataclass(frozen=True, slots=True)
class Span:
    """A duration that lasts at least `seconds` and at least `min_blocks` blocks. Seconds alone are
    not enough on a slow chain, because a reorganisation's depth is measured in blocks."""

    seconds: int
    min_blocks: int


CONFIRMED: Final = Span(24, 12)
"""The default wait until a transaction is final. A service's CONFIRMATIONS setting overrides it."""

MAX_LAG: Final = Span(20, 10)
"""How far an RPC node may lag behind the best node and still be used. This is shorter than
CONFIRMED, so that a switch to a lagging node does not look like a reorganisation."""

SETTLED: Final = Span(128, 64)
"""Events of this age can be cached. A newer event can still be removed by a reorganisation, or be
unknown to a lagging node."""


@dataclass(frozen=True, slots=True)
class BlockTime:
    """The average seconds between blocks. The default applies where it cannot be measured: on very
    young chains, and on the local chain, which mines on demand."""

    seconds: Fraction = Fraction(2)
    is_measured: bool = False

    @classmethod
    def between(cls, first: Block, last: Block) -> BlockTime:
        seconds = Fraction(last.time - first.time, last.number - first.number)
        return cls(max(seconds, _MIN_SECONDS), is_measured=True)

    def blocks_in(self, span: Span) -> int:
        """The smallest number of blocks that lasts as long as `span`."""
        return max(math.ceil(span.seconds / self.seconds), span.min_blocks)
