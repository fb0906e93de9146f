"""A term's kind is a field. No code writes or reads the label that stands for it."""

import ast
import re

from tests.architecture.tree import ROOT, files, python_tree, short

PACKAGE = ROOT / "api" / "rackstream"
LABEL = re.compile(r"\s*(Warning|Caution|Protected):")
PRINTS_LABELS = {PACKAGE / "kit" / "review.py"}


def test_labels__of_risks_and_protections__come_only_from_the_terms_module():
    """A plain string with such a label would look like a risk, but be shown as a detail."""
    written = [
        f"{short(path)}:{node.lineno}"
        for path in set(files("api", ".py")) - PRINTS_LABELS
        for node in ast.walk(python_tree(path))
        if isinstance(node, ast.Constant) and LABEL.match(str(node.value))
    ]
    assert written == []
