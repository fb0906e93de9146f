// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ClusterId} from "../../types/ClusterId.sol";

/// @title ICapitalBook
/// @notice Where a retired cluster's proceeds are divided among the holders on its closed books.
interface ICapitalBook {
    /// @notice Credit `owner` with the capital earned by their current balance, before the balance changes.
    /// @dev Caller: anyone. It moves no money, and does not revert if there is nothing to credit.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param owner The sender or the receiver of a move. The share calls this for both.
    function settle(ClusterId clusterId, address owner) external;
}
