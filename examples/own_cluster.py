import rackstream

with rackstream.local() as platform:  # Anvil, the contracts and one FastAPI reporter
    alice, bob, carol = platform.accounts[1:4]
    holders = {alice: 500, bob: 300, carol: 200}  # shares
    platform.create_cluster("My rack", "MINE", gpus=8, model="H100", holders=holders).send()

    platform.report_hour("MINE", uptime=0.9375, utilisation=0.75, watts=500)
    print(platform.uptime("MINE"))

    platform.pay("MINE", dollars=1000).send()
    platform.distribute("MINE").send()
    platform.advance(days=2)
    for holder in holders:
        print(platform.claim(holder).send())
