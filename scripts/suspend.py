"""`ape run suspend`, the old spelling of `rackstream cluster suspend`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("suspend")
