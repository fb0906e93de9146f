"""`ape run encumber`, the old spelling of `rackstream pledge create`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("encumber")
