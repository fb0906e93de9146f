"""The requests to a store. tests/integration/test_archive.py uses a real one."""

from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from rackstream.domain.errors import ArchiveUnavailable
from rackstream.oracle.archive.files import open_archive


class Store(BaseHTTPRequestHandler):
    """Rejects Amazon's newer checksums, and answers with `error` for an unknown file."""

    def answer(self, status, content=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def do_PUT(self):
        content = self.rfile.read(int(self.headers["Content-Length"]))
        if any(word in str(self.headers).lower() for word in ("checksum", "trailer", "chunked")):
            return self.answer(400)
        self.server.files[self.path] = content
        return self.answer(200)

    def do_GET(self):
        content = self.server.files.get(self.path)
        return self.answer(200, content) if content else self.refuse()

    def do_DELETE(self):
        return self.answer(204) if self.server.files.pop(self.path, None) else self.refuse()

    def refuse(self):
        status, code = self.server.error
        self.answer(status, f"<Error><Code>{code}</Code></Error>".encode())

    def log_message(self, *_):
        """Quiet."""


@pytest.fixture
def store():
    with HTTPServer(("127.0.0.1", 0), Store) as server:
        server.files = {}
        server.error = 404, "NoSuchKey"
        url = f"s3://bucket/prefix?endpoint=http://127.0.0.1:{server.server_port}"
        server.archive = open_archive(url, ("id", "secret"))
        Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


def test_bucket__store_without_new_checksums__writes_reads_and_leaves_nothing(store):
    store.archive.write("samples/7.parquet", b"rows")

    assert store.files == {"/bucket/prefix/samples/7.parquet": b"rows"}
    assert store.archive.read("samples/7.parquet") == b"rows"
    for _ in range(2):  # deleting a missing file is no error
        store.archive.delete("samples/7.parquet")
    assert store.files == {}
    assert store.archive.read("samples/7.parquet") is None


@pytest.mark.parametrize(
    ("status", "code", "remedy"),
    [(403, "AccessDenied", "s3:ListBucket"), (403, "InvalidObjectState", "cold storage")],
)
def test_read__refused__names_the_remedy(store, status, code, remedy):
    store.error = status, code
    with pytest.raises(ArchiveUnavailable, match=remedy):
        store.archive.read("samples/7.parquet")


@pytest.mark.parametrize("action", ["read", "delete"])
def test_bucket__missing__is_an_error_and_no_missing_file(store, action):
    store.error = 404, "NoSuchBucket"
    with pytest.raises(ArchiveUnavailable, match="create the bucket"):
        getattr(store.archive, action)("samples/7.parquet")


def test_read__endpoint_that_botocore_rejects__is_a_typed_error():
    archive = open_archive("s3://bucket?endpoint=http://")
    with pytest.raises(ArchiveUnavailable, match="Invalid endpoint"):
        archive.read("samples/7.parquet")
