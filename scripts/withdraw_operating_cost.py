"""`ape run withdraw_operating_cost`, the old spelling of `rackstream income withdraw-costs`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("withdraw_operating_cost")
