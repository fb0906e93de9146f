"""`ape run borrow`, the old spelling of `rackstream loan propose`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("borrow")
