"""`ape run pause`, the old spelling of `rackstream platform pause`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("pause")
