// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

/// @notice A payer's account in one word, so that collecting a voucher writes it once.
/// @dev From the highest bit down:
///
///      | bits    | field          | unit                                             |
///      |---------|----------------|--------------------------------------------------|
///      | 255-168 | nonce          | number of changes to its session keys            |
///      | 167-128 | withdrawableAt | Unix second; 0 if no withdrawal is requested     |
///      | 127-64  | requested      | 10⁻⁶ dollars to be withdrawn, never over balance |
///      | 63-0    | balance        | 10⁻⁶ dollars, the requested included, not locked |
type PayerWord is uint256;

/// @dev A struct, so that callers can keep a storage reference and compute the slot once.
struct PayerSlot {
    PayerWord word;
}

using PayerWordLib for PayerWord global;

library PayerWordLib {
    uint256 private constant REQUEST_SHIFT = 64;
    uint256 private constant NONCE_SHIFT = 168;
    uint256 private constant REQUEST_MASK = uint256(type(uint104).max) << REQUEST_SHIFT;

    function balanceUsd6(PayerWord word) internal pure returns (uint256) {
        return uint64(PayerWord.unwrap(word));
    }

    function requestedUsd6(PayerWord word) internal pure returns (uint256) {
        return uint64(PayerWord.unwrap(word) >> REQUEST_SHIFT);
    }

    function withdrawableAt(PayerWord word) internal pure returns (uint256) {
        return uint40(PayerWord.unwrap(word) >> 128);
    }

    function nonce(PayerWord word) internal pure returns (uint256) {
        return PayerWord.unwrap(word) >> NONCE_SHIFT;
    }

    /// @dev `balanceUsd6_` must fit 64 bits.
    function withBalance(PayerWord word, uint256 balanceUsd6_) internal pure returns (PayerWord) {
        return PayerWord.wrap(PayerWord.unwrap(word) >> 64 << 64 | balanceUsd6_);
    }

    /// @notice Deduct a spent or locked amount, and cap the withdrawal request at the remaining balance. Otherwise an
    ///         old request would cover later deposits, or money that leaves a lock just as the request falls due.
    /// @dev `amountUsd6` must not exceed the balance, the lowest field, or the subtraction would borrow from the fields
    ///      above.
    function minus(PayerWord word, uint256 amountUsd6) internal pure returns (PayerWord left) {
        unchecked {
            left = PayerWord.wrap(PayerWord.unwrap(word) - amountUsd6);
        }
        uint256 free = balanceUsd6(left);
        if (requestedUsd6(left) > free) return withRequest(left, free, free == 0 ? 0 : withdrawableAt(left));
    }

    /// @dev The amount must fit 64 bits, the timestamp 40.
    function withRequest(PayerWord word, uint256 requestedUsd6_, uint256 withdrawableAt_)
        internal
        pure
        returns (PayerWord)
    {
        return PayerWord.wrap(
            PayerWord.unwrap(word) & ~REQUEST_MASK | requestedUsd6_ << REQUEST_SHIFT | withdrawableAt_ << 128
        );
    }

    /// @dev An 88-bit nonce cannot overflow in practice.
    function withNextNonce(PayerWord word) internal pure returns (PayerWord) {
        unchecked {
            return PayerWord.wrap(PayerWord.unwrap(word) + (1 << NONCE_SHIFT));
        }
    }
}
