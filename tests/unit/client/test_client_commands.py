"""Amounts on the command line are validated before any setting is read."""

import runpy
import sys

import pytest


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["deposit", "2,750"], "argument amount: amount is '2,750', expected 2.75 or 2750"),
        (
            ["session", "--limit", "7.654,3"],
            "argument --limit: amount is '7.654,3', expected 7654.3",
        ),
        (["deposit", "0"], "amount is '0'; it must be from $0.000001 to $9,999,999,999.999999"),
        (["deposit", "10000000000"], "it must be from $0.000001 to $9,999,999,999.999999"),
    ],
)
def test_main__invalid_amount__is_a_usage_error(monkeypatch, capsys, arguments, message):
    monkeypatch.setattr(sys, "argv", ["client", *arguments])
    # runpy warns if another test has imported the module.
    monkeypatch.delitem(sys.modules, "rackstream.client.__main__", raising=False)

    with pytest.raises(SystemExit) as ended:
        runpy.run_module("rackstream.client", run_name="__main__")

    assert ended.value.code == 2
    assert message in capsys.readouterr().err
