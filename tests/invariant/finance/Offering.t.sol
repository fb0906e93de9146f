// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IAccessManager} from "@openzeppelin/contracts/access/manager/IAccessManager.sol";
import {Refusal} from "../../../contracts/compliance/interfaces/IHoldingRules.sol";
import {IOffering, OfferingState, OfferingTerms} from "../../../contracts/finance/IOffering.sol";
import {ClusterStatus} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {vm} from "../Vm.sol";
import {FinanceFixture} from "./FinanceFixture.sol";

/// @notice What investors can do, what the payee gets, and what is refused.
contract OfferingTest is FinanceFixture {
    function setUp() external {
        _deploy();
        _found(_charter(), _terms());
    }

    function test_offering__sold_delivered_and_accepted__everybody_has_what_was_promised() external {
        (address alice, address bob) = _sell();
        require(share.balanceOf(alice) == 6400 * SHARE && share.balanceOf(bob) == 6400 * SHARE);
        require(offering.stateOf(cluster) == OfferingState.Sold, "all shares are issued");

        offering.release(cluster);
        require(usd.balanceOf(SUPPLIER) == 640_000e6, "half is due on order");

        _install(GPUS);
        require(registry.statusOf(cluster) == ClusterStatus.Live);
        require(_test(63), "one dead GPU of 64 does not matter");
        require(offering.releasableUsd6(cluster) == 640_000e6);
        offering.release(cluster);
        require(usd.balanceOf(SUPPLIER) == 1_280_000e6, "the rest is due when the GPUs are accepted");
        require(offering.totalsOf(cluster).escrowUsd6 == 0 && usd.balanceOf(address(offering)) == 0);

        vm.prank(alice);
        require(share.transfer(bob, 1000 * SHARE), "the lock-up ended with the delivery");
        _warp(SETTLES);
        require(offering.stateOf(cluster) == OfferingState.Settled);
        require(offering.refundableUsd6(cluster, alice) == 0);
    }

    function test_release__half_of_the_gpus__half_of_the_rest_and_the_other_half_to_subscribers() external {
        (address alice, address bob) = _sell();
        _install(32);
        require(_test(32), "32 of 32 work");
        offering.release(cluster);
        require(usd.balanceOf(SUPPLIER) == 960_000e6, "three quarters are due");

        _warp(SETTLES);
        offering.refund(cluster, alice);
        offering.refund(cluster, bob);
        require(usd.balanceOf(alice) == 160_000e6 && usd.balanceOf(bob) == 160_000e6, "the rest comes back");
        require(share.balanceOf(alice) == 6400 * SHARE, "the shares stay");
        require(usd.balanceOf(address(offering)) == 0);
    }

    function test_release__due_and_not_paid_by_the_deadline__stays_due() external {
        (address alice,) = _sell();
        _install(GPUS);
        _test(GPUS);
        _warp(SETTLES + 1);
        require(offering.refundableUsd6(cluster, alice) == 0, "nobody takes what the supplier has earned");
        require(offering.releasableUsd6(cluster) == 1_280_000e6);
        require(offering.release(cluster) == 1_280_000e6);
    }

    function test_release__nothing_new_due__is_refused() external {
        _sell();
        offering.release(cluster);
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_NothingToRelease.selector, cluster));
        offering.release(cluster);
    }

    function test_subscribe__investor_whom_the_rules_refuse__is_told_why() external {
        address alice = _admit(address(0xA11CE));
        _expectRefused(alice, 9, Refusal.ReceiverBelowMinimum, 10 * SHARE);
        _expectRefused(alice, 8001, Refusal.ReceiverAboveMaximum, 8000 * SHARE);
        _attest(address(0x1), 7, 840, START + 3650 days);
        _expectRefused(address(0x1), 10, Refusal.CountryExcluded, 840);
        _expectRefused(address(0x2), 10, Refusal.ReceiverNotAttested, 0);

        _expectRefused(_admit(address(share)), 10, Refusal.ReceiverNotAttested, 0);

        _subscribe(alice, 8000);
        vm.expectRevert(
            abi.encodeWithSelector(
                IOffering.Offering_InvestorRefused.selector,
                alice,
                8001,
                Refusal.ReceiverAboveMaximum,
                8000 * SHARE
            )
        );
        offering.subscribe(cluster, alice, 1);
    }

    function _expectRefused(address investor, uint256 shares, Refusal refusal, uint256 limit) private {
        vm.expectRevert(
            abi.encodeWithSelector(
                IOffering.Offering_InvestorRefused.selector, investor, shares, refusal, limit
            )
        );
        offering.subscribe(cluster, investor, shares);
    }

    function test_subscribe__attestation_that_ends_before_the_allotment__is_refused() external {
        uint256 limit = CLOSES + 7 days;
        _attest(address(0x1), 7, 276, limit - 1);
        vm.expectRevert(
            abi.encodeWithSelector(
                IOffering.Offering_AttestationTooShort.selector, address(0x1), limit - 1, limit
            )
        );
        offering.subscribe(cluster, address(0x1), 10);
        _attest(address(0x2), 8, 276, limit);
        _subscribe(address(0x2), 10);
    }

    function test_subscribe__more_than_is_left__is_refused() external {
        _subscribe(_admit(address(0xA11CE)), 8000);
        address bob = _admit(address(0xB0B0));
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_SharesOutOfRange.selector, 4801, 4800));
        offering.subscribe(cluster, bob, 4801);
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_SharesOutOfRange.selector, 0, 4800));
        offering.subscribe(cluster, bob, 0);
        // Would wrap around if it were multiplied first.
        vm.expectRevert(
            abi.encodeWithSelector(IOffering.Offering_SharesOutOfRange.selector, uint256(2 ** 255), 4800)
        );
        offering.subscribe(cluster, bob, 2 ** 255);
    }

    function test_subscribe__more_accounts_than_holders_are_allowed__is_refused() external {
        for (uint160 i = 1; i <= 5; ++i) {
            _subscribe(_admit(address(0xF000 + i)), 10);
        }
        address sixth = _admit(address(0xF006));
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_TooManySubscribers.selector, cluster, 5));
        offering.subscribe(cluster, sixth, 10);
        _subscribe(address(0xF001), 10);
        _attest(address(0xF007), 0xF002, 276, DELIVER_BY);
        _subscribe(address(0xF007), 10);

        vm.prank(address(0xF001));
        offering.withdraw(cluster);
        _subscribe(sixth, 10);
    }

    function test_subscribe__closed_or_paused__is_refused() external {
        address alice = _admit(address(0xA11CE));
        waterfall.pauseInflow(1 days);
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_InflowPaused.selector, START + 1 days));
        offering.subscribe(cluster, alice, 10);
        _warp(START + 1 days);
        _subscribe(alice, 10);
        _warp(CLOSES - 1);
        _subscribe(alice, 10);
        _warp(CLOSES);
        vm.expectRevert(
            abi.encodeWithSelector(IOffering.Offering_WrongState.selector, cluster, OfferingState.Failed)
        );
        offering.subscribe(cluster, alice, 10);
    }

    function test_subscribe__funding_not_opened__is_refused() external {
        _register();
        vm.prank(SPONSOR);
        vehicle.constitute(cluster, new address[](0), _charter(), _terms());
        address alice = _admit(address(0xA11CE));
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_NotInFunding.selector, cluster));
        offering.subscribe(cluster, alice, 10);
    }

    function test_subscribe__vehicle_replaced__is_refused() external {
        _replaceVehicle(STRANGER);
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_VehicleReplaced.selector, cluster, vehicle));
        offering.subscribe(cluster, STRANGER, 10);
    }

    function test_subscribe__for_somebody_else__the_investor_has_it() external {
        address alice = _admit(address(0xA11CE));
        usd.mint(address(this), 10 * PRICE);
        usd.approve(address(offering), 10 * PRICE);
        offering.subscribe(cluster, alice, 10);
        vm.prank(alice);
        offering.withdraw(cluster);
        require(usd.balanceOf(alice) == 10 * PRICE && usd.balanceOf(address(this)) == 0);
    }

    function test_withdraw__until_two_days_before_the_close__pays_back() external {
        address alice = _admit(address(0xA11CE));
        _subscribe(alice, 10);
        _warp(CLOSES - 2 days - 1);
        vm.prank(alice);
        offering.withdraw(cluster);
        require(usd.balanceOf(alice) == 10 * PRICE);
        require(offering.totalsOf(cluster).subscribers == 0);

        vm.expectRevert(
            abi.encodeWithSelector(IOffering.Offering_NotSubscribed.selector, cluster, address(this))
        );
        offering.withdraw(cluster);
    }

    function test_allot__hundreds_of_times_and_for_strangers__issues_once() external {
        address alice = _admit(address(0xA11CE));
        _subscribe(alice, 6400);
        _subscribe(_admit(address(0xB0B0)), 10);
        _warp(CLOSES);
        address[] memory investors = new address[](4);
        (investors[0], investors[1], investors[2]) = (alice, alice, _admit(STRANGER));
        offering.allot(cluster, investors);
        offering.allot(cluster, investors);
        require(share.balanceOf(alice) == 6400 * SHARE && share.totalSupply() == 6400 * SHARE);
        require(!offering.subscriptionOf(cluster, STRANGER).isAllotted);
        require(offering.stateOf(cluster) == OfferingState.Allotting, "one subscriber is left");
        _warp(CLOSES + 7 days);
        require(offering.stateOf(cluster) == OfferingState.Sold, "the soft cap is issued");
    }

    function test_stateOf__soft_cap_missed__failed_at_the_close() external {
        address alice = _admit(address(0xA11CE));
        _subscribe(alice, 6399);
        require(offering.stateOf(cluster) == OfferingState.Open);
        _warp(CLOSES);
        require(offering.stateOf(cluster) == OfferingState.Failed);
        offering.refund(cluster, alice);
        require(usd.balanceOf(alice) == 6399 * PRICE);
    }

    function test_giveBack__more_than_the_payee_has__is_refused() external {
        _sell();
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_ReturnOutOfRange.selector, 1, 0));
        offering.giveBack(cluster, 1);
        offering.release(cluster);
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_ReturnOutOfRange.selector, 0, 640_000e6));
        offering.giveBack(cluster, 0);
    }

    /// @dev Every term is wrong at first, and they are corrected one by one. Both upper limits of a division round down.
    function test_offer__terms_that_make_no_sense__the_first_is_refused_with_its_limits() external {
        _register(12_801 * SHARE - 1, _spec());
        OfferingTerms memory terms = OfferingTerms(
            201e6, 12_800, 12_801, uint40(START), uint40(CLOSES + 7 days), 10_001, address(0), 0
        );
        _expectTerm("plannedGpus", 0, 1, type(uint32).max, 0, terms);
        _expectTerm("hardCapShares", 12_801, 1, 12_800, GPUS, terms);
        terms.hardCapShares = 12_799;
        _expectTerm("softCapShares", 12_800, 1, 12_799, GPUS, terms);
        terms.softCapShares = 12_799;
        _expectTerm("priceUsd6", 201e6, 1, 200_015_626, GPUS, terms);
        terms.priceUsd6 = 200_015_626;
        _expectTerm("closesAt", START, START + 1, START + 365 days, GPUS, terms);
        terms.closesAt = uint40(CLOSES);
        _expectTerm("deliverBy", CLOSES + 7 days, CLOSES + 7 days + 1, START + 1095 days, GPUS, terms);
        ++terms.deliverBy;
        _expectTerm("onOrderBps", 10_001, 0, 10_000, GPUS, terms);
        terms.onOrderBps = 10_000;
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_InvalidPayee.selector, address(0)));
        vm.prank(address(vehicle));
        offering.offer(cluster, GPUS, terms);
    }

    function _expectTerm(
        string memory term,
        uint256 value,
        uint256 minimum,
        uint256 maximum,
        uint32 gpus,
        OfferingTerms memory terms
    ) private {
        vm.expectRevert(
            abi.encodeWithSelector(IOffering.Offering_TermOutOfRange.selector, term, value, minimum, maximum)
        );
        vm.prank(address(vehicle));
        offering.offer(cluster, gpus, terms);
    }

    function test_offer__by_somebody_else__is_refused() external {
        _register();
        vm.expectRevert(
            abi.encodeWithSelector(IOffering.Offering_NotTheVehicle.selector, address(this), address(vehicle))
        );
        offering.offer(cluster, GPUS, _terms());
        vm.expectRevert(
            abi.encodeWithSelector(IOffering.Offering_NotTheVehicle.selector, address(this), address(0))
        );
        offering.recordAccepted(cluster, GPUS);
    }
}
