import rackstream

falling_rents = [1.50 * 0.9 ** (day / 365) for day in range(1825)]  # per GPU-hour, −10 % a year

with rackstream.local(long_run=True) as platform:
    alice, bob, bank = platform.accounts[1:4]
    holders = {alice: 500, bob: 250}
    loan = {"lender": bank, "dollars": 125_000, "rate": "11%", "months": 60}
    order = platform.create_cluster(
        "SPV", "SPV", gpus=8, model="H100", holders=holders, share_price=100, loans=[loan]
    )
    print(order.send())

    life = platform.simulate("SPV", days=1825, utilisation=0.9, rent=falling_rents)
    print(life)
    life.plot("five_years.png")

    print(platform.sell_cluster("SPV", dollars=40_000))
    print(platform.returns("SPV"))
