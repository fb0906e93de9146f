// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {AccountSignature} from "./AccountSignature.sol";
import {IInferencePayments} from "./interfaces/IInferencePayments.sol";

/// @notice A decoded voucher.
/// @param payer The account that pays.
/// @param key The signer: the payer or the recovered address; zero if the signature is invalid.
/// @param cumulativeUsd6 All that the key has promised this gateway so far.
/// @param parts Calldata offset of its allocation to works. The expected collected total comes just before it.
/// @param end Calldata offset of the voucher's end.
struct Voucher {
    address payer;
    address key;
    uint256 cumulativeUsd6;
    uint256 parts;
    uint256 end;
}

/// @notice Points to a memory buffer that is reused for each digest of a batch.
/// @dev Layout: 128 bytes for the EIP-712 message (type, payer, gateway, cumulative); 66 bytes for the digest's
///      preimage (0x1901, domain, message hash); at offset 224, 128 bytes of input for `ecrecover` (digest, v, r, s).
type DigestMemory is uint256;

/// @notice Decodes packed vouchers and recovers their signers.
/// @dev A voucher, from its first byte:
///
///      | bytes | field                                                                              |
///      |-------|------------------------------------------------------------------------------------|
///      | 1     | number of parts; its highest bit says that the payer is a contract that signed     |
///      | 20    | payer                                                                              |
///      | 7     | cumulative amount, 10⁻⁶ dollars                                                    |
///      | 64    | signature of a key (r, yParity and s: ERC-2098); of a contract: 2-byte length, data |
///      | 7     | only with parts: the expected collected total of the channel, 10⁻⁶ dollars         |
///      | 8 × n | parts: 1 byte index in the list of works, 7 bytes of 10⁻⁶ dollars                  |
///      | 1     | only without parts: the index of the work that gets the whole amount               |
///
///      Written in assembly, so that every voucher reuses one buffer instead of allocating memory.
library VoucherBatch {
    bytes32 internal constant TYPE_HASH =
        keccak256("Voucher(address payer,address gateway,uint256 cumulativeUsd6)");

    /// @dev Contract accounts sign a separate type. Their owner may also be a session key, and one signature could
    ///      otherwise be collected in both channels.
    bytes32 internal constant ACCOUNT_TYPE_HASH =
        keccak256("AccountVoucher(address payer,address gateway,uint256 cumulativeUsd6)");

    /// @dev Size of a voucher that is signed by a key and goes entirely to one work.
    uint256 internal constant PLAIN_BYTES = 93;

    uint256 private constant FIELDS_BYTES = 28;
    uint256 private constant SIGNATURE_BYTES = 64;

    /// @dev Size of the smallest voucher: a contract's, with an empty signature.
    uint256 private constant LEAST_BYTES = FIELDS_BYTES + 3;

    uint256 private constant BEFORE_BYTES = 7;
    uint256 private constant PART_BYTES = 8;
    uint256 private constant CONTRACT_BIT = 0x80;

    /// @notice The maximum number of vouchers in `length` bytes.
    function mostIn(uint256 length) internal pure returns (uint256) {
        return length / LEAST_BYTES;
    }

    /// @notice Where in the calldata a batch begins and ends.
    function span(bytes calldata batch) internal pure returns (uint256 start, uint256 end) {
        assembly ("memory-safe") {
            start := batch.offset
            end := add(start, batch.length)
        }
    }

    /// @notice Memory for the digests of vouchers to one gateway.
    function prepare(bytes32 domainSeparator, address gateway) internal pure returns (DigestMemory memory_) {
        bytes32 typeHash = TYPE_HASH;
        assembly ("memory-safe") {
            memory_ := mload(0x40)
            mstore(0x40, add(memory_, 0x160))
            mstore(memory_, typeHash)
            mstore(add(memory_, 0x40), gateway)
            mstore(add(memory_, 0x80), shl(240, 0x1901))
            mstore(add(memory_, 0x82), domainSeparator)
        }
    }

    /// @notice Copy the message of the voucher at `start` into the buffer, and recover its signer unless a contract
    ///         signed.
    /// @return key Zero if the signature is invalid or a contract's.
    /// @return count The voucher's first byte.
    /// @dev Signature malleability is harmless: both forms recover the same key, and amounts are cumulative, so a
    ///      replay collects nothing. The precompile returns no data for an invalid signature. This may read past the
    ///      end of a truncated batch, which is then rejected as a whole.
    function recover(uint256 start, DigestMemory memory_) internal view returns (address key, uint256 count) {
        assembly ("memory-safe") {
            let fields := calldataload(start)
            count := byte(0, fields)
            mstore(add(memory_, 0x20), shr(96, shl(8, fields)))
            mstore(add(memory_, 0x60), and(shr(32, fields), 0xffffffffffffff))
            if lt(count, CONTRACT_BIT) {
                mstore(add(memory_, 0xa2), keccak256(memory_, 0x80))
                mstore(add(memory_, 0xe0), keccak256(add(memory_, 0x80), 0x42))
                let vs := calldataload(add(start, 60))
                mstore(add(memory_, 0x100), add(27, shr(255, vs)))
                mstore(add(memory_, 0x120), calldataload(add(start, FIELDS_BYTES)))
                mstore(add(memory_, 0x140), shr(1, shl(1, vs)))
                mstore(0, 0)
                pop(staticcall(gas(), 1, add(memory_, 0xe0), 0x80, 0, 0x20))
                key := mload(0)
            }
        }
    }

    /// @notice Read the rest of that voucher, in a batch that ends at `limit`.
    function read(
        uint256 start,
        uint256 limit,
        DigestMemory memory_,
        address key,
        uint256 count,
        Voucher memory voucher
    ) internal view {
        assembly ("memory-safe") {
            mstore(voucher, mload(add(memory_, 0x20)))
            mstore(add(voucher, 0x40), mload(add(memory_, 0x60)))
        }
        voucher.key = key;
        if (count < CONTRACT_BIT) {
            start += FIELDS_BYTES + SIGNATURE_BYTES;
        } else {
            count -= CONTRACT_BIT;
            start = _ask(start + FIELDS_BYTES, limit, memory_, voucher);
        }
        voucher.parts = count == 0 ? start : start + BEFORE_BYTES;
        voucher.end = voucher.parts + (count == 0 ? 1 : count * PART_BYTES);
        if (voucher.end > limit) {
            revert IInferencePayments.InferencePayments_Malformed(voucher.end, limit);
        }
    }

    /// @dev Sets the voucher's key to the payer if the payer's code accepts the signature.
    /// @return end Where the signature ends.
    function _ask(uint256 start, uint256 limit, DigestMemory memory_, Voucher memory voucher)
        private
        view
        returns (uint256 end)
    {
        (bytes32 keyType, bytes32 accountType) = (TYPE_HASH, ACCOUNT_TYPE_HASH);
        bytes32 digest;
        bytes calldata signature;
        assembly ("memory-safe") {
            mstore(memory_, accountType)
            mstore(add(memory_, 0xa2), keccak256(memory_, 0x80))
            mstore(memory_, keyType)
            digest := keccak256(add(memory_, 0x80), 0x42)
            signature.length := shr(240, calldataload(start))
            signature.offset := add(start, 2)
            end := add(signature.offset, signature.length)
        }
        if (end > limit) revert IInferencePayments.InferencePayments_Malformed(end, limit);
        bool isSigned = AccountSignature.isByContract(voucher.payer, digest, signature);
        if (isSigned) voucher.key = voucher.payer;
    }

    /// @notice Whether the voucher's parts were packed for the channel's current collected total. Always true without
    ///         parts.
    /// @dev Parts divide the uncollected amount. Without this check, resubmitting a partly collected voucher would fill
    ///      its first parts again.
    function goesOnFrom(Voucher memory voucher, uint256 collectedUsd6) internal pure returns (bool) {
        return _isWhole(voucher) || _amountBefore(voucher.parts) == collectedUsd6;
    }

    /// @notice Add `amountUsd6` to the works' `amountsUsd6`: all to the named work, or part by part in order, each up
    ///         to its amount.
    /// @return placedUsd6 The amount that was allocated.
    function place(Voucher memory voucher, uint256[] memory amountsUsd6, uint256 amountUsd6)
        internal
        pure
        returns (uint256 placedUsd6)
    {
        if (_isWhole(voucher)) {
            amountsUsd6[_indexAt(voucher.parts, amountsUsd6.length)] += amountUsd6;
            return amountUsd6;
        }
        for (uint256 part = voucher.parts; part != voucher.end; part += PART_BYTES) {
            uint256 amount = Math.min(_amountAt(part), amountUsd6 - placedUsd6);
            amountsUsd6[_indexAt(part, amountsUsd6.length)] += amount;
            placedUsd6 += amount;
        }
    }

    /// @notice `amountUsd6`, capped at the sum of the voucher's parts.
    function allocated(Voucher memory voucher, uint256 amountUsd6) internal pure returns (uint256) {
        if (_isWhole(voucher)) return amountUsd6;
        uint256 sum = 0;
        for (uint256 part = voucher.parts; part != voucher.end; part += PART_BYTES) {
            sum += _amountAt(part);
        }
        return Math.min(sum, amountUsd6);
    }

    function _isWhole(Voucher memory voucher) private pure returns (bool) {
        return voucher.end - voucher.parts == 1;
    }

    function _indexAt(uint256 part, uint256 count) private pure returns (uint256 index) {
        assembly ("memory-safe") {
            index := byte(0, calldataload(part))
        }
        if (index >= count) revert IInferencePayments.InferencePayments_NoSuchPlace(index, count);
    }

    function _amountAt(uint256 part) private pure returns (uint256) {
        return _amountBefore(part + PART_BYTES);
    }

    /// @dev The 7 bytes that end at `end`.
    function _amountBefore(uint256 end) private pure returns (uint256 amountUsd6) {
        assembly ("memory-safe") {
            amountUsd6 := shr(200, calldataload(sub(end, BEFORE_BYTES)))
        }
    }
}
