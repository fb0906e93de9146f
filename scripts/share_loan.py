"""`ape run share_loan`, the old spelling of `rackstream share-loan`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("share_loan")
