"""`ape run repay`, the old spelling of `rackstream loan repay`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("repay")
