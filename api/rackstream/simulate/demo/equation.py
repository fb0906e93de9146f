"""Defines an equation that the demo checks, with its expected and actual values."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Equation:
    text: str
    expected: str
    actual: str
    holds: bool


def equal(text: str, expected: int, actual: int) -> Equation:
    return Equation(text, f"{expected:,}", f"{actual:,}", expected == actual)


def at_most(text: str, limit: int, actual: int) -> Equation:
    return Equation(text, f"at most {limit:,}", f"{actual:,}", actual <= limit)
