"""`ape run recover`, the old spelling of `rackstream legal-order recover`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("recover")
