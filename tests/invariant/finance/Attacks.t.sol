// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IOffering, OfferingState} from "../../../contracts/finance/IOffering.sol";
import {IVehicle} from "../../../contracts/finance/IVehicle.sol";
import {ClusterSpec, IClusterRegistry} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {vm} from "../Vm.sol";
import {FinanceFixture} from "./FinanceFixture.sol";

/// @notice What somebody could try. The numbers are those of this folder's README.
contract AttacksTest is FinanceFixture {
    function setUp() external {
        _deploy();
        _found(_charter(), _terms());
    }

    /// @dev Attack 1.
    function test_attack__dearer_operator__the_trustee_alone_cannot_pass_the_cap() external {
        ClusterSpec memory spec = _spec();
        spec.contractedRateUsd6PerGpuHour = 350_001;
        vm.expectRevert(
            abi.encodeWithSelector(
                IVehicle.Vehicle_TermOutOfRange.selector, "contractedRateUsd6PerGpuHour", 350_001, 0, 350_000
            )
        );
        vm.prank(TRUSTEE);
        vehicle.scheduleSpec(uint32(time / 1 hours + 200), spec);
    }

    /// @dev Attack 2.
    function test_attack__friends_fill_the_soft_cap__only_issued_shares_count() external {
        address alice = _admit(address(0xA11CE));
        address friend = _admit(address(0xF1));
        _subscribe(alice, 6390);
        _subscribe(friend, 10);
        identities.revokeWallet(friend);
        _warp(CLOSES);
        _allot(alice);
        _allot(friend);
        _warp(CLOSES + 7 days);
        require(offering.stateOf(cluster) == OfferingState.Failed);
        offering.refund(cluster, alice);
        require(usd.balanceOf(alice) == 6390 * PRICE);
    }

    /// @dev Attack 3.
    function test_attack__hard_cap_filled_and_withdrawn__not_in_the_last_two_days() external {
        address alice = _admit(address(0xA11CE));
        _subscribe(alice, 8000);
        _warp(CLOSES - 2 days);
        vm.expectRevert(
            abi.encodeWithSelector(IOffering.Offering_TooLateToWithdraw.selector, CLOSES - 2 days)
        );
        vm.prank(alice);
        offering.withdraw(cluster);
    }

    /// @dev Attack 10.
    function test_attack__vehicle_replaced__the_payee_is_not_paid_and_refunds_go_on() external {
        (address alice, address bob) = _sell();
        _replaceVehicle(STRANGER);
        require(offering.releasableUsd6(cluster) == 0);
        bytes memory replaced =
            abi.encodeWithSelector(IOffering.Offering_VehicleReplaced.selector, cluster, address(vehicle));
        vm.expectRevert(replaced);
        offering.release(cluster);
        vm.expectRevert(
            abi.encodeWithSelector(IOffering.Offering_NotTheVehicle.selector, STRANGER, address(vehicle))
        );
        vm.prank(STRANGER);
        offering.changePayee(cluster, STRANGER);

        vm.prank(alice);
        offering.cancel(cluster);
        offering.refund(cluster, alice);
        offering.refund(cluster, bob);
        require(usd.balanceOf(alice) == 640_000e6 && usd.balanceOf(bob) == 640_000e6);
    }

    /// @dev Attack 11.
    function test_attack__shares_without_money__nobody_but_the_offering_issues() external {
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_NotTheOffering.selector, SPONSOR));
        vm.prank(SPONSOR);
        vehicle.issue(SPONSOR, SHARE);
    }

    /// @dev Attack 12.
    function test_attack__allotment_with_too_little_gas__refuses_nobody() external {
        address alice = _admit(address(0xA11CE));
        _subscribe(alice, 6400);
        _warp(CLOSES);
        address[] memory investors = new address[](1);
        investors[0] = alice;
        for (uint256 gas_ = 20_000; gas_ < 400_000; gas_ += 7000) {
            uint256 snapshot = vm.snapshotState();
            vm.prank(STRANGER);
            (bool done,) =
                address(offering).call{gas: gas_}(abi.encodeCall(offering.allot, (cluster, investors)));
            require(done == (share.balanceOf(alice) == 6400 * SHARE), "somebody was skipped for lack of gas");
            vm.revertToState(snapshot);
        }
    }

    /// @dev Attack 13.
    function test_attack__cancel_after_delivery__the_supplier_keeps_its_claim() external {
        _sell();
        _install(GPUS);
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_TooLateToCancel.selector, cluster, 0));
        vm.prank(TRUSTEE);
        offering.cancel(cluster);
    }

    /// @dev Attack 14.
    function test_attack__test_restarted_early__is_refused() external {
        _sell();
        _install(GPUS);
        _report(TEST_EPOCHS - 1, GPUS);
        uint32 last = vehicle.testEndsWith();
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_TestRunning.selector, last - 1, last));
        vm.prank(STRANGER);
        vehicle.accept();
    }

    /// @dev Attack 15.
    function test_attack__lock_up_evaded__shares_cannot_be_sent_before_the_delivery() external {
        (address alice, address bob) = _sell();
        require(!share.canTransfer(alice, bob, SHARE));
        _install(GPUS);
        require(!share.canTransfer(alice, bob, SHARE));
        _test(GPUS);
        require(share.canTransfer(alice, bob, SHARE));
    }

    /// @dev Attack 16. The Waterfall may have read the specification of the cluster's first epoch.
    function test_attack__first_specification_withdrawn__is_refused() external {
        _sell();
        ClusterSpec memory spec = _spec();
        spec.gpuSetRoot = bytes32(uint256(2));
        uint32 next = uint32(time / 1 hours + 2);
        vm.prank(TRUSTEE);
        vehicle.scheduleSpec(next, spec);
        _warp((uint256(next) - 1) * 1 hours);
        vm.prank(TRUSTEE);
        vehicle.goLive(0);
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_SpecInUse.selector, next));
        vm.prank(TRUSTEE);
        vehicle.withdrawSpec();
        vm.expectPartialRevert(IVehicle.Vehicle_CallNotAllowed.selector);
        vm.prank(SPONSOR);
        vehicle.consent(address(registry), abi.encodeCall(IClusterRegistry.withdrawSpec, (cluster)), true);
    }
}
