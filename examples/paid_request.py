"""Pay for one request with OpenAI's client, and follow the money into a holder's wallet."""

import time

from openai import OpenAI

import rackstream

with rackstream.local() as platform:
    alice = platform.accounts[1]
    platform.create_cluster("My rack", "MINE", gpus=1, model="L4", holders={alice: 100}).send()
    # A toy model answers. To sell your own, add model_server="http://127.0.0.1:11434".
    gateway = platform.start_gateway("MINE", input_price=5000, output_price=5000)

    with OpenAI(base_url=gateway.base_url, api_key=gateway.api_key) as client:
        answer = client.chat.completions.create(
            model=gateway.models[0], messages=[{"role": "user", "content": "Hello"}], max_tokens=20
        )
    print("Tokens:", answer.usage.total_tokens)

    # The gateway collects its customers' payments every second.
    while not (received := platform.cluster("MINE").received_usd6):
        time.sleep(0.5)
    print(f"The cluster received ${received / 1e6}")

    print(platform.distribute("MINE").send())
    platform.advance(days=2)
    platform.claim(alice).send()
    balance = platform.contract("Stablecoin").functions.balanceOf(alice).call()
    print(f"Alice's wallet has ${balance / 1e6}")
