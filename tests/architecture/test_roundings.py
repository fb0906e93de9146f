"""A figure is rounded in the same way wherever it is shown in cents. Its name gives its kind."""

import ast
import re

from tests.architecture.tree import files, python_tree, short

ROUNDINGS = {
    "dollars": "down",
    "money": "down",
    "cents_down": "down",
    "at_least": "up",
    "cents": "nearest",
}
KINDS = {
    "down": "earned claimed claimable unclaimed waiting received refunded income to_stream"
    " sold_or_repaid uncollected holders",
    "up": "debt invested overdue floor min_bid min_deposit",
    "nearest": "book value current_value worth cover gain",
}
ROUNDING_OF = {f"{name}_usd6": kind for kind, names in KINDS.items() for name in names.split()}
# The figures of `shown` are in whole cents already.
FILTERED = re.compile(rf"(?<!shown\.)\b(\w+) \| ({'|'.join(ROUNDINGS)})\b(?!\()")


def in_python(path):
    for node in ast.walk(python_tree(path)):
        match node:
            case ast.Call(func=ast.Name(id=function), args=[figure], keywords=[]):
                # At a terminal, `money` shows all digits.
                if function in ROUNDINGS.keys() - {"money"}:
                    *owners, name = ast.unparse(figure).split(".")
                    if "shown" not in owners:
                        yield name, function


def test_figures__in_code_and_templates__are_rounded_as_their_kind_is():
    shown = {path: in_python(path) for path in files("api", ".py")}
    shown |= {path: FILTERED.findall(path.read_text()) for path in files("api", ".html")}

    wrong = [
        f"{short(path)}: {name} is rounded {ROUNDING_OF[name]}, so not by {function}"
        for path, figures in shown.items()
        for name, function in figures
        if ROUNDING_OF.get(name, ROUNDINGS[function]) != ROUNDINGS[function]
    ]

    assert wrong == []


def test_whole_dollars__in_code_and_templates__come_from_one_function():
    paths = [*files("api", ".py"), *files("api", ".html")]

    found = [short(path) for path in paths if re.search(r"dollars\(.*decimals=0", path.read_text())]

    assert found == ["api/rackstream/domain/formatting.py"]
