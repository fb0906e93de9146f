// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

/// @title IReceiveWithAuthorization
/// @notice The one function of EIP-3009 that InferencePayments needs, in the form that USDC has had since v2.2: the
///         signature as bytes, so that contract accounts can give theirs (ERC-1271).
interface IReceiveWithAuthorization {
    /// @notice Move `value` from `from` to the caller, who must be `to`, by the signature of `from`.
    /// @dev Caller: `to`, so nobody else can submit it first. The token reverts with its own errors for any other
    ///      caller, a wrong signature, a spent nonce, a time outside the window, or a transfer that it refuses.
    /// @param from The payer, who needs no allowance.
    /// @param to The recipient that the payer signed for.
    /// @param value In the token's smallest unit.
    /// @param validAfter A Unix second. The signature is valid only after it.
    /// @param validBefore The first Unix second in which it is no longer valid.
    /// @param nonce Any 32 bytes that `from` has neither used nor cancelled.
    /// @param signature EIP-712, over the other arguments, in the token's domain.
    function receiveWithAuthorization(
        address from,
        address to,
        uint256 value,
        uint256 validAfter,
        uint256 validBefore,
        bytes32 nonce,
        bytes calldata signature
    ) external;
}
