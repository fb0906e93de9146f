"""Finds the refusals and warnings in plans that no unit test reaches."""

import ast
from collections.abc import Container, Iterator

from tests.mutation.syntax import Source, one_line

_RISKS = ("grave_risk", "ordinary_risk")


def unreached_guards(source: Source, reached: Container[int]) -> Iterator[str]:
    text = source.content.decode()
    guards = filter(_is_guard, ast.walk(ast.parse(text)))
    for guard in sorted(guards, key=lambda node: node.lineno):
        if guard.lineno not in reached:
            code = one_line(ast.get_source_segment(text, guard) or "")
            yield f"{source.path}:{guard.lineno}: {code}"


def _is_guard(node: ast.AST) -> bool:
    is_risk = isinstance(node, ast.Call) and getattr(node.func, "id", None) in _RISKS
    return is_risk or isinstance(node, ast.Raise)
