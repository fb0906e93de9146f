"""`ape run bond`, the old spelling of `rackstream reporter bond`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("bond")
