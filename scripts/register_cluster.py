"""`ape run register_cluster`, the old spelling of `rackstream cluster register`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("register_cluster")
