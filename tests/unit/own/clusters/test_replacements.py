"""replacements.py: the operator's log of replaced GPUs."""

import pytest

from rackstream.domain.errors import Malformed
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.own.clusters import replacements


@pytest.mark.parametrize(
    "content",
    [
        b"# rack 7\na  b\n\nc\td\n",
        b'\xef\xbb\xbfOld,New\r\n"a","b"\r\nc, d\r\n,\r\n',
        "a;b\nc;d".encode("utf-16"),
    ],
)
def test_read__text_or_spreadsheet__the_pairs(tmp_path, content):
    (tmp_path / "log").write_bytes(content)
    assert replacements.read(tmp_path / "log") == [("a", "b"), ("c", "d")]


def test_read__one_uuid__names_the_line(tmp_path):
    (tmp_path / "log").write_text("a b\nc\n")
    with pytest.raises(Malformed, match="line 2"):
        replacements.read(tmp_path / "log")


@pytest.mark.parametrize(
    ("log", "listed", "due"),
    [
        pytest.param("ab cd", "ac", "ab cd", id="neither made"),
        pytest.param("ab cd", "bc", "cd", id="first made"),
        pytest.param("ab cd", "ad", "ab", id="second made"),
        pytest.param("ab bc", "a", "ab bc", id="chain not begun"),
        pytest.param("ab bc de", "cd", "de", id="chain made"),
        pytest.param("ab ca", "bc", "ca", id="removed GPU is yet to return"),
        pytest.param("ab ca", "ba", "", id="removed GPU has returned"),
        pytest.param("ab ca", "ac", "ab ca", id="returning GPU is yet to leave"),
        pytest.param("xy", "a", "xy", id="unknown GPUs"),
    ],
)
def test_outstanding__log_and_manifest__returns_the_replacements_not_made_yet(log, listed, due):
    """Each letter is a GPU, and "ab" means that b replaces a. `listed` is the manifest."""
    gpus = GpuSet(1, [GpuRecord(uuid, "0x" + "11" * 20, 0, 1, 60_000) for uuid in listed])
    found = replacements.outstanding([tuple(pair) for pair in log.split()], gpus)
    assert found == [tuple(pair) for pair in due.split()]
