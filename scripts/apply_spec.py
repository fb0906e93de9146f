"""`ape run apply_spec`, the old spelling of `rackstream cluster spec apply`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("apply_spec")
