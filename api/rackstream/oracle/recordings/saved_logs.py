"""Turns telemetry as monitoring tools save it into the lines of a plain table."""

from collections.abc import Iterable, Iterator
from itertools import chain, islice

from rackstream.base.tables.header import HEADER_ROWS
from rackstream.base.tables.rows import is_message
from rackstream.domain.errors import TableRefused
from rackstream.domain.formatting import counted
from rackstream.oracle.recordings import prometheus_json


def plain_table(lines: Iterable[str], notes: list[str]) -> Iterator[str]:
    """Recognise the format by the first lines. Adds to `notes` what was left out."""
    rest = iter(lines)
    start = list(islice(rest, HEADER_ROWS))
    whole = chain(start, rest)
    if prometheus_json.is_prometheus_json("".join(line[:5_000] for line in start)):
        return prometheus_json.table_of(whole, notes)
    if any(map(_dmon_columns, start[:3])):
        return _dmon_table(whole, notes)
    return without_cut_row(whole, notes)


def without_cut_row(lines: Iterable[str], notes: list[str]) -> Iterator[str]:
    """Drop the last line if the logger was stopped while it wrote it."""
    before = last = ""
    count = 0
    for line in lines:
        if count:
            yield last
        before = last
        last = line
        count += 1
    # A cut row is told by comparing it with a whole one, which follows the header.
    if count > 2 and _is_cut(last, before):
        notes.append(_cut_note(count))
    elif count:
        yield last


def _is_cut(last: str, before: str) -> bool:
    if last.endswith(("\n", "\r")) or not before.endswith(("\n", "\r")) or not last.strip(" ]`"):
        return False
    if last.startswith("{"):
        return last.count("{") > last.count("}") and before.count("{") == before.count("}")
    if last.count('"') % 2 and not before.count('"') % 2:
        return True
    separator = next((mark for mark in "\t;|," if mark in before), ",")
    lacks_cells = _cells(last, separator) < _cells(before, separator)
    lacks_unit = before.rstrip().endswith("%") and last.rstrip()[-1].isdigit()
    return lacks_cells or lacks_unit


def _cells(line: str, separator: str) -> int:
    unquoted = "".join(line.split('"')[::2])
    return unquoted.count(separator) + 1


def _cut_note(row: int) -> str:
    return f"The last row ({row:,}) is incomplete, and was left out."


def _dmon_columns(line: str) -> list[str]:
    """Return the column names if this is a header of `nvidia-smi dmon`, and else nothing."""
    names = line[1:1_000].replace(",", " ").lower().split()
    return names if line.startswith("#") and {"gpu", "sm"} <= set(names) else []


def _dmon_table(lines: Iterable[str], notes: list[str]) -> Iterator[str]:
    """Convert `nvidia-smi dmon -o DT`, whose column `sm` is the utilisation. Each line gives one
    line, so errors name the right row."""
    names: list[str] = []
    for row, line in enumerate(lines, 1):
        cells = line.replace(",", " ").split()
        if header := _dmon_columns(line):
            if not {"date", "time"} <= set(header):
                rule = "this log of nvidia-smi dmon has no dates: record it with `dmon -o DT`"
                raise TableRefused(rule, row=row)
            names = header
            yield "time,gpu,value,power\n"
        elif line.startswith("#") or not cells or not names:
            yield "\n"
        elif is_message(line):
            yield f"{' '.join(cells[:3])}\n"
        elif len(cells) == len(names):
            named = dict(zip(names, cells, strict=True))
            day = named["date"]
            busy = "N/A" if named["sm"] == "-" else named["sm"]
            time = f"{day[:4]}-{day[4:6]}-{day[6:]} {named['time']}"
            yield f"{time},{named['gpu']},{busy},{named.get('pwr', '')}\n"
        elif line.endswith(("\n", "\r")):
            rule = (
                f"the row has {counted(len(cells), 'cell')}, but dmon's header has {len(names)}:"
                " delete the row"
            )
            raise TableRefused(rule, row=row)
        else:
            notes.append(_cut_note(row))
