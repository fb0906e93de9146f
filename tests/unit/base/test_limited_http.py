"""The size limit of responses, for each HTTP client, against a real server."""

import asyncio
import gzip
import threading
import tracemalloc
import zlib
from compression import zstd
from contextlib import AsyncExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest

from rackstream.base.http.body_limit import BULK_MAX_BYTES, BodyDamaged, BodyDecoder, BodyTooLarge
from rackstream.base.http.limited import (
    AsyncLimitedClient,
    LimitedClient,
    ResponseTooLarge,
    at_most,
)
from rackstream.base.http.pool import ConnectionPool, Origin
from rackstream.domain.errors import reason_of
from rackstream.domain.telemetry.gpu_set import MAX_MANIFEST_BYTES

LIMIT = 200_000
LARGEST_BODY = b"0123456789" * (LIMIT // 10)
GZIP = {"Content-Encoding": "gzip"}
PAGES = {
    "/full": (200, {}, LARGEST_BODY),
    "/full.gz": (200, GZIP, gzip.compress(LARGEST_BODY)),
    "/over": (200, {}, LARGEST_BODY + b"!"),
    "/over.gz": (200, GZIP, gzip.compress(LARGEST_BODY + b"!")),
    "/padded.gz": (200, GZIP, gzip.compress(b"") + LARGEST_BODY),
    "/error": (500, {}, LARGEST_BODY + b"!"),
    "/redirect": (302, {"Location": "/full"}, LARGEST_BODY + b"!"),
    "/cut.gz": (200, GZIP, gzip.compress(LARGEST_BODY)[:-9]),
    "/plain.gz": (200, GZIP, b"plain text"),
    "/over.zst": (200, {"Content-Encoding": "zstd"}, zstd.compress(LARGEST_BODY * 2)),
}


class Pages(BaseHTTPRequestHandler):
    def do_GET(self):
        status, headers, body = PAGES[self.path]
        self.send_response_only(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        with suppress(ConnectionError):
            self.wfile.write(body)


@pytest.fixture(scope="module")
def url():
    with ThreadingHTTPServer(("127.0.0.1", 0), Pages) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


async def with_sync_client(url):
    with LimitedClient(max_bytes=LIMIT, follow_redirects=True) as http:
        return (await asyncio.to_thread(http.get, url)).content


async def with_async_client(url):
    async with AsyncLimitedClient(follow_redirects=True) as http:
        return (await http.get(url, extensions=at_most(LIMIT))).content


async def with_pool(url):
    pool = ConnectionPool(Origin(url, 60), 1)
    async with AsyncExitStack() as stack:
        stack.push_async_callback(pool.close)
        response = stack.enter_context(
            await pool.request("GET", "", pool.origin.headers.items(), b"")
        )
        return await response.read_all(LIMIT)


@pytest.fixture(params=[with_sync_client, with_async_client, with_pool])
def read(request, url):
    return lambda path: request.param(url + path)


@pytest.mark.parametrize("path", ["/full", "/full.gz"])
async def test_read__body_at_the_limit__is_whole(read, path):
    assert await read(path) == LARGEST_BODY


@pytest.mark.parametrize("path", ["/over", "/over.gz", "/padded.gz", "/error", "/redirect"])
async def test_read__body_over_the_limit__fails_and_names_the_limit(read, path):
    with pytest.raises((ResponseTooLarge, BodyTooLarge)) as failure:
        await read(path)
    assert f"larger than {LIMIT} bytes" in reason_of(failure.value)


@pytest.mark.parametrize("path", ["/cut.gz", "/plain.gz"])
async def test_read__damaged_compression__fails(read, path):
    with pytest.raises((httpx.DecodingError, BodyDamaged)):
        await read(path)


async def test_read__encoding_that_was_not_requested__is_refused(read):
    with pytest.raises((httpx.DecodingError, BodyDamaged), match="unsupported encoding 'zstd'"):
        await read("/over.zst")


@pytest.mark.parametrize("size", [1, 7, 1_000])
def test_decode__unusual_compression_in_any_parts__gives_the_whole_content(size):
    for encoding, body in [
        ("gzip", gzip.compress(b"one ") + gzip.compress(b"two") + bytes(3)),
        ("GZIP, identity", gzip.compress(b"one two")),
        ("deflate", zlib.compress(b"one two")),
        ("deflate", zlib.compress(b"one two", wbits=-15)),
    ]:
        decoder = BodyDecoder(LIMIT, encoding)
        parts = [decoder.decode(body[start : start + size]) for start in range(0, len(body), size)]
        decoder.finish()
        assert b"".join(parts) == b"one two"


def test_decode__highly_compressed_part__needs_little_memory():
    part = gzip.compress(bytes(50 * LIMIT))
    tracemalloc.start()
    try:
        with pytest.raises(BodyTooLarge):
            BodyDecoder(LIMIT, "gzip").decode(part)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 25 * LIMIT


def test_bulk_limit__largest_manifest__fits_twice():
    assert BULK_MAX_BYTES >= 2 * MAX_MANIFEST_BYTES
