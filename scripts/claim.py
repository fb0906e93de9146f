"""`ape run claim`, the old spelling of `rackstream income claim`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("claim")
