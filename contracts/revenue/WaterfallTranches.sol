// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Powers} from "../access/Powers.sol";
import {ClusterStatus} from "../registry/interfaces/IClusterRegistry.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {ITranche} from "./interfaces/ITranche.sol";
import {IWaterfall} from "./interfaces/IWaterfall.sol";
import {WaterfallCosts} from "./WaterfallCosts.sol";

/// @notice The Waterfall's part that keeps the lenders' accounts.
abstract contract WaterfallTranches is WaterfallCosts {
    /// @notice Maximum number of tranches a cluster can have: they are read at every distribution.
    uint256 public constant MAX_TRANCHES = 4;

    struct TrancheAccount {
        ITranche tranche;
        uint64 assigned;
        uint64 paid;
    }

    mapping(ClusterId clusterId => TrancheAccount[]) private _tranches;

    /// @inheritdoc IWaterfall
    function appendTranche(ClusterId clusterId, address tranche)
        external
        onlyPower(Powers.ISSUER, clusterId)
    {
        if (_statusOf(clusterId) != ClusterStatus.Proposed) {
            revert Waterfall_TooLateForDebt(clusterId);
        }
        TrancheAccount[] storage accounts = _tranches[clusterId];
        uint256 count = accounts.length;
        if (count == MAX_TRANCHES) revert Waterfall_TooManyTranches(clusterId, MAX_TRANCHES);
        for (uint256 i; i < count; ++i) {
            if (address(accounts[i].tranche) == tranche) revert Waterfall_TrancheKnown(tranche);
        }
        ClusterId of_ = ITranche(tranche).clusterId();
        if (of_ != clusterId) revert Waterfall_TrancheOfAnotherCluster(tranche, of_, clusterId);
        accounts.push(TrancheAccount({tranche: ITranche(tranche), assigned: 0, paid: 0}));
        emit TrancheAppended(clusterId, tranche, count);
    }

    function _trancheAccount(ClusterId clusterId, address tranche)
        internal
        view
        returns (TrancheAccount storage)
    {
        TrancheAccount[] storage accounts = _tranches[clusterId];
        uint256 count = accounts.length;
        for (uint256 i; i < count; ++i) {
            if (address(accounts[i].tranche) == tranche) return accounts[i];
        }
        revert Waterfall_NotATranche(clusterId, tranche);
    }

    /// @dev Assigns each tranche its unassigned debt service, by seniority.
    function _assignTranches(ClusterId clusterId, uint256 left) internal returns (uint256 assignedUsd6) {
        TrancheAccount[] storage accounts = _tranches[clusterId];
        uint256 count = accounts.length;
        for (uint256 i; i < count; ++i) {
            TrancheAccount storage account = accounts[i];
            uint256 due = account.tranche.serviceDueUsd6(block.timestamp);
            uint256 assigned = account.assigned;
            uint256 taken = due > assigned ? Math.min(left - assignedUsd6, due - assigned) : 0;
            if (taken == 0) continue;
            assignedUsd6 += taken;
            account.assigned = uint64(assigned + taken);
            emit TrancheAssigned(clusterId, address(account.tranche), taken, assigned + taken);
        }
    }

    function _tranchesPaid(ClusterId clusterId) internal view returns (uint256 paid) {
        TrancheAccount[] storage accounts = _tranches[clusterId];
        for (uint256 i; i < accounts.length; ++i) {
            paid += accounts[i].paid;
        }
    }

    /// @inheritdoc IWaterfall
    function tranches(ClusterId clusterId)
        external
        view
        returns (address[] memory tranches_, uint256[] memory assignedUsd6, uint256[] memory paidUsd6)
    {
        TrancheAccount[] storage accounts = _tranches[clusterId];
        uint256 count = accounts.length;
        tranches_ = new address[](count);
        assignedUsd6 = new uint256[](count);
        paidUsd6 = new uint256[](count);
        for (uint256 i; i < count; ++i) {
            tranches_[i] = address(accounts[i].tranche);
            assignedUsd6[i] = accounts[i].assigned;
            paidUsd6[i] = accounts[i].paid;
        }
    }
}
