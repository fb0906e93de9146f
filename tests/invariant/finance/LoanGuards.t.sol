// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Facility} from "../../../contracts/finance/Facility.sol";
import {ILendingVault, LendingSystem} from "../../../contracts/finance/ILendingVault.sol";
import {Vice} from "../../../contracts/mocks/HostileUsd.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {vm} from "../Vm.sol";
import {LoanFixture} from "./LoanFixture.sol";

/// @notice Mistakes in deploying a facility, and the largest loan that it allows.
contract LoanGuardsTest is LoanFixture {
    function setUp() external {
        _build();
    }

    function test_constructor__limits_out_of_range__are_refused() external {
        bytes4 outOfRange = ILendingVault.Facility_TermOutOfRange.selector;
        vm.expectRevert(abi.encodeWithSelector(outOfRange, "principalLimitUsd6", 1e17 + 1, 1e6, 1e17));
        this.deploy(address(vehicle), CLUSTER, 1e17 + 1, 0);
        vm.expectRevert(abi.encodeWithSelector(outOfRange, "rateLimitBps", 10_001, 0, 10_000));
        this.deploy(address(vehicle), CLUSTER, 1e6, 10_001);
    }

    function test_constructor__without_vehicle_share_or_six_decimals__is_refused() external {
        vm.expectRevert(abi.encodeWithSelector(ILendingVault.Facility_ZeroAddress.selector));
        this.deploy(address(0), CLUSTER, 1e6, 0);
        ClusterId bare = registry.registerCluster(address(this), 1e6, _spec());
        vm.expectRevert(abi.encodeWithSelector(ILendingVault.Facility_NoShare.selector, bare));
        this.deploy(address(vehicle), bare, 1e6, 0);
        usd.setVice(Vice.OtherDecimals);
        vm.expectRevert(
            abi.encodeWithSelector(ILendingVault.Facility_UnsupportedStablecoin.selector, usd, 18, 6)
        );
        this.deploy(address(vehicle), CLUSTER, 1e6, 0);
    }

    function test_loan__largest_principal_and_rate__is_repaid_to_the_unit() external {
        vehicle.setHardware(64, 64, uint40(time), 1e18, 0);
        _openLinear(senior, 1e17, 10_000, 1);
        _lend(senior, ALICE, 1e17);
        _warp(time + 3650 days);
        _serve(senior, 5e17);
        require(_repay(senior, BOB, 5.1e17) == 5.1e17 && senior.loan().principalUsd6 == 0.9e17);
        require(_repay(senior, BOB, 1e18) == 0.9e17 && senior.debtUsd6() == 0);
        require(senior.claim(ALICE) == 11e17);
        require(senior.claimedUsd6(ALICE) == 11e17 && senior.loan().claimedUsd6 == 11e17);
        vm.expectRevert(abi.encodeWithSelector(ILendingVault.Facility_NothingToClaim.selector, ALICE));
        senior.claim(ALICE);
    }

    function deploy(address vehicle_, ClusterId clusterId, uint256 principalUsd6, uint256 rateBps) external {
        LendingSystem memory system =
            LendingSystem(authority, registry, senior.IDENTITIES(), senior.ORACLE(), waterfall, usd);
        new Facility("Loan", "LOAN", vehicle_, clusterId, principalUsd6, rateBps, system);
    }
}
