"""The n-gram model, trained on its default text and on a few words."""

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import ConfigurationError, InvalidInput
from rackstream.domain.payments.tokenizer import count_tokens, tokenize
from rackstream.sell.ngram.corpus import load_corpus
from rackstream.sell.ngram.embedding import embed
from rackstream.sell.ngram.model import Completion, NgramModel
from tests.support.search import searched

MODEL = NgramModel(load_corpus())
IT_IS_SO_MODEL = NgramModel("it is so.\n\nit is so.\n\nit is not.\n\nit is so.")


def complete(
    prompt: str = "What is a voucher",
    *,
    model: NgramModel = MODEL,
    limit: int = 80,
    temperature: float = 1,
    seed: int = 7,
    stop: tuple[str, ...] = (),
    ignore_end: bool = False,
) -> Completion:
    return model.complete(
        prompt,
        limit=limit,
        temperature=temperature,
        random=Random(seed),
        stop=stop,
        ignore_end=ignore_end,
    )


@pytest.mark.property
@searched(100)
@given(st.text(max_size=40), st.integers(0, 2**32), st.floats(0, 2), st.integers(1, 300))
def test_complete__any_prompt__counts_as_many_tokens_as_its_text(prompt, seed, temperature, limit):
    completion = complete(prompt, seed=seed, temperature=temperature, limit=limit, ignore_end=True)
    assert completion.tokens == limit == count_tokens(completion.text)
    assert completion.finish_reason == "length"


def test_complete__the_same_seed__is_the_same_text():
    assert complete(seed=7) == complete(seed=7)
    assert complete(seed=8).text != complete(seed=7).text


@pytest.mark.parametrize(
    ("temperature", "min_count", "max_count"),
    [(0, 4_000, 4_000), (1, 2_900, 3_100), (0.5, 3_500, 3_700)],
)
def test_complete__temperature__draws_by_counts_to_its_inverse_power(
    temperature, min_count, max_count
):
    """ "it is" is followed by "so" three times and by "not" once: 3 in 4 at 1, 9 in 10 at 0.5."""
    texts = [
        complete("it is", model=IT_IS_SO_MODEL, temperature=temperature, seed=seed, limit=1).text
        for seed in range(4_000)
    ]
    assert set(texts) <= {" so", " not"}
    assert min_count <= texts.count(" so") <= max_count


def test_complete__end_of_a_paragraph__ends_the_text():
    """IT_IS_SO_MODEL's most likely paragraph is "it is so"."""
    completion = complete("it is", model=IT_IS_SO_MODEL, temperature=0)
    assert completion.text == " so."
    assert completion.tokens == 2
    assert completion.finish_reason == "stop"


def test_complete__end_of_a_paragraph_ignored__starts_another_until_the_limit():
    completion = complete("it is", model=IT_IS_SO_MODEL, temperature=0, limit=5, ignore_end=True)
    assert completion.text == " so.\nit is"
    assert completion.finish_reason == "length"


def test_complete__prompt_with_unknown_last_token__starts_a_paragraph():
    """IT_IS_SO_MODEL's most likely paragraph is "it is so"."""
    for prompt in ("", "it is so.", "unheard"):
        assert complete(prompt, model=IT_IS_SO_MODEL, temperature=0).text == "it is so."


@pytest.mark.parametrize(
    ("stop", "text"),
    [(("is",), "it "), (("s n", "is"), "it "), ((" so", "is n", "t is"), "i"), (("it",), "")],
)
def test_complete__stop_text__ends_the_text_before_it(stop, text):
    """Without a stop text, IT_IS_SO_MODEL writes "it is so"."""
    completion = complete("", model=IT_IS_SO_MODEL, temperature=0, stop=stop)
    assert completion.text == text
    assert completion.finish_reason == "stop"


def test_complete__stop_text_within_a_token__counts_and_cuts_the_token():
    """Without a stop text, IT_IS_SO_MODEL writes "it is so"."""
    completion = complete("", model=IT_IS_SO_MODEL, temperature=0, stop=("s",))
    assert completion.text == "it i"
    assert completion.tokens == 2
    assert completion.finish_reason == "stop"
    assert completion.pieces == ("it", " i")


def test_complete__stop_text_that_does_not_occur__changes_nothing():
    assert complete(stop=("§§",)) == complete()


def test_learn__text_without_words__rejected():
    with pytest.raises(InvalidInput, match="no word"):
        NgramModel(" \n| a | table |\n")


def test_embed__texts_with_common_words__are_closer():
    def likeness(a: str, b: str) -> float:
        return sum(x * y for x, y in zip(embed(a, 256), embed(b, 256), strict=True))

    voucher = "A voucher is collected as far as it goes."
    assert likeness(voucher, voucher) == pytest.approx(1)
    assert likeness(voucher, "a voucher is COLLECTED later") > 0.4
    assert abs(likeness(voucher, "GPU agents sign samples")) < 0.3


def test_embed__empty_text__is_the_zero_vector():
    assert embed("", 8) == [0] * 8


def test_corpus__folder__documents_ordered_by_path(tmp_path):
    for name in ("b.md", "a/c.txt", "a/code.py", ".git/d.md", "node_modules/e.md", "LICENSE"):
        path = tmp_path / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"text of {name}")
    assert tokenize(load_corpus(tmp_path)) == tokenize(
        "text of LICENSE\n\ntext of a/c.txt\n\ntext of b.md"
    )


def test_corpus__no_documents__error_names_the_path(tmp_path):
    (tmp_path / "bytes.md").write_bytes(b"\xff")
    (tmp_path / "empty").mkdir()
    for path in (tmp_path / "none", tmp_path / "bytes.md", tmp_path / "empty"):
        with pytest.raises(ConfigurationError) as refused:
            load_corpus(path)
        assert refused.value.value == str(path)
