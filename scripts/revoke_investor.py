"""`ape run revoke_investor`, the old spelling of `rackstream investor revoke`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("revoke_investor")
