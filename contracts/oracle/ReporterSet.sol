// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

/// @notice An immutable list of reporters, stored as this account's code. A report reads the whole list for little more
///         than one cold slot. One slot per reporter would cost 2,100 gas per signature.
/// @dev The code is `abi.encode(address[])`. Its first byte is zero, the STOP instruction, so calling the account does
///      nothing.
contract ReporterSet {
    constructor(address[] memory reporters) {
        bytes memory list = abi.encode(reporters);
        assembly ("memory-safe") {
            return(add(list, 0x20), mload(list))
        }
    }
}

/// @notice The reporters that `set` keeps, in their order; none if there is no set.
/// @dev As `abi.decode(set.code, (address[]))`, without checking each address again.
function members(ReporterSet set) view returns (address[] memory list) {
    uint256 size = address(set).code.length;
    if (size == 0) return list;
    assembly ("memory-safe") {
        // After the offset word (0x20) come the length and the elements, which is the layout of a memory array.
        list := mload(0x40)
        extcodecopy(set, list, 0x20, sub(size, 0x20))
        mstore(0x40, add(list, sub(size, 0x20)))
    }
}
