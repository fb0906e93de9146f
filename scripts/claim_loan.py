"""`ape run claim_loan`, the old spelling of `rackstream loan claim`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("claim_loan")
