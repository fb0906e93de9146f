"""Makes the mutants of a Python source with cosmic-ray's operators."""

import ast
from collections.abc import Iterator
from copy import deepcopy
from itertools import accumulate, takewhile

import parso
from cosmic_ray.operators.provider import OperatorProvider
from parso.tree import NodeOrLeaf

from tests.mutation.change import Change
from tests.mutation.mutants import Mutant, described, distinct
from tests.mutation.syntax import Source

ON_IMPORT = "<module>"
"""The place of all code outside functions."""

_ARITHMETIC = ("Add_Sub", "Sub_Add", "Mul_FloorDiv", "FloorDiv_Mul", "Div_Mul", "Mod_FloorDiv")
_BOUNDARIES = ("Lt_LtE", "LtE_Lt", "Gt_GtE", "GtE_Gt")
_REVERSALS = (
    "Lt_GtE",
    "LtE_Gt",
    "Gt_LtE",
    "GtE_Lt",
    "Eq_NotEq",
    "NotEq_Eq",
    "Is_IsNot",
    "IsNot_Is",
)
_CLASSES = {
    "arithmetic": [
        *(f"ReplaceBinaryOperator_{pair}" for pair in _ARITHMETIC),
        "ReplaceUnaryOperator_Delete_USub",
    ],
    "boundary": [f"ReplaceComparisonOperator_{pair}" for pair in _BOUNDARIES],
    "comparison": [f"ReplaceComparisonOperator_{pair}" for pair in _REVERSALS],
    "boolean": [
        "AddNot",
        "ReplaceUnaryOperator_Delete_Not",
        "ReplaceAndWithOr",
        "ReplaceOrWithAnd",
    ],
    "constant": ["NumberReplacer", "ReplaceTrueWithFalse", "ReplaceFalseWithTrue"],
    "loop": ["ZeroIterationForLoop", "ReplaceBreakWithContinue", "ReplaceContinueWithBreak"],
}
"""The mistakes that people make. Others, such as `<<` for `+`, would only flatter the score."""

LOGIC = frozenset(_CLASSES) - {"boundary", "constant"}
"""The classes that must be killed. Most surviving constants and boundaries are harmless."""

_OPERATORS = [
    (kind, OperatorProvider()[name]()) for kind, names in _CLASSES.items() for name in names
]


def python_mutants_of(source: Source) -> list[Mutant]:
    text = source.content.decode()
    lines = parso.split_lines(text, keepends=True)
    line_starts = [0, *accumulate(map(len, lines))]

    def change_of(kind: str, node: NodeOrLeaf, now: str) -> Change:
        """Narrow the change to the characters that differ, and count them in bytes."""
        was = node.get_code()
        line, column = node.get_start_pos_of_prefix()
        head = _common_length(was, now)
        tail = _common_length(was[head:][::-1], now[head:][::-1])
        start = len(text[: line_starts[line - 1] + column + head].encode())
        end = start + len(was[head : len(was) - tail].encode())
        return Change(kind, start, end, now[head : len(now) - tail])

    mutants = distinct(
        described(source, _place(node), kind, change_of(kind, node, code))
        for node in _computing(parso.parse(text))
        for kind, code in _variants(node)
    )
    return list(filter(_compiles, mutants))


def _compiles(mutant: Mutant) -> bool:
    """A mutant such as `if not x := y:` would fail on import, and so count as killed."""
    try:
        ast.parse(mutant.content)
    except SyntaxError:
        return False
    return True


def _common_length(first: str, second: str) -> int:
    return sum(takewhile(bool, map(str.__eq__, first, second, strict=False)))


def _computing(node: NodeOrLeaf) -> Iterator[NodeOrLeaf]:
    """Skip decorators, whose arguments are declarations such as `frozen=True`."""
    if node.type != "decorator":
        yield node
        for child in getattr(node, "children", ()):
            yield from _computing(child)


def _variants(node: NodeOrLeaf) -> Iterator[tuple[str, str]]:
    prefix = node.get_first_leaf().prefix
    for kind, operator in _OPERATORS:
        for index, _ in enumerate(operator.mutation_positions(node)):
            # Operators change the node that they get. Its parent must not be copied with it.
            copy = deepcopy(node, {id(node.parent): node.parent})
            # A new number would lose the blanks and comments before the old one.
            code = operator.mutate(copy, index).get_code()
            yield kind, prefix + code.lstrip() if node.type == "number" else code


def _place(node: NodeOrLeaf) -> str:
    """Name the function whose body holds a node. Default arguments are evaluated on import."""
    names = []
    is_in_function = False
    while (parent := node.parent) is not None:
        if parent.type in ("funcdef", "classdef") and node is parent.children[-1]:
            names.append(parent.name.value)
            is_in_function |= parent.type == "funcdef"
        node = parent
    return ".".join(reversed(names)) if is_in_function else ON_IMPORT
