"""`ape run issue_shares`, the old spelling of `rackstream share issue`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("issue_shares")
