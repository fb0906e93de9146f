"""A search of `make test` does not depend on what the process imported before."""

import sys
from importlib import import_module

from hypothesis import given
from hypothesis import strategies as st

from tests.support.search import searched


def integers_tried_by_hypothesis():
    found = []

    @searched(300)
    @given(st.integers())
    def search(number):
        found.append(number)

    search()
    return found


def test_search__after_another_module_was_imported__tries_the_same(tmp_path, monkeypatch):
    before = integers_tried_by_hypothesis()
    # Hypothesis ignores a module with more than 1,024 literals.
    (tmp_path / "late_import.py").write_text(f"LIMITS = {list(range(777_000, 777_500))}\n")
    monkeypatch.syspath_prepend(tmp_path)
    import_module("late_import")
    try:
        assert integers_tried_by_hypothesis() == before
    finally:
        del sys.modules["late_import"]
