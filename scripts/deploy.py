"""Deploy Rackstream's contracts with ape.

    ape run deploy                                                  # a rehearsal
    ape run deploy --network ethereum:local:http://127.0.0.1:8545   # a running Anvil
    ape run deploy --network https://rpc.example --account deployer --stablecoin 0x… --admin 0x… …

Run it again after an interruption: it continues from the record in `deployments/`.
"""

from tempfile import TemporaryDirectory
from typing import Any

import click
from ape.api import ProviderAPI

import rackstream
from rackstream.cli.scripting import AFTER_REHEARSAL, REHEARSAL, deploy_script, next_step, rehearsed


@deploy_script  # --network, --account, --deployments, the stablecoin, and one flag for each role
def cli(
    provider: ProviderAPI, account: str | None, deployments: str | None, **options: Any
) -> None:
    """Deploy the contracts, or continue and verify a recorded deployment. Without --network, it is
    a rehearsal."""
    with TemporaryDirectory() as scratch:
        # A node that ape started ends with this script, so its record is not worth keeping.
        is_rehearsal = getattr(provider, "process", None) is not None
        if is_rehearsal:
            click.echo(REHEARSAL)
            deployments = scratch

        with rackstream.deploy(
            provider, account=account, deployments=deployments, verbose=not is_rehearsal, **options
        ) as platform:
            if is_rehearsal:
                click.echo(rehearsed(platform, scratch))
            # From here on, each contract is an ordinary web3 contract.
            registry = platform.contract("ClusterRegistry")
            click.echo(f"clusters: {registry.functions.clusterCount().call()}")
            click.echo(AFTER_REHEARSAL if is_rehearsal else next_step(platform, deployments))
