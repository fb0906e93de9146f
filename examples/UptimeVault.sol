// SPDX-License-Identifier: MIT
pragma solidity ^0.8.24;

import {IMetricsOracle} from "rackstream/oracle/interfaces/IMetricsOracle.sol";
import {IClusterShare} from "rackstream/share/interfaces/IClusterShare.sol";
import {MeterReading} from "rackstream/types/MeterReading.sol";

/// @notice An example that holds a cluster's shares for its owner, and reads the cluster's uptime.
contract UptimeVault {
    IMetricsOracle public immutable ORACLE;
    IClusterShare public immutable SHARE;
    address public immutable OWNER = msg.sender;

    MeterReading private _previous;

    error UptimeVault_NotTheOwner(address caller);

    constructor(IMetricsOracle oracle, IClusterShare share) {
        ORACLE = oracle;
        SHARE = share;
        share.setPayee(msg.sender);
    }

    /// @notice The cluster's uptime since it went live, in 1/10,000, rounded down.
    function uptimeBps() external view returns (uint256) {
        MeterReading memory meters = ORACLE.reading(SHARE.clusterId());
        if (meters.contractedGpuSeconds == 0) return 0;
        return uint256(meters.availableGpuSeconds) * 10_000 / meters.contractedGpuSeconds;
    }

    /// @notice The uptime and paid utilisation of the hours since the last call, in 1/10,000, rounded down.
    function measure() external returns (uint256 upBps, uint256 paidBps) {
        MeterReading memory meters = ORACLE.reading(SHARE.clusterId());
        uint256 all = meters.contractedGpuSeconds - _previous.contractedGpuSeconds;
        if (all == 0) return (0, 0);
        upBps = uint256(meters.availableGpuSeconds - _previous.availableGpuSeconds) * 10_000 / all;
        paidBps = uint256(meters.billableGpuSeconds - _previous.billableGpuSeconds) * 10_000 / all;
        _previous = meters;
    }

    /// @notice Pay the shares' income to the owner.
    function claim() external returns (uint256 amountUsd6) {
        return SHARE.claim();
    }

    /// @notice Give the shares to the owner, who must be admitted.
    function withdraw() external returns (bool) {
        if (msg.sender != OWNER) revert UptimeVault_NotTheOwner(msg.sender);
        return SHARE.transfer(OWNER, SHARE.balanceOf(address(this)));
    }
}
