"""A file that cannot be seen is not a missing file."""

import errno

import pytest

from rackstream.base.files.presence import exists, is_dir, is_file


def test_presence__file_folder_and_missing_names__are_told_apart(tmp_path):
    file = tmp_path / "key"
    file.touch()
    answers = {
        path: (exists(path), is_file(path), is_dir(path))
        for path in (file, tmp_path, tmp_path / "other", file / "below")
    }

    assert answers.pop(file) == (True, True, False)
    assert answers.pop(tmp_path) == (True, False, True)
    assert set(answers.values()) == {(False, False, False)}


@pytest.mark.parametrize("ask", [exists, is_file, is_dir])
def test_presence__system_cannot_tell__raises(tmp_path, ask):
    """A loop of links stands for a closed folder, which would not stop root."""
    (tmp_path / "keys").symlink_to("keys")

    with pytest.raises(OSError) as failure:
        ask(tmp_path / "keys" / "agent.json")

    assert failure.value.errno == errno.ELOOP
