import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from rackstream.domain.errors import InvalidInput, OutOfRange
from rackstream.domain.payments.tokenizer import (
    MAX_PROMPT_TOKENS,
    MESSAGE_TOKENS,
    PromptSource,
    count_chat_tokens,
    count_tokens,
    prose,
    tokenize,
)
from tests.support.search import searched

TEXT = """# Way of a dollar

customer → `Waterfall` (12,345 dollars),
then the_holders.

| table | left out |
|---|---|

    code   stays
"""

texts = st.text(
    st.sampled_from("abcXYZäß 1234567890\n\t_.,-{}→\u0301²|") | st.characters(), max_size=200
)


@pytest.mark.property
@searched(300)
@given(texts)
def test_tokenize__any_text__concatenates_to_the_text(text):
    tokens = tokenize(text)
    assert "".join(tokens) == text
    assert all(tokens)
    assert count_tokens(text) == len(tokens)


@pytest.mark.property
@searched(300)
@given(texts, st.integers(0, 10_000), st.integers(1, 400))
def test_prompt__any_text__has_the_requested_number_of_tokens(text, number, tokens):
    try:
        source = PromptSource.of(text)
    except InvalidInput:
        assume(False)
    assert count_tokens(source.prompt(number, tokens)) == tokens


def test_tokenize__words_numbers_and_signs__are_split_as_documented():
    assert tokenize("Tokenised clusters, 12345 of_them!!!!") == [
        "Tokenise", "d", " clusters", ",", " 123", "45", " of", "_", "them", "!!!", "!",
    ]  # fmt: skip
    assert tokenize("a\n\n  b") == ["a", "\n\n ", " b"]


def test_count_chat_tokens__messages__include_their_overhead():
    assert count_chat_tokens(["two words", ""]) == 2 + 2 * MESSAGE_TOKENS


def test_prose__document__has_one_line_per_paragraph():
    assert prose(TEXT) == (
        "# Way of a dollar\n"
        "customer → `Waterfall` (12,345 dollars), then the_holders.\n"
        "code stays\n"
    )


def test_prompt__another_number__starts_elsewhere():
    source = PromptSource.of(TEXT)
    assert (
        source.prompt(number=0, tokens=10)
        == source.prompt(number=0, tokens=10)
        != source.prompt(number=1, tokens=10)
    )


@pytest.mark.parametrize("tokens", [0, MAX_PROMPT_TOKENS + 1])
def test_prompt__none_or_too_many_tokens__is_refused(tokens):
    with pytest.raises(OutOfRange, match="tokens"):
        PromptSource.of(TEXT).prompt(0, tokens)


@pytest.mark.parametrize("text", ["", " \n\t", "| only | a table |"])
def test_prose__no_word__is_refused(text):
    with pytest.raises(InvalidInput, match="no word"):
        prose(text)
