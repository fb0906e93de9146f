import pytest

from rackstream.base.files.config import check_keys, read_table
from rackstream.domain.errors import InvalidInput


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("text", ['\nname = "Luleå"\n', '\n{"name":\n"Luleå"}'])
def test_read_table__as_editors_save_it__is_the_same(tmp_path, text, newline, encoding):
    path = tmp_path / "cluster.txt"
    path.write_text(text, encoding, newline=newline)
    assert read_table(path) == {"name": "Luleå"}


def test_read_table__brackets_in_strings_and_comments__are_no_nesting(tmp_path):
    text = "[" * 40 + "." * 40
    (tmp_path / "file").write_text(f"# {text}\na = '''\n{text}'''\nb = \"\\\"{text}\"")
    assert read_table(tmp_path / "file") == {"a": text, "b": f'"{text}'}


REFUSED = [
    (b" \n", "it is empty"),
    (b"#" * 10_001, "at most 10,000 bytes"),
    (b'\nname = "Lule\xe5"', "line 2 is not: save it as UTF-8"),
    (b"PK\x03\x04\x14\x00", "binary data"),
    (b'{"a": 1,\n}', "valid JSON .* line [12].*; remove the comma before }$"),
    (b'{"url": "http://a" // b\n}', "; remove the comments"),
    (b"```toml\na = 1\n```", "; remove the lines with"),
    ("a =\u00a01".encode(), "; replace the no-break spaces"),
    ("a = \u201cb\u201d".encode(), "; replace the curly quotation marks"),
    (b"a = [{b = 1}, {\n  b = 2\n}]", "; write each { } on one line$"),
    (b"a = 1\na = 2", "valid TOML .* line 2"),
    (b'{"a": [{"b": 1, "b": 2}]}', "key 'b' occurs 2 times"),
    (b'{"a": "\\ud800"}', "half of a surrogate pair"),
    (b'{"a": ' + b"[" * 32 + b"]" * 32 + b"}", "at most 32 levels"),
    (b'{"a": ' + b"[" * 9_000, "at most 32 levels"),
    (b"a = " + b"[" * 9_000, "at most 32 levels"),
    (b"a." * 4_000 + b"a = 1", "at most 32 levels"),
]


@pytest.mark.parametrize(("content", "message"), REFUSED, ids=[one for _, one in REFUSED])
def test_read_table__invalid_file__names_the_cause(tmp_path, content, message):
    (tmp_path / "file").write_bytes(content)
    with pytest.raises(InvalidInput, match=message):
        read_table(tmp_path / "file", max_bytes=10_000)


def test_check_keys__unknown_keys__are_each_reported_with_advice():
    mistakes = []
    check_keys(
        ["url", "GPUs", "colour"],
        known=["url", "gpus"],
        where="the file",
        on_mistake=mistakes.append,
    )
    assert [mistake.message for mistake in mistakes] == [
        "unknown key 'GPUs' in the file: did you mean 'gpus'?",
        "unknown key 'colour' in the file: the keys are gpus, url",
    ]
