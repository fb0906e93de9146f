"""A fleet serves as well as its best server: fleets and requests are drawn from a seed."""

import asyncio
import re
from dataclasses import dataclass
from itertools import pairwise
from random import Random

import httpx
import pytest

from rackstream.domain.payments.prices import Price
from tests.support.gateway.simulated_fleet import ENDINGS, Server, SimulatedGateway, now, simulated
from tests.support.gateway.simulated_payer import USD, SimulatedPayer

TOOLS = [{"type": "function", "function": {"name": "weather", "parameters": {}}}]
CONTEXT_TOKENS = 8_192

PAUSES = (2, 4, 8, 16, 32)
LONGEST_PAUSE = 60


def draw_fleet(dice):
    """Cluster 1 has the sound server. Most others are cheaper, and have any mix of faults."""
    quote = {"floor": Price(3 * USD, 15 * USD)}
    sound = Server(cluster_id=1, quote=quote, slots=dice.choice((2, 64)))
    sound.context_tokens = CONTEXT_TOKENS
    servers = [sound]
    for cluster_id in range(2, dice.randint(3, 6)):
        dollars = dice.choice((1, 2, 3, 4))
        price = Price(dollars * USD, 5 * dollars * USD)
        other = Server(
            cluster_id=cluster_id,
            quote={"floor": price, "cached_input": dice.choice((None, USD // 10))},
            slots=dice.choice((1, 64)),
            breaks=dice.choice((None, dice.choice(list(ENDINGS)))),
            has_tools=dice.random() < 0.5,
            has_tokenizer=dice.random() < 0.5,
            context_tokens=dice.choice((512, 2_048, CONTEXT_TOKENS)),
        )
        servers.append(other)
    dice.shuffle(servers)
    return servers


def draw_chat(dice):
    """Draw a chat that the sound server can answer."""
    prompt = "abc " * dice.choice((1, 1_000, 6_000))
    answer_tokens = dice.choice(("1", "4", "4"))
    return {
        "model": "m",
        "messages": [{"role": "user", "content": text} for text in (prompt, answer_tokens)],
        "max_tokens": dice.choice((None, 10, 8_000)),
        "stream": dice.random() < 0.6,
        "tools": dice.choice((None, TOOLS)),
    }


@dataclass
class Purchase:
    is_stream: bool
    ended_at: float
    answer: httpx.Response

    @property
    def cluster_id(self):
        """The cluster that the answer itself names."""
        return int(re.search(r"cluster (\d+)", self.answer.text)[1])

    @property
    def is_broken(self):
        return '"error"' in self.answer.text


async def buy(payer, chat, *, by_voucher, after_seconds):
    await asyncio.sleep(after_seconds)
    answer = await payer.ask(chat, by_voucher=by_voucher)
    return Purchase(chat["stream"], now(), answer)


def require_growing_pauses(broken_at):
    """Check that a server's streams break in ever rarer bursts. Streams that were running when one
    broke belong to its burst."""
    stream_seconds = 4
    bursts = [broken_at[0]]
    for at in broken_at:
        if at > bursts[-1] + stream_seconds:
            bursts.append(at)
    for number, (earlier, later) in enumerate(pairwise(bursts)):
        pause = PAUSES[number] if number < len(PAUSES) else LONGEST_PAUSE
        assert later - earlier >= pause, bursts


@pytest.mark.parametrize("seed", range(12))
@simulated
async def test_serve__one_sound_server__answers_every_request_and_each_is_paid_once(seed):
    dice = Random(seed)
    servers = draw_fleet(dice)
    payer = SimulatedPayer(await SimulatedGateway.start(*servers), dice)
    # A burst, and then five minutes of steady traffic.
    times = [0.0] * 30 + [dice.uniform(0, 300) for _ in range(120)]

    purchases = await asyncio.gather(
        *(
            buy(payer, draw_chat(dice), by_voucher=dice.random() < 0.5, after_seconds=seconds)
            for seconds in times
        )
    )

    assert {purchase.answer.status_code for purchase in purchases} == {200}
    broken = [purchase for purchase in purchases if purchase.is_broken]
    assert all(purchase.is_stream for purchase in broken)
    blamed = {purchase.cluster_id for purchase in broken}
    assert blamed <= {server.cluster_id for server in servers if server.breaks}
    for cluster_id in blamed:
        own = [purchase for purchase in broken if purchase.cluster_id == cluster_id]
        require_growing_pauses(sorted(purchase.ended_at for purchase in own))

    served = [(each.answer.headers["receipt-id"], each.cluster_id) for each in purchases]
    paid = [(receipt.id.hex(), receipt.work.cluster_id) for receipt in payer.receipts]
    assert sorted(paid) == sorted(served)
    assert all(receipt.charge_usd6 > 0 for receipt in payer.receipts)
    for channel in payer.account.channels:
        charges = [receipt.charge_usd6 for receipt in payer.receipts if receipt.key == channel.key]
        assert channel.spent_usd6 == sum(charges) <= channel.promised_usd6
        assert channel.held_usd6 == 0


@pytest.mark.parametrize("by_voucher", [False, True], ids=["key", "voucher"])
@pytest.mark.parametrize("seed", range(3))
@simulated
async def test_serve__64_requests_at_once_without_max_tokens__all_are_answered(seed, by_voucher):
    server = Server(slots=64, context_tokens=131_072, quote={"floor": Price(3 * USD, 15 * USD)})
    payer = SimulatedPayer(await SimulatedGateway.start(server), Random(seed))
    chat = {"model": "m", "messages": [{"role": "user", "content": "5"}]}

    answers = await asyncio.gather(*(payer.ask(chat, by_voucher=by_voucher) for _ in range(64)))

    assert [answer.status_code for answer in answers].count(200) == 64
