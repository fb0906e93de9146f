// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ClusterId} from "../../types/ClusterId.sol";

/// @title ITranche
/// @notice A lender's claim on a cluster's income, as the Waterfall sees it.
interface ITranche {
    /// @notice The cluster whose income serves the tranche.
    function clusterId() external view returns (ClusterId);

    /// @notice Total interest and principal that has fallen due up to `timestamp`, paid or not, in 10⁻⁶ dollars. Time
    ///         alone never lowers it, but a direct repayment or the end of a cash sweep can. The Waterfall assigns
    ///         income up to this total before it pays any junior level. If this call reverts, so does the distribution:
    ///         a junior is never paid before the senior claim is known. Once the cluster is retired, all outstanding
    ///         debt is due, and the holders get no sale proceeds until it is assigned (see ICapitalProceeds).
    /// @param timestamp A Unix second. The Waterfall and CapitalProceeds pass the block's time.
    function serviceDueUsd6(uint256 timestamp) external view returns (uint256);
}
