"""Pay, distribute and claim with plain web3 calls on Rackstream's ABIs."""

import rackstream

DOLLAR = 10**6
CLUSTER = 1
OTHER_INCOME = 3  # IncomeKind.Other

with rackstream.local() as platform:
    customer, alice = platform.accounts[:2]
    platform.create_cluster("My rack", "MINE", gpus=8, model="H100", holders={alice: 100}).send()

    # Ordinary web3 contracts. Each has `.address` and `.abi`, for tools in other languages.
    web3 = platform.web3
    usdc = platform.contract("Stablecoin")
    waterfall = platform.contract("Waterfall")
    share = platform.contract("ClusterShare", CLUSTER)

    def send(call, sender):
        return web3.eth.wait_for_transaction_receipt(call.transact({"from": sender}))

    send(usdc.functions.approve(waterfall.address, 100 * DOLLAR), customer)
    send(
        waterfall.functions.receiveIncome(CLUSTER, 100 * DOLLAR, OTHER_INCOME, bytes(32)), customer
    )
    send(waterfall.functions.distribute(CLUSTER), customer)

    web3.provider.make_request("evm_increaseTime", [2 * 86_400])
    web3.provider.make_request("evm_mine", [])

    send(share.functions.claim(), alice)
    print(f"Alice's wallet has ${usdc.functions.balanceOf(alice).call() / DOLLAR}")
