"""`ape run deploy`, the old spelling of `rackstream platform deploy`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("deploy")
