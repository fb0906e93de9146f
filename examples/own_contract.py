"""Compile your own contract with py-solc-x. It reads the oracle, holds shares and claims.

It needs py-solc-x with a compiler, as in a clone. For ape, see `rackstream new`.
"""

from pathlib import Path

import solcx

import rackstream

compiled = solcx.compile_source(
    Path(__file__).with_name("UptimeVault.sol").read_text(),
    output_values=["abi", "bin"],
    import_remappings=rackstream.solidity_remappings(),
    evm_version="cancun",
)["<stdin>:UptimeVault"]

with rackstream.local() as platform:
    web3 = platform.web3
    alice = platform.accounts[1]
    holders = {platform.address: 1000}
    platform.create_cluster("My rack", "MINE", gpus=8, model="H100", holders=holders).send()

    def send(call):
        return web3.eth.wait_for_transaction_receipt(call.transact({"from": alice}))

    oracle = platform.contract("MetricsOracle")
    share = platform.contract("ClusterShare", "MINE")
    factory = web3.eth.contract(abi=compiled["abi"], bytecode=compiled["bin"])
    vault = factory(send(factory.constructor(oracle.address, share.address)).contractAddress)

    platform.fund(vault, dollars=0)  # A contract must be admitted, like any holder.
    platform.transfer("MINE", vault, 400).send()

    platform.report_hour("MINE", uptime=0.95, utilisation=0.75)
    print(f"The vault reads an uptime of {vault.functions.uptimeBps().call() / 100} %")

    platform.pay("MINE", 1000).send()
    platform.distribute("MINE").send()
    platform.advance(days=2)
    send(vault.functions.claim())
    usd6 = platform.contract("Stablecoin").functions.balanceOf(alice).call()
    print(f"It paid Alice ${usd6 / 10**6}")
