"""The console's verbs that the library defines: every call reaches the library as it was typed."""

import inspect
import io
import re
from pathlib import Path
from unittest.mock import Mock

import pytest
from rich.console import Console

from rackstream import PlatformClient
from rackstream.console.declarations import VERBS
from rackstream.console.investor_verbs import InvestorConsole
from rackstream.console.one_line_errors import VerbFailed

ADDRESS = "0x70997970C51812dc3A010C7d01b50e0d17dc79C8"  # TEST::1
DOCS = Path(__file__).resolve().parents[3] / "docs"
LIBRARY_VERBS = [
    name
    for name, _ in inspect.getmembers(PlatformClient, inspect.isfunction)
    if not name.startswith("_") and name not in ("close", "as_account")
]


class ReachedLibrary(BaseException):
    pass


@pytest.fixture
def output():
    return io.StringIO()


@pytest.fixture
def verbs(output, tmp_path):
    return InvestorConsole(tmp_path, Console(file=output, width=200)).verbs()


@pytest.fixture
def library_call(verbs, monkeypatch):
    """Calls a verb, and returns the signer and the arguments that the library's method got."""

    def call(name, /, *arguments, **options):
        signature = inspect.signature(getattr(PlatformClient, name))
        method = Mock(side_effect=ReachedLibrary)
        with monkeypatch.context() as patch:
            patch.setattr(PlatformClient, name, lambda *given, **named: method(*given, **named))
            with pytest.raises(ReachedLibrary):
                verbs[name](*arguments, **options)
        got = signature.bind_partial(*method.call_args.args, **method.call_args.kwargs).arguments
        return got.pop("self")._runner.connection.account, got

    return call


@pytest.mark.parametrize("name", LIBRARY_VERBS)
def test_verb__every_keyword_of_the_library__is_shown_and_passed_on(verbs, library_call, name):
    _, *keywords = inspect.signature(getattr(PlatformClient, name)).parameters
    given = dict.fromkeys(keywords, ADDRESS)

    _, got = library_call(name, **given)

    assert got == given
    assert given.keys() <= inspect.signature(verbs[name]).parameters.keys()


@pytest.mark.parametrize("keyword", ["sender", "who"])
def test_orders__with_a_sender__are_signed_by_it(library_call, keyword):
    for name in (name for name in LIBRARY_VERBS if VERBS[name].is_order):
        signer, _ = library_call(name, **{keyword: "TEST::1"})
        assert signer.address == ADDRESS, name


@pytest.mark.parametrize(
    ("name", "arguments", "expected"),
    [
        ("buy", (1, "$5"), {"cluster_id": 1, "dollars": "$5"}),
        ("sell", (1, "all"), {"cluster_id": 1, "shares": "all"}),
        ("uptime", (1, 3, 2), {"cluster_id": 1, "hours": 3, "days": 2}),
        ("delegate", (1, "TEST::2", "TEST::1"), {"cluster_id": 1, "to": ADDRESS}),
        ("statement", ("TEST::1", 2026), {"owner": ADDRESS, "year": 2026}),
        ("statement", (2026, "TEST::1"), {"owner": ADDRESS, "year": 2026}),
    ],
)
def test_verb__the_consoles_own_positions__become_keywords(library_call, name, arguments, expected):
    _, got = library_call(name, *arguments)

    assert got == expected


def test_order__two_signers__is_refused(verbs, output):
    with pytest.raises(VerbFailed):
        verbs["buy"](1, 5, "TEST::1", sender="TEST::2")

    assert "sender repeats an earlier argument" in output.getvalue()


def test_help__of_a_verb__has_its_keywords_and_an_example(verbs, output):
    verbs["help"](verbs["buy"])

    for words in ("dollars=None", "sender=None", "yes=True", "Example: buy(1, '$500')"):
        assert words in output.getvalue()
    assert verbs["buy"].__doc__ in output.getvalue()


def test_manual__verbs_that_ask_in_a_script__are_those_declared():
    sentence = re.search(r"In a script, only(.*?)ask\.", (DOCS / "invest.md").read_text(), re.S)[1]

    asking = {name for name, declared in VERBS.items() if declared.asks_in_scripts}
    assert set(re.findall(r"`(\w+)`", sentence)) == asking


def test_manual__methods_that_return_an_order__are_those_of_the_library():
    paragraph = re.search(r"These methods are(.*?)\n\n", (DOCS / "library.md").read_text(), re.S)[1]

    orders = {name for name in LIBRARY_VERBS if VERBS[name].is_order} | {"claim"}
    assert set(re.findall(r"`(\w+)`", paragraph)) == orders
