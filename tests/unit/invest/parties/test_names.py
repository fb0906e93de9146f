"""What a party may say of itself, and which names look alike."""

import pytest

from rackstream.domain.errors import Malformed
from rackstream.domain.signing.announcements import parse_website, parse_words
from rackstream.invest.parties.names import skeleton


@pytest.mark.parametrize("name", ["ACME  gpu, ltd.", "\u0410cme GPU Ltd", "Ácrne GPU 1td"])
def test_skeleton__look_alike__is_equal(name):
    assert skeleton(name) == skeleton("Acme GPU Ltd") != skeleton("Acme CPU Ltd")


@pytest.mark.parametrize("words", ["a\nb", "a\u202eb", "\ud800", "x" * 81, "0x9965507D", None])
def test_parse_words__hidden_long_or_an_address__is_refused(words):
    with pytest.raises(Malformed):
        parse_words(words, "the name")


@pytest.mark.parametrize("url", ["http://a.example", "javascript:x", "https://bank@a.example"])
def test_parse_website__not_plain_https__is_refused(url):
    with pytest.raises(Malformed):
        parse_website(url)
