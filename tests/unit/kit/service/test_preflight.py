"""What `check` finds about events, at providers with limits."""

from urllib.parse import urlsplit

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.kit.service.preflight.chain import events
from rackstream.kit.service.preflight.findings import Finding, Verdict
from tests.support.chain.provider import CONTRACT, Provider, serving

DEPLOYED = Deployment(
    LOCAL_CHAIN_ID,
    contracts={"MetricsOracle": ContractRecord(Address(CONTRACT), 1, "0x", {}, "0x", "0x")},
)


async def event_findings(*providers: Provider) -> list[Finding]:
    async with serving(*providers) as urls:
        client = ChainClient(*urls, chain_id=LOCAL_CHAIN_ID, origin=DEPLOYED.origin)
        await client.connect()
        found = [finding async for finding in events(client, DEPLOYED)]
        await client.close()
    return found


async def test_events__small_ranges__shows_size_and_requests():
    (finding,) = await event_findings(Provider(newest=90_000, event_blocks=[1], max_blocks=10))
    assert finding.verdict is Verdict.NOTED
    assert "up to 10 blocks per request; reading them all takes 9,000 requests" in finding.text


async def test_events__only_one_node_has_old_ones__names_the_other():
    pruned = Provider(event_blocks=[1], first_kept=50_000)
    first, second = await event_findings(pruned, Provider(event_blocks=[1]))
    assert first.verdict is Verdict.GOOD
    assert second.verdict is Verdict.NOTED
    assert urlsplit(pruned.url).netloc in second.text


async def test_events__no_node_has_old_ones__prevents_the_start():
    (finding,) = await event_findings(Provider(event_blocks=[1], first_kept=50_000))
    assert finding.verdict is Verdict.BAD
    assert "add a node with the full history" in finding.text


async def test_events__rate_limit_after_the_head__waits_and_succeeds(monkeypatch):
    provider = Provider(event_blocks=[1])
    block = ChainClient.block

    async def then_limited(client):
        head = await block(client)
        provider.busy_requests = 1
        return head

    monkeypatch.setattr(ChainClient, "block", then_limited)
    (finding,) = await event_findings(provider)
    assert finding.verdict is Verdict.GOOD
