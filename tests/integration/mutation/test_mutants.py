"""What the operators of mutation make of a small contract."""

from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.integration.mutation.till import TILL
from tests.mutation.mutants import Mutant, mutants_of
from tests.mutation.sampling import sample
from tests.mutation.syntax import Source, SourceError, parse

ROOT = Path(__file__).resolve().parents[3]


def mutated_lines(mutants: Sequence[Mutant], where: str, operator: str) -> list[str]:
    """The changed lines of one function and operator."""
    return [
        mutant.now for mutant in mutants if (mutant.where, mutant.operator) == (where, operator)
    ]


def test_mutants_of__whole_contract__are_distinct_and_compile(all_mutants):
    contents = {mutant.content for mutant in all_mutants}
    assert len(contents) == len(all_mutants) >= 100
    assert TILL.encode() not in contents

    sources = [
        Source(f"{mutant.name}.sol", mutant.content) for mutant in sample(all_mutants, size=40)
    ]
    assert len(parse(ROOT, sources)) == 40


def test_mutants_of__code_moved_down_two_lines__keeps_the_same_unique_names(all_mutants):
    moved = Source(
        "contracts/share/Till.sol", TILL.replace("contract Till", "\n\ncontract Till").encode()
    )
    (tree,) = parse(ROOT, [moved])
    assert [mutant.name for mutant in mutants_of(tree)] == [mutant.name for mutant in all_mutants]
    assert len({mutant.name for mutant in all_mutants}) == len(all_mutants)


def test_mutants_of__token_interface__is_not_mutated(all_mutants):
    assert not [mutant for mutant in all_mutants if mutant.where.startswith("Token")]


def test_binary__sum_and_quotient__other_operators(all_mutants):
    """The originals are `amount + books.carry`, `total % parts` and `total / parts`."""
    assert mutated_lines(all_mutants, "Till.split", "arithmetic") == [
        "uint256 total = amount - books.carry;",
        "books.carry = uint64(total / parts);",
        "books.carry = uint64(total * parts);",
        "part = total * parts;",
        "part = total % parts;",
    ]


def test_binary__compound_assignment__the_opposite(all_mutants):
    """The original subtracts with `-=`."""
    assert mutated_lines(all_mutants, "Till.pay", "arithmetic") == [
        "books.income += uint128(amount);"
    ]


def test_binary__comparison__boundary_and_opposite(all_mutants):
    """The original is `amount > books.income`."""
    refusal = "revert Till_TooMuch(amount, books.income);"
    assert mutated_lines(all_mutants, "Till.pay", "boundary") == [
        f"if (amount >= books.income) {refusal}"
    ]
    assert mutated_lines(all_mutants, "Till.pay", "comparison") == [
        f"if (amount <= books.income) {refusal}"
    ]


def test_binary__clamping_comparison__skips_the_equivalent_boundary_mutant(all_mutants):
    """In `if (a > b) a = b` and `a > 7 ? a - 7 : 0`, a `>=` would give the same result."""
    assert mutated_lines(all_mutants, "Till.clamped", "boundary") == []
    assert mutated_lines(all_mutants, "Till.clamped", "comparison") == [
        "if (a <= b) a = b;",
        "return a <= 7 ? a - 7 : 0;",
    ]


def test_binary__bits__shifts_and_masks(all_mutants):
    """The original is `raw >> 8 & mask | ~mask`."""
    assert mutated_lines(all_mutants, "Till.word", "bits") == [
        "return raw << 8 & mask | ~mask;",
        "return raw >> 8 | mask | ~mask;",
        "return raw >> 8 & mask & ~mask;",
        "return raw >> 8 & mask | mask;",
    ]


def test_binary__logical_or__becomes_and_or_loses_a_part(all_mutants):
    """The original is `i % 2 == 0 || !open`."""
    assert sorted(mutated_lines(all_mutants, "Till.count", "boolean")) == [
        "if (!open) continue;",
        "if (i % 2 == 0 && !open) continue;",
        "if (i % 2 == 0 || open) continue;",
        "if (i % 2 == 0) continue;",
    ]


def test_unary__pre_increment__becomes_post_increment_or_decrement(all_mutants):
    """The original is `while (++n < to) {}`."""
    assert "while (n++ < to) {}" in mutated_lines(all_mutants, "Till.count", "boundary")
    assert mutated_lines(all_mutants, "Till.count", "arithmetic")[-1] == "while (--n < to) {}"


def test_unary__increment_of_a_for_loop__is_not_mutated(all_mutants):
    assert not [mutant for mutant in all_mutants if "--i" in mutant.now or "i++" in mutant.now]


def test_widths__casts_and_masks__eight_bits_less_or_no_cast(all_mutants):
    """The originals are `uint256(a) * b + type(uint96).max` and `uint128(amount)`."""
    assert mutated_lines(all_mutants, "Till.wide", "width") == [
        "return (a) * b + type(uint96).max;",
        "return uint256(a) * b + type(uint88).max;",
    ]
    assert mutated_lines(all_mutants, "Till.pay", "width") == ["books.income -= uint120(amount);"]


def test_roundings__quotient_and_carried_remainder__up_and_dropped(all_mutants):
    """The originals are `amount + books.carry`, `uint64(total % parts)` and `total / parts`."""
    assert mutated_lines(all_mutants, "Till.split", "rounding") == [
        "uint256 total = amount;",
        "books.carry = uint64(0);",
        "part = ((total + parts - 1) / parts);",
    ]


