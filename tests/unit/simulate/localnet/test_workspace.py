"""The output folder of `demo` and `up`."""

import pytest

from rackstream.simulate.localnet.workspace import clearing


@pytest.mark.parametrize("files", [[], ["state/postgres/a", ".state.old/of-a-killed-run/b"]])
def test_clearing__with_or_without_old_files__leaves_only_the_new_ones(tmp_path, files):
    for name in files:
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()
    state = tmp_path / "state"

    with clearing(state):
        assert not list(state.iterdir())
        (state / "new").touch()

    assert sorted(tmp_path.rglob("*")) == [state, state / "new"]
