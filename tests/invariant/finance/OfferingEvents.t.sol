// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {Refusal} from "../../../contracts/compliance/interfaces/IHoldingRules.sol";
import {IOffering, OfferingTerms, OfferingTotals} from "../../../contracts/finance/IOffering.sol";
import {IVehicle, Office} from "../../../contracts/finance/IVehicle.sol";
import {
    ClusterSpec,
    ClusterStatus,
    IClusterRegistry
} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {vm} from "../Vm.sol";
import {FinanceFixture} from "./FinanceFixture.sol";

/// @notice The events of Offering and Vehicle with all its fields. Pages and statements are built from them.
contract OfferingEventsTest is FinanceFixture {
    address private constant ALICE = address(0xA11CE);
    address private constant BOB = address(0xB0B0);

    function setUp() external {
        _deploy();
        _found(_charter(), _terms());
    }

    function test_constitute__any_terms__publishes_them() external {
        _register();
        vm.expectEmit(address(vehicle));
        emit IVehicle.VehicleConstituted(cluster, new address[](0), _charter());
        vm.expectEmit(address(offering));
        emit IOffering.SharesOffered(cluster, address(vehicle), GPUS, _terms());
        _constitute(new address[](0), _charter(), _terms());
        require(keccak256(abi.encode(offering.termsOf(cluster))) == keccak256(abi.encode(_terms())));
    }

    function test_subscribe__for_another_who_withdraws__logs_both_with_totals() external {
        _subscribe(_admit(BOB), 100);
        _subscribe(_admit(ALICE), 20);
        _fund(address(offering), 30 * PRICE);
        vm.expectEmit(address(offering));
        emit IOffering.SharesSubscribed(cluster, ALICE, address(this), 30, 150);
        _expectTransfer(address(this), address(offering), 30 * PRICE);
        offering.subscribe(cluster, ALICE, 30);
        vm.expectEmit(address(offering));
        emit IOffering.SubscriptionWithdrawn(cluster, ALICE, 50, 100);
        vm.prank(ALICE);
        offering.withdraw(cluster);
        require(offering.totalsOf(cluster).subscribers == 1);
    }

    function test_allot__one_investor_refused__logs_each_outcome() external {
        _subscribe(_admit(ALICE), 6400);
        _subscribe(_admit(BOB), 100);
        _subscribe(_admit(STRANGER), 10);
        _warp(CLOSES);
        _attest(STRANGER, uint128(uint160(STRANGER)), 840, DELIVER_BY);
        _allot(ALICE);
        vm.expectEmit(address(offering));
        emit IOffering.SharesAllotted(cluster, BOB, BOB, 100, 6500);
        vm.expectEmit(address(share));
        emit IERC20.Transfer(address(0), BOB, 100 * SHARE);
        _allot(BOB);
        vm.expectEmit(address(offering));
        emit IOffering.AllotmentRefused(cluster, STRANGER, Refusal.CountryExcluded, 840);
        _allot(STRANGER);
    }

    function test_refund__money_returned_twice__logs_amounts_and_totals() external {
        _sell();
        offering.release(cluster);
        _warp(DELIVER_BY);
        _fund(address(offering), 60_000e6);
        offering.giveBack(cluster, 40_000e6);
        offering.refund(cluster, ALICE);
        vm.expectEmit(address(offering));
        emit IOffering.MoneyReturned(cluster, address(this), 20_000e6, 60_000e6);
        _expectTransfer(address(this), address(offering), 20_000e6);
        offering.giveBack(cluster, 20_000e6);
        vm.prank(ALICE);
        share.setPayee(STRANGER);
        vm.expectEmit(address(offering));
        emit IOffering.InvestorRefunded(cluster, ALICE, STRANGER, 10_000e6, 350_000e6);
        _expectTransfer(address(offering), STRANGER, 10_000e6);
        offering.refund(cluster, ALICE);

        OfferingTotals memory expected = OfferingTotals({
            vehicle: address(vehicle),
            subscribers: 2,
            subscribedShares: 12_800,
            issuedShares: 12_800,
            plannedGpus: GPUS,
            acceptedGpus: 0,
            releasedUsd6: 640_000e6,
            returnedUsd6: 60_000e6,
            refundedUsd6: 350_000e6,
            dueUsd6: 640_000e6,
            escrowUsd6: 350_000e6
        });
        require(keccak256(abi.encode(offering.totalsOf(cluster))) == keccak256(abi.encode(expected)));
    }

    function test_offering__amended_and_cancelled__logs_old_and_new() external {
        vm.expectEmit(address(offering));
        emit IOffering.OfferingPayeeChanged(cluster, SUPPLIER, BOB);
        vm.prank(address(vehicle));
        offering.changePayee(cluster, BOB);
        vm.expectEmit(address(offering));
        emit IOffering.DeliveryPostponed(cluster, DELIVER_BY, DELIVER_BY + 1);
        vm.prank(address(vehicle));
        offering.postpone(cluster, uint40(DELIVER_BY + 1));
        OfferingTerms memory terms = offering.termsOf(cluster);
        require(terms.payee == BOB && terms.deliverBy == DELIVER_BY + 1);
        vm.expectEmit(address(offering));
        emit IOffering.OfferingCancelled(cluster, SPONSOR);
        vm.prank(SPONSOR);
        offering.cancel(cluster);
    }

    function test_accept__exactly_95_percent_available__logs_test_and_payment() external {
        _sell();
        offering.release(cluster);
        ClusterSpec memory spec = _spec();
        (spec.gpuSetRoot, spec.gpuCount) = (bytes32(uint256(2)), 40);
        uint32 epoch = uint32(time / 1 hours);
        vm.prank(TRUSTEE);
        vehicle.scheduleSpec(epoch + 1, spec);
        vm.expectEmit(address(vehicle));
        emit IVehicle.HardwareInstalled(cluster, TRUSTEE, "certificate");
        vm.expectEmit(address(registry));
        emit IClusterRegistry.ClusterStatusChanged(
            cluster, address(vehicle), ClusterStatus.Funding, ClusterStatus.Live
        );
        vm.prank(TRUSTEE);
        vehicle.goLive("certificate");
        _report(TEST_EPOCHS, 38);
        vm.expectEmit(address(vehicle));
        emit IVehicle.HardwareTested(cluster, true, epoch, epoch + 4, 40, 38 * 4 hours);
        vm.expectEmit(address(offering));
        emit IOffering.HardwareAccepted(cluster, 40);
        vehicle.accept();
        vm.expectEmit(address(offering));
        emit IOffering.MoneyReleased(cluster, SUPPLIER, 400_000e6, 1_040_000e6);
        _expectTransfer(address(offering), SUPPLIER, 400_000e6);
        offering.release(cluster);
    }

    function test_recordAccepted__any_count__only_rises_to_the_plan_and_only_while_sold() external {
        _expectAccepted(10, 0, 0);
        _sell();
        _expectAccepted(10, 10, 1);
        _expectAccepted(10, 10, 0);
        _expectAccepted(9, 10, 0);
        _expectAccepted(GPUS + 1, GPUS, 1);
    }

    function _expectAccepted(uint256 gpus, uint256 accepted, uint64 events) private {
        vm.expectEmit(address(offering), events);
        emit IOffering.HardwareAccepted(cluster, accepted);
        vm.prank(address(vehicle));
        offering.recordAccepted(cluster, gpus);
        require(offering.totalsOf(cluster).acceptedGpus == accepted, "another count");
    }

    function test_act__new_sponsor__logs_consent_and_call() external {
        bytes memory data = abi.encodeCall(IVehicle.changeSponsor, (BOB));
        bytes32 callId = keccak256(abi.encode(vehicle, data));
        _consent(address(governor), address(vehicle), data);
        _consent(SPONSOR, address(vehicle), data);
        vm.expectEmit(address(vehicle));
        emit IVehicle.ConsentChanged(callId, Office.Trustee, TRUSTEE, true, address(vehicle), data);
        _consent(TRUSTEE, address(vehicle), data);
        vm.expectEmit(address(vehicle));
        emit IVehicle.CallMade(callId, address(this), address(vehicle), data);
        vm.expectEmit(address(vehicle));
        emit IVehicle.SponsorChanged(SPONSOR, BOB);
        vehicle.act(address(vehicle), data);
    }

    function _fund(address spender, uint256 amountUsd6) private {
        usd.mint(address(this), amountUsd6);
        usd.approve(spender, amountUsd6);
    }
}
