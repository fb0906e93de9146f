"""One endpoint, three clusters: each request pays the holders of the cluster that served it."""

import time
from collections import Counter, defaultdict

from openai import OpenAI

import rackstream

# Dollars per million tokens. They are high, so that a few requests earn visible amounts.
PRICES = {"EU": 4000, "US": 5000, "AP": 6000}

with rackstream.local() as platform:
    for (name, price), holder in zip(PRICES.items(), platform.accounts[1:4], strict=True):
        terms = {"holders": {holder: 100}, "spec": {"region": f"{name.lower()}-1"}}
        platform.create_cluster(f"{name} edge", name, gpus=1, model="L4", **terms).send()
        prices = {"input_price": price, "output_price": price}
        gateway = platform.start_gateway(name, **prices, royalty="5%", add=True)
    client = OpenAI(base_url=gateway.base_url, api_key=gateway.api_key)

    def ask(region: str = "") -> str:
        return client.chat.completions.with_raw_response.create(
            model=gateway.models[0],
            messages=[{"role": "user", "content": "Hello"}],
            max_tokens=20,
            extra_headers={"Rackstream-Region": region},
        ).headers["Receipt-Id"]

    receipts = [ask(), ask(), ask(), ask(region="ap")]  # EU is the cheapest.
    platform.stop_toy_server("EU")
    receipts += [ask(), ask()]  # US takes over.

    while platform.trace(receipts[-1], gateway.base_url).parts[0].place == "due":
        time.sleep(0.5)  # The gateway collects its payments every second.
    for name in PRICES:
        platform.distribute(name).send()
    platform.advance(days=2)

    sums = defaultdict(Counter)
    for receipt in receipts:
        trace = platform.trace(receipt, gateway.base_url)
        row = sums[trace.receipt["clusterId"]]
        row.update(requests=1, paid=trace.paid_usd6)
        for part in trace.parts:
            row[part.place] += part.amount_usd6
    print("cluster  requests       paid $    holders $  model owner $")
    for name, (_, row) in zip(PRICES, sorted(sums.items()), strict=True):
        paid, holders, owner = (row[place] / 1e6 for place in ("paid", "holder", "royalty"))
        print(f"{name:7} {row['requests']:9} {paid:12.4f} {holders:12.4f} {owner:14.4f}")
