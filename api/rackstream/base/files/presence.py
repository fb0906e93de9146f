"""Tells whether a file is there, or raises OSError if that cannot be known.

pathlib answers "no" for a file in a folder that may not be read. A backup would then omit a key,
and a check would call it lost.
"""

import stat
from pathlib import Path


def exists(path: Path) -> bool:
    return _mode(path) != 0


def is_file(path: Path) -> bool:
    return stat.S_ISREG(_mode(path))


def is_dir(path: Path) -> bool:
    return stat.S_ISDIR(_mode(path))


def _mode(path: Path) -> int:
    """Return the file's type and permissions, or 0 if no file has this name."""
    try:
        return path.stat().st_mode
    except FileNotFoundError, NotADirectoryError, ValueError:
        return 0
