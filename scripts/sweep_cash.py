"""`ape run sweep_cash`, the old spelling of `rackstream loan cash-sweep`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("sweep_cash")
