"""Computes text embeddings from hashed counts of tokens and token pairs."""

from itertools import pairwise
from math import sqrt
from zlib import crc32

from rackstream.domain.payments.tokenizer import tokenize


def embed(text: str, dimensions: int) -> list[float]:
    """Compute a text's embedding by feature hashing. It is a unit vector, or zero for an empty
    text.

    Each lower-cased token and each pair of tokens adds 1 or −1 to a dimension chosen by its hash.
    Texts with many tokens in common are therefore close to each other.
    """
    tokens = [token.strip().lower() for token in tokenize(text)]
    counts = [0] * dimensions
    for feature in (*tokens, *map("\0".join, pairwise(tokens))):
        if feature:
            hashed = crc32(feature.encode("utf-8", "surrogatepass"))
            counts[(hashed >> 1) % dimensions] += 1 if hashed & 1 else -1
    length = sqrt(sum(count * count for count in counts)) or 1.0
    return [count / length for count in counts]
