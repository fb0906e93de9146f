"""`rackstream platform`, with the verbs that need ape or several features."""

from rackstream.cli.deploy import deploy
from rackstream.cli.status import status
from rackstream.features.platform.commands import platform

platform.commands = {"deploy": deploy, "status": status, **platform.commands}

__all__ = ["platform"]
