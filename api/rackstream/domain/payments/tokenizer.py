"""The tokenizer of the model `rackstream-ngram`. Anyone can use it to verify billed token counts.

A token is up to 8 letters, up to 3 digits, or up to 3 other characters, with an optional leading
space. Remaining white space forms tokens of its own. How a text is split never depends on earlier
tokens. If you join consecutive tokens of a text that `prose` has normalised, and split the result
again, you therefore get the same tokens.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from rackstream.domain.errors import InvalidInput, OutOfRange

MESSAGE_TOKENS: Final = 3
"""The tokens that each chat message adds to its content: one each for role, start and end."""

MAX_PROMPT_TOKENS: Final = 1_000_000

_TOKEN: Final = re.compile(
    r" ?[^\W\d_]{1,8}| ?\d{1,3}| ?[^\w\s]{1,3}| ?_{1,3}|\s{1,8}(?!\S)|\s{1,8}"
)
# The same for ASCII text, in which letters need no lookup in Unicode's tables.
_ASCII_TOKEN: Final = re.compile(_TOKEN.pattern.replace(r"[^\W\d_]", "[A-Za-z]"))
_TABLE_ROW: Final = re.compile(r"^[ \t]*\|.*$", re.MULTILINE)
_PARAGRAPH: Final = re.compile(r"\n[^\S\n]*\n\s*")


def tokenize(text: str) -> list[str]:
    """Split a text into tokens. Joining the tokens restores the text."""
    return _TOKEN.findall(text)


def count_tokens(text: str) -> int:
    return len((_ASCII_TOKEN if text.isascii() else _TOKEN).findall(text))


def count_chat_tokens(contents: Iterable[str]) -> int:
    return sum(count_tokens(content) + MESSAGE_TOKENS for content in contents)


def prose(text: str) -> str:
    """Normalise a text: drop Markdown tables, put each paragraph on one line, collapse spaces.

    Raises InvalidInput if the text contains no word.
    """
    lines = (" ".join(part.split()) for part in _PARAGRAPH.split(_TABLE_ROW.sub("", text)))
    kept = "".join(f"{line}\n" for line in lines if line)
    if not kept:
        raise InvalidInput("cannot build prompts from a text that has no words")
    return kept


@dataclass(frozen=True, slots=True)
class PromptSource:
    """Cuts prompts of a given number of tokens from a text. Deterministic.

    Attributes:
        tokens: The text's tokens. After the last one, a prompt continues with the first.
    """

    tokens: tuple[str, ...]

    @classmethod
    def of(cls, text: str) -> PromptSource:
        """Build a source of prompts from a text. Raises InvalidInput if the text has no words."""
        return cls(tuple(tokenize(prose(text))))

    def prompt(self, number: int, tokens: int) -> str:
        """Cut a prompt of exactly `tokens` tokens. `number` (0 or more) selects where it starts.

        Raises OutOfRange if `tokens` is not 1 to MAX_PROMPT_TOKENS.
        """
        if not 1 <= tokens <= MAX_PROMPT_TOKENS:
            raise OutOfRange("the prompt's length in tokens", tokens, 1, MAX_PROMPT_TOKENS)
        # The step is prime, so the prompts' starts are distributed over the whole text.
        start = number * 7_919 % len(self.tokens)
        chosen = list(self.tokens[start : start + tokens])
        while missing := tokens - len(chosen):
            chosen += self.tokens[:missing]
        return "".join(chosen)
