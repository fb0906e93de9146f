"""An n-gram language model: it counts which token follows which other tokens in its training text.

1. The next token is drawn from those that followed the last ORDER − 1 tokens in the training text.
   If this sequence does not occur there, the last two tokens are used, then the last one.
2. Generation starts with the last tokens of the prompt. If its last token is unknown, a new
   paragraph starts.
3. The answer ends at the end of a paragraph.

The training text wraps around at its end, so every token has a follower.

An answer keeps its token count when `rackstream.domain.payments.tokenizer` tokenizes it again. The
count would fall if two adjacent tokens merged into one. But every adjacent pair also occurs in the
training text, where it did not merge.
"""

from array import array
from bisect import bisect_right
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate
from random import Random
from typing import Final, Literal

from rackstream.domain.payments.tokenizer import prose, tokenize

ORDER: Final = 4

_END: Final = "\n"

# Characters of the prompt that contain its last ORDER − 1 tokens.
_LOOK_BACK_CHARS: Final = 64


@dataclass(frozen=True, slots=True)
class Followers:
    """The tokens that follow a sequence, most frequent first, with their cumulative counts."""

    tokens: tuple[str, ...]
    sums: array[int]


@dataclass(frozen=True, slots=True)
class Completion:
    """A generated text.

    Attributes:
        pieces: The text of each token. A stop string can cut the last one short.
        tokens: The number of generated tokens, including those of a stop string.
    """

    pieces: tuple[str, ...]
    tokens: int
    finish_reason: Literal["stop", "length"]

    @property
    def text(self) -> str:
        return "".join(self.pieces)


class NgramModel:
    """A toy language model that predicts each token from the three before it.

    It trains on 100 KB of `text` in about half a second, and generates about half a million tokens
    per second. Raises InvalidInput if the text has no words.
    """

    def __init__(self, text: str) -> None:
        tokens = tokenize(prose(text))
        self.learned = len(tokens)
        self._after = tuple(_count(tokens, size) for size in range(1, ORDER))

    def complete(
        self,
        prompt: str,
        *,
        limit: int,
        temperature: float,
        random: Random,
        stop: Sequence[str] = (),
        ignore_end: bool = False,
    ) -> Completion:
        """Continue a prompt with at most `limit` tokens.

        Args:
            temperature: 0 picks the most frequent token; 1 draws tokens by their frequency.
            stop: The text ends just before the first occurrence of any of these strings.
            ignore_end: Continue after the end of a paragraph.
        """
        last = tuple(tokenize(prompt[-_LOOK_BACK_CHARS:])[1 - ORDER :])
        if last[-1:] not in self._after[0]:
            last = (_END,)
        made: list[str] = []
        while len(made) < limit:
            followers = self._followers(last)
            token = _draw(followers, temperature, random)
            if token == _END and not ignore_end:
                if made:
                    return _stopped(made, stop) or Completion(tuple(made), len(made), "stop")
                last = (_END,)
                continue
            made.append(token)
            last = (*last[2 - ORDER :], token)
        return _stopped(made, stop) or Completion(tuple(made), len(made), "length")

    def _followers(self, last: tuple[str, ...]) -> Followers:
        for size in range(len(last), 0, -1):
            known = self._after[size - 1].get(last[-size:])
            if known is not None:
                return known
        raise AssertionError("internal error: the n-gram model found no possible next token")


def _count(tokens: list[str], size: int) -> dict[tuple[str, ...], Followers]:
    """Count which tokens follow each sequence of `size` tokens, wrapping around at the end."""
    counts: dict[tuple[str, ...], Counter[str]] = {}
    circle = tokens + tokens[:size]
    rows = zip(*(circle[at:] for at in range(size)), strict=False)
    for row, token in zip(rows, circle[size:], strict=False):
        counts.setdefault(row, Counter())[token] += 1
    return {row: _ranked(counter) for row, counter in counts.items()}


def _ranked(counter: Counter[str]) -> Followers:
    ranked = sorted(counter.items(), key=lambda item: (-item[1], item[0]))
    return Followers(
        tuple(token for token, _ in ranked), array("L", accumulate(count for _, count in ranked))
    )


def _draw(followers: Followers, temperature: float, random: Random) -> str:
    tokens = followers.tokens
    sums = followers.sums
    if len(tokens) == 1 or temperature == 0:
        return tokens[0]
    if temperature == 1:
        return tokens[bisect_right(sums, random.random() * sums[-1])]
    counts = [after - before for before, after in zip([0, *sums], sums, strict=False)]
    # Relative to the highest count, so that no temperature causes an overflow.
    weights = list(accumulate((count / counts[0]) ** (1 / temperature) for count in counts))
    return tokens[bisect_right(weights, random.random() * weights[-1])]


def _stopped(made: list[str], stop: Sequence[str]) -> Completion | None:
    """Cut the generated tokens before the first stop string. Returns None if there is none."""
    if not stop:
        return None
    text = "".join(made)
    found = [(at, at + len(mark)) for mark in stop if (at := text.find(mark)) >= 0]
    if not found:
        return None
    # The stop text that was completed first counts, as if the text were checked after each token.
    at, end = min(found, key=lambda place: (place[1], place[0]))
    pieces: list[str] = []
    length = tokens = 0
    for token in made:
        tokens += 1
        pieces.append(token[: max(at - length, 0)])
        length += len(token)
        if length >= end:
            break
    return Completion(tuple(piece for piece in pieces if piece), tokens, "stop")
