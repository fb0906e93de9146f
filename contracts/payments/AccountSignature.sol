// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC1271} from "@openzeppelin/contracts/interfaces/IERC1271.sol";
import {ECDSA} from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import {IInferencePayments} from "./interfaces/IInferencePayments.sol";

/// @notice Verifies an untrusted account's signature with bounded gas and memory.
/// @dev OpenZeppelin's SignatureChecker forwards all gas to a contract, so one payer could block a whole batch.
library AccountSignature {
    /// @dev Enough for a wallet of several owners and for a passkey checked by a precompile.
    uint256 internal constant CONTRACT_GAS = 100_000;

    /// @dev A call forwards at most 63/64 of the remaining gas, and itself costs a few thousand.
    uint256 private constant GAS_BEFORE_CONTRACT = CONTRACT_GAS * 64 / 63 + 10_000;

    /// @notice Whether `account` signed with its key or, if it has code, accepts the signature (ERC-1271).
    /// @dev The key is checked first, so delegated code (EIP-7702) cannot invalidate the key's signatures.
    function isBy(address account, bytes32 digest, bytes calldata signature) internal view returns (bool) {
        if (isByKey(account, digest, signature)) return true;
        return account.code.length != 0 && isByContract(account, digest, signature);
    }

    /// @notice Whether `account` signed with its key. Its code is ignored, so the signature can never be revoked.
    function isByKey(address account, bytes32 digest, bytes calldata signature) internal pure returns (bool) {
        // The error code is not needed: an invalid signature gives the zero address.
        // slither-disable-next-line unused-return
        (address signer,,) = ECDSA.tryRecoverCalldata(digest, signature);
        return signer == account && signer != address(0);
    }

    /// @notice Whether the code of `account` accepts the signature. Uses a static call with CONTRACT_GAS and copies one
    ///         word of the result. False for an account without code.
    /// @dev Reverts if less gas is available, so that the caller cannot cause a rejection by sending too little.
    function isByContract(address account, bytes32 digest, bytes calldata signature)
        internal
        view
        returns (bool isValid)
    {
        bytes memory question = abi.encodeCall(IERC1271.isValidSignature, (digest, signature));
        if (gasleft() < GAS_BEFORE_CONTRACT) {
            revert IInferencePayments.InferencePayments_TooLittleGas(gasleft(), GAS_BEFORE_CONTRACT);
        }
        bytes32 answer;
        assembly ("memory-safe") {
            isValid := staticcall(CONTRACT_GAS, account, add(question, 32), mload(question), 0, 32)
            isValid := and(isValid, gt(returndatasize(), 31))
            answer := mload(0)
        }
        return isValid && answer == bytes32(IERC1271.isValidSignature.selector);
    }
}
