"""Which edits of a Solidity file leave its code as it is."""

import pytest

from rackstream.kit.deployment.solidity_code import code_of

SOURCE = r"""// SPDX-License-Identifier: MIT
/// @notice Holds one loan.
contract Wallet {
    string constant NAME = "GPU \" Lease // one";
    string constant GLOB = '/* two */';
    uint256 constant LIMIT = 6500 / 2;
}
"""


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("Holds one", "Keeps \"one /* borrower's"),
        ("uint256", "/** Two\nlines. */ uint256 /* and */"),
        ("\n", "\r\n\n"),
    ],
)
def test_code_of__other_comments_or_line_breaks__is_the_same(old, new):
    assert old in SOURCE
    assert code_of(SOURCE.replace(old, new)) == code_of(SOURCE)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("6500", "65/**/00"),
        ("/ 2", "/ 3"),
        ("uint256", "// uint256"),
        ("uint256", "// note\rbool hidden;\nuint256"),
        ("GPU ", "GPU  "),
        ("// one", "// three"),
        ("two", "four"),
        ("MIT", "GPL-3.0"),
        ("@notice", "@solidity"),
    ],
)
def test_code_of__edit_that_the_compiler_acts_on__differs(old, new):
    assert code_of(SOURCE.replace(old, new)) != code_of(SOURCE)
