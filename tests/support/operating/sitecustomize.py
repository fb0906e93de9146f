"""Moves the clock of a machine's processes by the seconds in the file that TEST_CLOCK names."""

import mmap
import os
import time

if "TEST_CLOCK" in os.environ:
    with open(os.environ["TEST_CLOCK"], "rb") as _file:
        _offset = mmap.mmap(_file.fileno(), 8, access=mmap.ACCESS_READ)
    _time_ns = time.time_ns
    time.time_ns = lambda: _time_ns() + int.from_bytes(_offset[:]) * 10**9
    time.time = lambda: time.time_ns() / 10**9
