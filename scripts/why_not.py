"""`ape run why_not`, the old spelling of `rackstream share check-transfer`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("why_not")
