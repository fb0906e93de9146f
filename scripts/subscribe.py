"""`ape run subscribe`, the old spelling of `rackstream offering subscribe`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("subscribe")
