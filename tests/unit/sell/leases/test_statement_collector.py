"""A quorum's statement from reporters that lag, lie or hang."""

import asyncio

import httpx
import pytest

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.domain.errors import NoStatement
from rackstream.domain.leases.lease_statement import LeaseStatement, leases_domain
from rackstream.domain.signing.signatures import Signer, recover
from rackstream.sell.leases.reader.statements import StatementCollector
from tests.support.features.gpu_leases import NOAH, START, answer_of, lease_of

DOMAIN = leases_domain(31337, NOAH)
*REPORTERS, STRANGER = (Signer(bytes([number]) * 32) for number in range(1, 6))
ALICE, BOB, CAROL, DAVE = REPORTERS


def signed_by(signer, *, hours=10, missing_per_hour=60, lease_id=1):
    async def answer(until):
        until = min(until, START + hours)
        statement = LeaseStatement(lease_id, START, until, missing_per_hour * (until - START))
        return httpx.Response(200, json=answer_of(signer, statement, DOMAIN))

    return answer


def responds(status, content):
    async def answer(_until):
        return httpx.Response(status, content=content)

    return answer


async def hangs(_until):
    await asyncio.Event().wait()


async def is_down(_until):
    raise httpx.ConnectError("refused")


async def collect(*answers):
    async def route(request):
        return await answers[request.url.port - 1](int(request.url.params["until"]))

    urls = [f"http://reporter:{number + 1}/" for number in range(len(answers))]
    async with AsyncLimitedClient(transport=httpx.MockTransport(route)) as http:
        collector = StatementCollector(http, urls, DOMAIN)
        return await collector.collect(
            lease_of(1), START + 10, [reporter.address for reporter in REPORTERS]
        )


FAULTS = {
    "10 GPU-seconds missing in 10 h": signed_by(DAVE, missing_per_hour=1),
    "600 GPU-seconds": signed_by(ALICE),
    "which is not a reporter": signed_by(STRANGER),
    r"wrong lease or period \(lease 2": signed_by(DAVE, lease_id=2),
    "HTTP 404 'Not Found'": responds(404, b'{"detail": "Not Found"}'),
    "HTTP 502": responds(502, b"<html>"),
    "expected an object": responds(200, b"[]"),
    "larger than 8192 bytes": responds(200, b" " * 10_000),
    "ConnectError": is_down,
}


@pytest.mark.parametrize("fault", [*FAULTS.values(), hangs, signed_by(DAVE, hours=1)])
async def test_collect__one_of_four_faulty__has_the_signatures_of_the_others(fault):
    """Honest reporters state that lease 1 lacked 60 GPU-seconds in each of ten hours."""
    agreed = await collect(fault, signed_by(ALICE), signed_by(BOB), signed_by(CAROL))
    assert agreed.statement == LeaseStatement(
        lease_id=1, from_epoch=START, until_epoch=START + 10, missing_gpu_seconds=10 * 60
    )
    digest = agreed.statement.message(DOMAIN).digest
    signatures = agreed.signatures
    signers = [recover(digest, signatures[at : at + 65]) for at in range(0, len(signatures), 65)]
    assert sorted(signers) == sorted(reporter.address for reporter in (ALICE, BOB, CAROL))


@pytest.mark.parametrize("reason", FAULTS)
async def test_collect__only_two_agree__says_what_the_third_answered(reason):
    with pytest.raises(NoStatement, match=rf"\(3 needed\).*reporter:3: .*{reason}"):
        await collect(signed_by(ALICE), signed_by(BOB), FAULTS[reason])


@pytest.mark.parametrize(
    ("fourth", "hours"),
    [
        pytest.param(signed_by(DAVE), 8, id="Alice, Bob and Dave agree"),
        pytest.param(signed_by(DAVE, missing_per_hour=0), 6, id="Alice, Bob and Carol agree"),
    ],
)
async def test_collect__reporters_have_different_hours__takes_those_of_a_quorum(fourth, hours):
    """Three of four must agree. A reporter has ten hours with 60 missing GPU-seconds each, unless
    its arguments say otherwise."""
    agreed = await collect(
        signed_by(ALICE), signed_by(BOB, hours=8), signed_by(CAROL, hours=6), fourth
    )
    assert agreed.statement == LeaseStatement(
        lease_id=1, from_epoch=START, until_epoch=START + hours, missing_gpu_seconds=60 * hours
    )
