// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IDisputes} from "../../../contracts/oracle/interfaces/IDisputes.sol";
import {ReportHeader} from "../../../contracts/oracle/interfaces/IMetricsOracle.sol";
import {IReporterRegistry, SignedReport} from "../../../contracts/oracle/interfaces/IReporterRegistry.sol";
import {ClusterFigures} from "../../../contracts/types/ClusterFigures.sol";
import {vm} from "../Vm.sol";
import {FaultsFixture} from "./FaultsFixture.sol";

/// @notice Four bonded reporters with the keys 1 to 4, and the real ReporterRegistry.
contract FaultsOfReporters is FaultsFixture {
    IReporterRegistry private reporters;

    function setUp() external {
        _build(true);
        _deliver();
        reporters =
            IReporterRegistry(_new("ReporterRegistry", abi.encode(address(0x7EA), authority, oracle, usd)));
        disputes = IDisputes(
            _new("Disputes", abi.encode(address(0x7EA), authority, registry, oracle, reporters, usd))
        );
        // Short for the deployment's wiring.
        authority.grantRole(0, address(reporters), 0);
        authority.grantRole(0, address(disputes), 0);
        address[] memory operators = new address[](4);
        for (uint256 i = 1; i <= 4; ++i) {
            address operator = operators[i - 1] = vm.addr(i);
            bytes memory possession = _sign(i, reporters.possessionDigest(operator, operator));
            _fund(operator, address(reporters), 10_000e6);
            vm.prank(operator);
            reporters.register(operator, possession, 10_000e6);
        }
        reporters.scheduleSet(operators);
        reporters.activate();
        oracle.setDisputeWindow(1 hours);
        _warp(time + 1 hours);
    }

    function _by(uint256 key, ReportHeader memory header, ClusterFigures[] memory figures)
        private
        view
        returns (SignedReport memory)
    {
        return SignedReport(header, figures, _sign(key, oracle.reportDigest(header, figures)));
    }

    /// @dev Reporter 4 does not sign.
    function _post(uint256 energyWh)
        private
        returns (ReportHeader memory header, ClusterFigures[] memory figures)
    {
        (header, figures) = _next(energyWh, GPUS);
        bytes32 digest = oracle.reportDigest(header, figures);
        oracle.postReport(header, figures, bytes.concat(_sign(1, digest), _sign(2, digest), _sign(3, digest)));
    }

    function test_postReport__reporters_slash_themselves__get_half_back_and_sign_on_without_a_bond()
        external
    {
        (ReportHeader memory header, ClusterFigures[] memory figures) = _next(1, GPUS);
        (, ClusterFigures[] memory others) = _next(2, GPUS);
        for (uint256 i = 1; i <= 3; ++i) {
            reporters.proveEquivocation(_by(i, header, figures), _by(i, header, others), 0, 0);
        }
        require(reporters.pay(address(this)) == 15_000e6);
        (header, figures) = _post(1e6);
        vm.prank(ALICE);
        disputes.refuteByHardware(header.root, cluster, header.epoch);
        disputes.rule(cluster, header.epoch, others[0], true);
        SignedReport memory evidence = _by(1, header, figures);
        vm.expectPartialRevert(IReporterRegistry.ReporterRegistry_NoBond.selector);
        disputes.penalise(cluster, header.epoch, evidence, 0);
    }

    function test_finalize__the_records_finalAt_passes__although_the_figures_are_refuted() external {
        (ReportHeader memory header,) = _post(1e6);
        disputes.refuteByHardware(header.root, cluster, header.epoch);
        _warp(time + 2 hours);
        require(oracle.report(header.root).finalAt < time && oracle.finalize(cluster, 1) == 0);
    }
}
