// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ClusterId} from "../../types/ClusterId.sol";

/// @title ILimitedShare
/// @notice All that the holding rules need to know of a share token.
interface ILimitedShare {
    /// @notice The cluster that the token is a fraction of.
    function clusterId() external view returns (ClusterId);

    /// @notice Shares in issue, in the smallest unit.
    function totalSupply() external view returns (uint256);

    /// @notice All shares of one wallet, including frozen and encumbered ones, in the smallest unit.
    /// @param owner One of the wallets over which an investor's holding is added up.
    function balanceOf(address owner) external view returns (uint256);
}
