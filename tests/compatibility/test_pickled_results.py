"""Results that 0.15.0 pickled: of every reading verb, an order, a simulation and a deal's file."""

import lzma
import pickle
import re
from decimal import Decimal

import pytest
from pydantic import BaseModel

from tests.architecture.tree import ROOT
from tests.compatibility.stored import RELEASES

DOLLARS = re.compile(r"\$([\d,.]*\d)")


def amounts_in(text):
    """0.15.0 moved a cent between the amounts of a table, where there is now a line "rounding"."""
    found = DOLLARS.findall(re.sub(r"− rounding.*", "", text))
    return [Decimal(amount.replace(",", "")) for amount in found]


def changelogs_unpickler():
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "CHANGELOG.md").read_text(), re.DOTALL)
    (code,) = (block for block in blocks if "class Unpickler" in block)
    names = {}
    exec(code, names)
    return names["Unpickler"]


def test_pickle__of_0_15_0__loads_whole_and_can_be_saved_again():
    with lzma.open(RELEASES / "23f3f0e-results.pickle.xz") as file:
        results = changelogs_unpickler()(file).load()

    assert {"deal", "outcome", "portfolio", "simulate"} <= results.keys()
    for result, printed in results.values():
        moved = Decimal("0.01") if "− rounding" in str(result) else 0
        assert amounts_in(str(result)) == pytest.approx(amounts_in(printed), rel=0, abs=moved)
        assert pickle.loads(pickle.dumps(result)) == result
        if isinstance(result, BaseModel):
            assert result.model_dump().keys() >= type(result).model_fields.keys()
