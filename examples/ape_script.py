"""Deploy on ape's chain, with ape's accounts. Copy this file to your project's `scripts/`, and run
`ape run ape_script --network ethereum:local:foundry`."""

from tempfile import TemporaryDirectory

from ape import Contract, accounts, chain

import rackstream


def main():
    founder, alice, bob = accounts.test_accounts[:3]
    with (
        TemporaryDirectory() as records,
        rackstream.deploy(chain.provider, account=founder, deployments=records) as platform,
    ):
        holders = {alice.address: 60, bob.address: 40}
        platform.create_cluster("My rack", "MINE", gpus=8, model="H100", holders=holders).send()
        platform.pay("MINE", dollars=1000, ref="invoice-1").send()
        platform.distribute("MINE").send()
        token = platform.contract("ClusterShare", "MINE")
        coin = platform.contract("Stablecoin")

    share = Contract(token.address, abi=list(token.abi))
    usdc = Contract(coin.address, abi=list(coin.abi))
    chain.mine(deltatime=2 * 86_400)
    share.claim(sender=alice)
    print(f"Alice's wallet has ${usdc.balanceOf(alice) / 1e6}")
