"""`ape run freeze`, the old spelling of `rackstream share freeze`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("freeze")
