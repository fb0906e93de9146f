"""`ape run appoint`, the old spelling of `rackstream cluster appoint`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("appoint")
