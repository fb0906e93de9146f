// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Powers} from "../../../contracts/access/Powers.sol";
import {ReportHeader} from "../../../contracts/oracle/interfaces/IMetricsOracle.sol";
import {ClusterShare} from "../../../contracts/share/ClusterShare.sol";
import {ClusterFigures} from "../../../contracts/types/ClusterFigures.sol";
import {FaultsFixture} from "../faults/FaultsFixture.sol";
import {vm} from "../Vm.sol";

/// @notice The whole system, with a cluster that has run for TEST_EPOCHS and whose operator can change.
abstract contract OperatorsFixture is FaultsFixture {
    /// @dev The contracted cost of an hour, and the energy cost of one at 40 kWh.
    uint256 internal constant HOUR_USD6 = GPUS * 0.3e6;
    uint256 internal constant ENERGY_USD6 = 6e6;

    function setUp() external {
        _buildWhole();
        _deliver();
    }

    /// @dev A cluster without an offering, which pays the contracted rate for all time. Its first hour is next.
    function _plain() internal {
        cluster = _otherCluster();
        _launch();
    }

    function _launch() internal {
        share = ClusterShare(registry.cluster(cluster).share);
        registry.openFunding(cluster);
        (address[] memory holders, uint256[] memory amounts) = (new address[](1), new uint256[](1));
        (holders[0], amounts[0]) = (ALICE, 12_800 * SHARE);
        share.issue(holders, amounts);
        _appoint(OPERATOR);
        registry.goLive(cluster);
    }

    function _role() internal view returns (uint64) {
        return Powers.over(Powers.OPERATOR, cluster);
    }

    function _appoint(address operator) internal {
        vm.prank(registry.issuerOf(cluster));
        authority.grantRole(_role(), operator, 0);
    }

    function _dismiss(address operator) internal {
        vm.prank(registry.issuerOf(cluster));
        authority.revokeRole(_role(), operator);
    }

    function _replace(address previous, address next) internal {
        _appoint(next);
        _dismiss(previous);
    }

    /// @dev Reports the next `epochs`, with all GPUs available.
    function meter(uint256 epochs, uint256 energyWh) external {
        for (uint256 i = 0; i < epochs; ++i) {
            (ReportHeader memory header, ClusterFigures[] memory figures) = _next(energyWh, GPUS);
            _warp(Math.max(time, (uint256(header.epoch) + 1) * 1 hours));
            oracle.postReport(header, figures, _sign(REPORTER_KEY, oracle.reportDigest(header, figures)));
        }
    }

    function _pay(uint256 amountUsd6) internal {
        _earn(amountUsd6);
        waterfall.distribute(cluster);
    }

    /// @return All that `operator` has withdrawn.
    function _withdraws(address operator) internal returns (uint256) {
        bytes memory data = abi.encodeCall(waterfall.withdrawOperatingCost, (cluster, operator));
        _try(operator, address(waterfall), data);
        return usd.balanceOf(operator);
    }
}
