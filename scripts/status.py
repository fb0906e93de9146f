"""`ape run status`, the old spelling of `rackstream platform status`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("status")
