"""Tells whether two names would look alike to a reader."""

import unicodedata
from functools import lru_cache
from typing import Final

_LOOK_ALIKES: Final = str.maketrans(
    "авекмнорстухіјѕ" + "αβεζηικμνορτυχ" + "01iı",
    "abekmhopctyxljs" + "abezhlkmnoptyx" + "olll",
)
"""The Cyrillic letters, Greek letters and digits that pass for Latin letters."""


@lru_cache(2_000)
def skeleton(name: str) -> str:
    """Reduce a name to its looks, without letter case, accents, spaces or punctuation."""
    letters = unicodedata.normalize("NFKD", name).casefold().translate(_LOOK_ALIKES)
    return "".join(filter(str.isalnum, letters)).replace("rn", "m")
