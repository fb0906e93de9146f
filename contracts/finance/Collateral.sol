// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Epochs} from "../libraries/Epochs.sol";
import {IMetricsOracle} from "../oracle/interfaces/IMetricsOracle.sol";
import {ClusterSpec, IClusterRegistry} from "../registry/interfaces/IClusterRegistry.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {LendingLimit} from "./ILendingVault.sol";
import {Financing, Hardware, IVehicle} from "./IVehicle.sol";

/// @notice How much can be lent against a cluster's hardware. See LendingLimit.
library Collateral {
    using Math for uint256;

    uint256 internal constant MAX_LTV_BPS = 6500;
    uint256 internal constant TEST_VALID_SECONDS = 14 days;
    uint256 private constant BPS = 10_000;

    function lendableDown(IVehicle vehicle, IClusterRegistry registry, IMetricsOracle oracle, ClusterId id)
        internal
        view
        returns (uint256 amountUsd6, LendingLimit limit)
    {
        if (oracle.isStale(id)) return (0, LendingLimit.OracleStale);
        Hardware memory hardware = vehicle.hardware();
        if (block.timestamp > hardware.passedAt + TEST_VALID_SECONDS) return (0, LendingLimit.TestTooOld);

        // slither-disable-next-line unused-return
        (ClusterSpec memory spec,) = registry.specAt(id, Epochs.epochAt(block.timestamp));
        // GPUs can have been removed since the test.
        if (spec.gpuCount < hardware.acceptedGpus) hardware.acceptedGpus = spec.gpuCount;
        // slither-disable-next-line unused-return
        (uint256 firstEpoch,) = registry.epochRange(id);
        Financing memory financing = vehicle.financing();
        uint256 room = valueDown(hardware, spec.depreciationLifeSeconds, firstEpoch) * MAX_LTV_BPS / BPS;
        (amountUsd6, limit) = (room.saturatingSub(financing.debtUsd6), LendingLimit.LoanToValue);
        room = uint256(hardware.pricePaidUsd6).saturatingSub(financing.sharesSoldUsd6);
        room = (room * hardware.acceptedGpus / hardware.plannedGpus).saturatingSub(financing.lentUsd6);
        if (room < amountUsd6) (amountUsd6, limit) = (room, LendingLimit.HardwarePrice);
    }

    /// @dev What the accepted GPUs cost, written off in a straight line since the cluster went live.
    function valueDown(Hardware memory hardware, uint256 life, uint256 firstEpoch)
        internal
        view
        returns (uint256)
    {
        uint256 age = block.timestamp.saturatingSub(Epochs.startOf(firstEpoch));
        return uint256(hardware.pricePaidUsd6) * hardware.acceptedGpus * life.saturatingSub(age)
            / (life * hardware.plannedGpus);
    }
}
