"""Tells whether a platform's contracts have the bugs that contract release 0.7.0 fixed."""

from typing import Final

from rackstream.chain.platform import Platform

BEFORE_0_7: Final = ("0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0")


def blocks_everywhere(platform: Platform) -> bool:
    """Whether a recovery blocks the lost wallet in every cluster, and not only in its own."""
    record = platform.deployment.find("Enforcement")
    return record is not None and record.release in (None, *BEFORE_0_7)


def recovers_leases(platform: Platform) -> bool:
    """Whether a recovery also takes the lost wallet's leases."""
    record = platform.deployment.find("Leases")
    return record is not None and record.release == "0.6.0"


def single_admin_risk(platform: Platform) -> str:
    if blocks_everywhere(platform):
        worst = "block any wallet’s money permanently, after 14 days’ notice"
    else:
        worst = (
            "replace trustees and reporters, take over a cluster that has no offering, and with a"
            " cluster’s transfer agent take any holding there"
        )
    return f"The platform’s admin is a single key. Whoever has it can {worst}."
