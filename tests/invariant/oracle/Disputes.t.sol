// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20Metadata} from "@openzeppelin/contracts/token/ERC20/extensions/IERC20Metadata.sol";
import {Authority} from "../../../contracts/access/Authority.sol";
import {TestUsd} from "../../../contracts/mocks/TestUsd.sol";
import {Disputes} from "../../../contracts/oracle/Disputes.sol";
import {IDisputes} from "../../../contracts/oracle/interfaces/IDisputes.sol";
import {IMetricsOracle} from "../../../contracts/oracle/interfaces/IMetricsOracle.sol";
import {IReporterRegistry} from "../../../contracts/oracle/interfaces/IReporterRegistry.sol";
import {ClusterSpec, IClusterRegistry} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {ClusterFigures} from "../../../contracts/types/ClusterFigures.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {vm} from "../Vm.sol";

/// @notice An oracle with one posted hour, and the registry of a cluster whose GPUs draw up to 1,000 W.
contract PostedHour {
    ClusterFigures public figures;

    function post(uint256 energyWh, uint256 contractedGpuSeconds) external {
        figures = ClusterFigures.wrap(1 << 160 | energyWh << 128 | contractedGpuSeconds << 96);
    }

    function hold(bytes32, ClusterId, uint32) external view returns (ClusterFigures, bool) {
        return (figures, false);
    }

    function postedFigures(ClusterId, uint32) external view returns (ClusterFigures, uint256, bool) {
        return (figures, 0, true);
    }

    function markRefuted(ClusterId, uint32) external {}

    function settle(ClusterId, uint32, ClusterFigures) external {}

    function specAt(ClusterId, uint256) external pure returns (ClusterSpec memory spec, uint32) {
        spec.gpuMaxPowerWatts = 1000;
        return (spec, 0);
    }
}

/// @notice The exact limit of a refutation, and what its settlement reports.
contract DisputesTest {
    ClusterId private constant CLUSTER = ClusterId.wrap(1);
    uint32 private constant EPOCH = 500_000;
    bytes32 private constant ROOT = "root";

    PostedHour private hour;
    Disputes private disputes;

    function setUp() external {
        hour = new PostedHour();
        disputes = new Disputes(
            address(0x7EA),
            new Authority(address(this)),
            IClusterRegistry(address(hour)),
            IMetricsOracle(address(hour)),
            IReporterRegistry(address(0)),
            IERC20Metadata(address(new TestUsd()))
        );
    }

    /// @dev Contracted time is rounded down, so the GPUs may have drawn power for up to a second more.
    function test_refuteByHardware__any_contracted_time__allows_exactly_one_more_second(uint24 contracted)
        external
    {
        uint256 limitWh = (uint256(contracted) + 1) * 1000 / 3600;
        hour.post(limitWh, contracted);
        vm.expectRevert(abi.encodeWithSelector(IDisputes.Disputes_WithinHardware.selector, limitWh, limitWh));
        disputes.refuteByHardware(ROOT, CLUSTER, EPOCH);

        hour.post(limitWh + 1, contracted);
        disputes.refuteByHardware(ROOT, CLUSTER, EPOCH);
    }

    function test_lapse__refuted__reports_the_posted_figures_and_the_blame() external {
        hour.post(2000, 3600);
        ClusterFigures posted = hour.figures();
        disputes.refuteByHardware(ROOT, CLUSTER, EPOCH);
        vm.warp(disputes.dispute(CLUSTER, EPOCH).deadlineAt);

        vm.expectEmit(address(disputes));
        emit IDisputes.DisputeSettled(CLUSTER, EPOCH, posted, posted.silence(), true, false);
        disputes.lapse(CLUSTER, EPOCH);
    }
}
