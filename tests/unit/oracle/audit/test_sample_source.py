"""SampleSource: downloads from reporters."""

import httpx
import pytest

from rackstream.domain.errors import NotFound
from rackstream.domain.types import Digest
from rackstream.oracle.archive.files import open_archive
from rackstream.oracle.audit.checks.sample_source import SampleSource

DAMAGED = "the archive's file a.parquet is damaged: it is missing"


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        ({"json": {"detail": DAMAGED}}, f": {DAMAGED}"),
        ({"json": {"detail": "see https://s3.invalid/secret"}}, ": see https://s3.invalid"),
        ({"json": {"detail": "a\x1b[2J"}}, ": a\N{REPLACEMENT CHARACTER}[2J"),
        ({"json": ["detail"]}, ""),
        ({"text": "<html>Service unavailable</html>"}, ""),
    ],
)
async def test_hours__reporter_fails__shows_its_cause_safely(body, cause):
    transport = httpx.MockTransport(lambda _: httpx.Response(503, **body))
    source = SampleSource(None, ["http://reporter.invalid"], httpx.AsyncClient(transport=transport))
    root = Digest(bytes(32))

    with pytest.raises(NotFound) as raised:
        await source.hours(root, lambda _: root)

    assert raised.value.message.endswith(f"HTTP 503{cause}")


async def test_hours__archive_lacks_several_reports__gives_one_reason_for_all(tmp_path):
    """The audit's output groups skipped checks by their reason."""
    archive = open_archive(str(tmp_path), None)
    source = SampleSource(None, [], httpx.AsyncClient(), archive=archive)
    reasons = set()

    for root in (Digest(bytes(32)), Digest(b"\x01" * 32)):
        with pytest.raises(NotFound) as raised:
            await source.hours(root, lambda _: Digest(bytes(32)))
        reasons.add(raised.value.message)

    assert len(reasons) == 1
