"""docs/inference.md: its example for x402 is answered, and paid."""

import asyncio

from tests.support.gateway.examples import BY_X402, run_example
from tests.support.gateway.x402_chain import CHAIN_ID, PAYER, USDC
from tests.support.gateway.x402_gateway import income


async def test_example__as_printed__is_answered_and_paid(gateway, market, client, tmp_path):
    before = await income(client, market)
    changes = {
        "http://127.0.0.1:8201": gateway.url,
        "eip155:31337": f"eip155:{CHAIN_ID}",
        "0xe7f1725E7734CE288F8367e1Bb143E90bb3F0512": USDC,
    }
    assert run_example(BY_X402, tmp_path, changes, {"PAYER_KEY": PAYER.key.hex()})

    # This times out unless the payment arrives.
    async with asyncio.timeout(60):
        while await income(client, market) == before:  # noqa: ASYNC110 - a chain has no event
            await asyncio.sleep(0.05)
