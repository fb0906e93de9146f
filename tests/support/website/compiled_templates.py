"""Lets all sites of a test process, and the servers that it forks, share compiled templates."""

import os
from functools import partialmethod

from jinja2 import Environment, FileSystemBytecodeCache

FOLDER_VARIABLE = "TEST_COMPILED_TEMPLATES"


def share_compiled_templates() -> None:
    """Otherwise every site compiles them again, which takes seconds."""
    if folder := os.environ.get(FOLDER_VARIABLE):
        cache = FileSystemBytecodeCache(folder)
        Environment.__init__ = partialmethod(Environment.__init__, bytecode_cache=cache)
