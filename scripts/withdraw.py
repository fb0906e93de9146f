"""`ape run withdraw`, the old spelling of `rackstream offering unsubscribe`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("withdraw")
