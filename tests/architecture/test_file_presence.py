"""The package asks `rackstream.base.files.presence` whether a file is there, and never pathlib."""

import ast

from tests.architecture.tree import files, python_tree, short

QUERIES = "api/rackstream/base/store/x402_"
"""These files call SQLAlchemy's `exists`."""


def test_package__asking_for_a_file__does_not_hide_errors():
    found = [
        f"{short(path)}:{node.lineno}"
        for path in files("api", ".py")
        if not short(path).startswith(QUERIES)
        for node in ast.walk(python_tree(path))
        if isinstance(node, ast.Call)
        and isinstance(node.func, ast.Attribute)
        and node.func.attr in ("exists", "is_file", "is_dir")
        and not node.args
    ]
    assert not found
