"""`ape run claim_capital`, the old spelling of `rackstream income claim-proceeds`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("claim_capital")
