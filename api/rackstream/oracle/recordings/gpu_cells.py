"""Parses the cells of a GPU trace."""

from typing import Final

from rackstream.base.tables.header import bad_cell
from rackstream.base.tables.numbers import has_no_reading, plain_number
from rackstream.domain.types import BPS

NO_POWER: Final = -1

EMPTY: Final = -1
"""The utilisation of an empty cell."""
FAILED: Final = -2
"""The utilisation of a cell in which the logger says that it could not read the GPU."""

MILLIWATTS: Final = {"": 1_000, "w": 1_000, "watts": 1_000, "mw": 1, "kw": 1_000_000}
"""The units of a column of power."""

_MAX_MILLIWATTS: Final = 4_000_000
_CACHED_NUMBERS: Final = 100_000


class BusyCells:
    """Parses utilisation into basis points. `fully_busy` is the value that means 100 %.
    `advice` follows the error for a value out of range."""

    def __init__(
        self, fully_busy: int, column: str, known: dict[str, int] | None = None, *, advice: str = ""
    ) -> None:
        self._advice = advice
        self._fully_busy = fully_busy
        self._column = column
        self._known = {} if known is None else known

    def parse(self, text: str, row: int) -> int:
        """Return the basis points, EMPTY or FAILED. Raises TableRefused."""
        if text not in self._known:
            if len(self._known) >= _CACHED_NUMBERS:
                self._known.clear()
            self._known[text] = self._parse(text.strip(), row)
        return self._known[text]

    def _parse(self, text: str, row: int) -> int:
        if has_no_reading(text):
            # Exports write NaN or null where another series has a sample and this one has none.
            is_error = text.startswith("[") or text.upper() in ("N/A", "ERR!")
            return FAILED if is_error else EMPTY
        number = plain_number(text.removesuffix("%"))
        if number is None:
            raise bad_cell(self._column, text, row, "is not a number")
        fully_busy = 100 if text.endswith("%") else self._fully_busy
        # Arithmetic on a number such as 1e999999 would overflow.
        is_huge = number.copy_abs() > 2 * fully_busy
        if not is_huge:
            # The range is checked after rounding, because exporters write 100.00000000000001.
            bps = round(number * BPS / fully_busy)
            if 0 <= bps <= BPS:
                return bps
        rule = f"is outside 0 to {fully_busy}{self._advice}"
        raise bad_cell(self._column, text, row, rule, [0, fully_busy])


def parse_power(text: str, unit_mw: int) -> int:
    """Return a cell's milliwatts, or NO_POWER if no GPU draws that. Energy is then modelled."""
    try:
        power_mw = float(text.rstrip(" W")) * unit_mw
    except ValueError:
        number = text.rstrip(" W")
        if "," in number and "." in number:
            # The first of two marks separates the thousands.
            number = number.replace(min(",.", key=number.index), "")
        power_mw = float(plain_number(number) or 0) * unit_mw
    return round(power_mw) if 0 < power_mw <= _MAX_MILLIWATTS else NO_POWER
