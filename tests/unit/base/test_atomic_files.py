import errno
import os

import pytest

from rackstream.base.files.atomic import write_export


def test_write_export__full_disk__keeps_the_old_file_and_names_it(tmp_path, monkeypatch):
    def fail(_):
        raise OSError(errno.ENOSPC, "No space left on device")

    path = tmp_path / "statement.csv"
    path.write_bytes(b"old")
    monkeypatch.setattr(os, "fsync", fail)

    with pytest.raises(OSError, match=r"statement\.csv'"):
        write_export(path, b"new")
    assert [file.read_bytes() for file in tmp_path.iterdir()] == [b"old"]


@pytest.mark.parametrize("name", ["file", "link"])
def test_write_export__private_file_or_its_link__stays_private(tmp_path, name):
    file = tmp_path / "file"
    file.touch(0o600)
    (tmp_path / "link").symlink_to(file)

    write_export(tmp_path / name, b"new")

    assert file.read_bytes() == b"new"
    assert file.stat().st_mode & 0o777 == 0o600