def test_roundings__helper_or_formula__rounds_in_the_opposite_direction(all_mutants):
    """The originals are `Maths.shareDown(a) + Maths.ceilDiv(a, 3)` and `(a + b - 1) / b`."""
    assert sorted(mutated_lines(all_mutants, "Till.rounded", "rounding")) == [
        "return Maths.shareDown(a) + (a) / (3);",
        "return Maths.shareUp(a) + Maths.ceilDiv(a, 3);",
    ]
    assert mutated_lines(all_mutants, "Maths.ceilDiv", "rounding") == ["return (a) / b;"]


def test_constants__numbers_with_and_without_units__one_more_and_one_less(all_mutants):
    """The originals are `1 days` and `i % 2 == 0`."""
    assert mutated_lines(all_mutants, "Till.PERIOD", "constant") == [
        "uint256 public constant PERIOD = (1 days + 1);",
        "uint256 public constant PERIOD = (1 days - 1);",
    ]
    assert "if (i % 2 == 1 || !open) continue;" in mutated_lines(
        all_mutants, "Till.count", "constant"
    )


def test_parties__receiver_or_sender__is_replaced_by_the_other(all_mutants):
    """The originals are `pay(to, amount)` and `pay(to, TOKEN.balanceOf(msg.sender))`."""
    assert mutated_lines(all_mutants, "Till.pay", "party") == ["TOKEN.pay(msg.sender, amount);"]
    assert mutated_lines(all_mutants, "Till.close", "party") == [
        "TOKEN.pay(msg.sender, TOKEN.balanceOf(msg.sender));",
        "TOKEN.pay(to, TOKEN.balanceOf(to));",
    ]


def test_arguments__two_of_one_type__change_places(all_mutants):
    """`ceilDiv(a, 2)` takes two numbers, but `TOKEN.pay` takes an address and a number."""
    assert mutated_lines(all_mutants, "Maths.shareUp", "argument") == ["return ceilDiv(2, a);"]
    assert mutated_lines(all_mutants, "Till.pay", "argument") == []


def test_removals__check_modifier_event_and_statement__each_is_removed(all_mutants):
    """A mutant that removes a whole line has "" as its new text."""
    assert mutated_lines(all_mutants, "Till.pay", "check") == [""]
    assert mutated_lines(all_mutants, "Till.pay", "modifier") == [
        "function pay(address to, uint256 amount) external {"
    ]
    assert mutated_lines(all_mutants, "Till.pay", "event")[0] == ""
    assert [
        mutant.was for mutant in all_mutants if mutant.where == "Till.close" and mutant.now == ""
    ] == [
        "delete books.carry;",
        "open = false;",
        "TOKEN.pay(to, TOKEN.balanceOf(msg.sender));",
    ]


def test_removals__only_statement_of_an_if__an_empty_block_stays(all_mutants):
    """The original is `if (a > b) a = b;`."""
    assert "if (a > b) {}" in mutated_lines(all_mutants, "Till.clamped", "statement")


def test_removals__conditional_continue__is_removed_with_its_condition(all_mutants):
    gone = [
        mutant.was for mutant in all_mutants if mutant.where == "Till.count" and mutant.now == ""
    ]
    assert "if (i % 2 == 0 || !open) continue;" in gone


def test_initial_values__initialised_variable__loses_its_initialiser(all_mutants):
    """The original declares `step` with an initial value."""
    assert "uint256 step;" in mutated_lines(all_mutants, "Till.count", "statement")


def test_orders__state_change_before_a_call__moves_after_it(all_mutants):
    """In the originals, `books.income` and `open` are assigned before `TOKEN.pay` is called."""
    pay = mutated_lines(all_mutants, "Till.pay", "order")
    assert (
        "emit Paid(to, amount, books.income); TOKEN.pay(to, amount);"
        " books.income -= uint128(amount);" in pay
    )
    assert mutated_lines(all_mutants, "Till.close", "order") == [
        "TOKEN.pay(to, TOKEN.balanceOf(msg.sender)); open = false;"
    ]


def test_orders__statements_that_touch_nothing_in_common__left_alone(all_mutants):
    """`delete books.carry` is followed by `open = false`. Swapping them would change nothing."""
    swaps = mutated_lines(all_mutants, "Till.close", "order")
    assert not any(swap.startswith("open = false") for swap in swaps)


def test_assembly__instructions_and_numbers__each_is_mutated(all_mutants):
    """The original is `and(shr(4, raw), 15)`."""
    assert mutated_lines(all_mutants, "Till.first", "assembly") == [
        "found := or(shr(4, raw), 15)",
        "found := and(shl(4, raw), 15)",
        "found := and(shr(5, raw), 15)",
        "found := and(shr(3, raw), 15)",
        "found := and(shr(4, raw), 16)",
        "found := and(shr(4, raw), 14)",
    ]


def test_operator__swapped_arguments_of_an_error_or_event__is_refusal_or_event(all_mutants):
    """In the original error and event, `amount` comes before `books.income`."""
    refusals = mutated_lines(all_mutants, "Till.pay", "refusal")
    assert refusals == ["if (amount > books.income) revert Till_TooMuch(books.income, amount);"]
    assert "emit Paid(to, books.income, amount);" in mutated_lines(all_mutants, "Till.pay", "event")


def test_parse__invalid_source__raises_with_the_compilers_message():
    with pytest.raises(SourceError, match="Undeclared identifier"):
        parse(ROOT, [Source("A.sol", b"pragma solidity 0.8.37; contract A { uint256 a = b; }")])


def test_mutants_of__multibyte_characters_earlier_in_the_file__change_the_right_place():
    """The original is `books.income -= uint128(amount);`."""
    text = TILL.replace("contract Till {", "// 10⁻⁶ × ≤\ncontract Till {")
    (tree,) = parse(ROOT, [Source("Till.sol", text.encode())])
    assert mutated_lines(mutants_of(tree), "Till.pay", "width") == [
        "books.income -= uint120(amount);"
    ]
