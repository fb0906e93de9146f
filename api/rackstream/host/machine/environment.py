"""Stores a machine's environment variables, such as its proxy and CA, in `rackstream.env`.

`serve --systemd` writes the file. The systemd unit reads it, and so does each command that runs in
the folder, so cron jobs need no variables of their own.
"""

import json
import os
import re
import shlex
from pathlib import Path
from typing import Final

import click

from rackstream.base.files.config import read_text
from rackstream.base.files.presence import exists
from rackstream.domain.errors import InvalidInput
from rackstream.kit.cli.nouns import SHELL_VARIABLES

FILE: Final = "rackstream.env"

_NEEDED: Final = re.compile(r"(?i)PATH|RACKSTREAM_\w+|\w+_proxy|SSL_CERT_\w+|AWS_\w+|\w+_CA_BUNDLE")


def describe_environment() -> str:
    """Return the content for `rackstream.env`: the current variables that the services need."""
    names = sorted(filter(_NEEDED.fullmatch, os.environ))
    return "".join(f"{name}={json.dumps(os.environ[name], ensure_ascii=False)}\n" for name in names)


def adopt_environment(ctx: click.Context, folder: Path) -> None:
    """Load `rackstream.env` into the environment. Variables set by the user's shell win."""
    try:
        if not exists(folder / FILE):
            return
        words = shlex.split(read_text(folder / FILE), comments=True)
    except (OSError, InvalidInput, ValueError) as error:
        click.echo(f"warning: {folder / FILE} is not read: {error}", err=True)
        return
    set_by_shell = ctx.meta.get(SHELL_VARIABLES, set(os.environ))
    for word in words:
        name, equals, value = word.partition("=")
        if name and equals and name not in set_by_shell:
            os.environ[name] = value
