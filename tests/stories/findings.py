"""Records what happens in one story, and the rules that it breaks."""

import re
import traceback
from collections import Counter

from rackstream import RackstreamError
from rackstream.domain import errors

USD = 10**6
DUST = 1_000
"""What rounding may add up to, in millionths of a dollar."""

_ODD_TEXT = re.compile(
    r"""
    [a-z]\ None\b(?![.,]) | \bnan\b | \binf\b | object\ at\ 0x  # a value of Python
    | [-−]\$0\.00\b(?!\d) | \$-                                 # a misplaced sign
    | Jan\ 1970 | 1970-                                         # a time of 0
    | [-−]\d+\ (days|hours)\b                                   # a negative duration
    | \{\{                                                      # a template's source
    """,
    re.VERBOSE,
)


class Findings:
    """`log` has the orders and the faults in their order. `done` counts the acts by their verb."""

    def __init__(self):
        self.log = []
        self.broken = set()
        self.done = Counter()
        self.last_refusal = ""
        self._past = {}

    def check(self, holds, rule, detail=""):
        """Only a rule's first fault in a story is logged."""
        if not holds and rule not in self.broken:
            self.broken.add(rule)
            self.log.append(f"!! {rule}: {str(detail)[:900]}")

    def check_equal(self, rule, one, other, about, slack=0):
        """Compare two amounts in millionths."""
        detail = f"{about}: {one / USD:,.6f} ≠ {other / USD:,.6f}"
        self.check(abs(one - other) <= slack, rule, detail)

    def check_unchanged(self, reader, key, value):
        """What a reader has said about a time that is over, it must say again."""
        first = self._past.setdefault((reader, key), value)
        self.check(first == value, f"the past stays: {reader}", f"{key}: {first} became {value}")

    def check_text(self, source, text):
        if odd := _ODD_TEXT.search(text):
            around = text[max(odd.start() - 150, 0) : odd.end() + 80]
            self.check(False, f"odd text {odd[0]!r} in {source}", " ".join(around.split()))

    def attempt(self, rule, function, *arguments, may_refuse=True, **keywords):
        """Return the function's result, or None if it fails. Only a refusal is no fault."""
        try:
            return function(*arguments, **keywords)
        except RackstreamError as error:
            self.last_refusal = error.message
            is_refusal = not isinstance(error, errors.ChainError | errors.Unavailable)
            self.check(may_refuse and is_refusal, f"{rule}: {type(error).__name__}", error)
        except Exception as error:  # noqa: BLE001  (recorded, so that the story goes on)
            self.last_refusal = repr(error)
            self.check(False, f"{rule}: {type(error).__name__}", traceback.format_exc(-4))
        return None
