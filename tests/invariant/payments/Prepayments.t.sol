// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {InflowPausable} from "../../../contracts/access/InflowPausable.sol";
import {HostileUsd, Vice} from "../../../contracts/mocks/HostileUsd.sol";
import {IPrepayments, Prepayment} from "../../../contracts/payments/interfaces/IPrepayments.sol";
import {IncomeKind, IRevenueSink} from "../../../contracts/revenue/interfaces/IRevenueSink.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {vm} from "../Vm.sol";
import {only, PrepaymentsFixture} from "./PrepaymentsFixture.sol";

/// @notice Prepayment 1 pays $1,000 a day for 360 days, and is refundable to Alice.
contract PrepaymentsTest is PrepaymentsFixture {
    uint256 private constant DAY_USD6 = 1000e6;
    uint256 private constant MAX_SECONDS = 6 * 366 days;

    function setUp() external {
        _buildPrepayments();
        _deposit(360 * DAY_USD6, START, START + 360 days, ALICE);
    }

    // ------------------------------------------------------------------ deposit

    function test_deposit__at_and_beyond_each_limit__accepts_only_the_limit() external {
        bytes4 amount = IPrepayments.Prepayments_AmountOutOfRange.selector;
        _refuses(100e6 - 1, START, START + 1, ALICE, amount);
        _refuses(1e18 + 1, START, START + 1, ALICE, amount);
        bytes4 period = IPrepayments.Prepayments_InvalidPeriod.selector;
        _refuses(100e6, START + 1, START + 1, ALICE, period);
        _refuses(100e6, START - 1, START, ALICE, period);
        _refuses(100e6, START - 1, START + MAX_SECONDS, ALICE, period);
        _refuses(100e6, START + 1, START + MAX_SECONDS + 1, ALICE, period);

        require(_deposit(100e6, START, START + 1, ALICE) == 2);
        require(_deposit(1e18, START, START + MAX_SECONDS, ALICE) == 3);
    }

    function test_deposit__refund_would_be_lost__reverts() external {
        address[3] memory sinks = [address(prepayments), address(waterfall), address(usd)];
        for (uint256 i = 0; i < sinks.length; ++i) {
            _refuses(
                100e6, START, START + 1, sinks[i], IPrepayments.Prepayments_InvalidRefundAddress.selector
            );
        }
    }

    function test_deposit__cluster_retired_or_proposed_or_unknown__reverts() external {
        _retire();
        registry.registerCluster(address(this), 1e15, _spec());
        for (uint32 id = 1; id <= 3; ++id) {
            vm.expectPartialRevert(IPrepayments.Prepayments_NotEarning.selector);
            prepayments.deposit(ClusterId.wrap(id), 100e6, uint40(START), uint40(START + 1), ALICE, 0);
        }
    }

    function test_deposit__same_reference__once_for_each_payer() external {
        _fund(BOB, address(prepayments), 100e6);
        vm.prank(BOB);
        prepayments.deposit(CLUSTER, 100e6, uint40(START), uint40(START + 1), BOB, 0);
        prepayments.deposit(CLUSTER, 100e6, uint40(START), uint40(START + 1), BOB, 0);
        _warp(START + 1);
        prepayments.release(CLUSTER, only(3));

        _refuses(200e6, time, time + 1, ALICE, IPrepayments.Prepayments_AlreadyPaid.selector);
        require(prepayments.numberOf(CLUSTER, BOB, 0) == 2);
    }

    function test_deposit__stablecoin_takes_a_fee__reverts() external {
        usd.setVice(Vice.Fee);
        _refuses(100e6, START, START + 1, ALICE, IPrepayments.Prepayments_PaymentShort.selector);
    }

    function test_deposit__stablecoin_calls_back__cannot_reenter() external {
        usd.callBack(address(prepayments), abi.encodeCall(prepayments.release, (CLUSTER, only(1))));
        _deposit(100e6, START, START + 1, ALICE);
        require(bytes4(usd.answers()[0].result) == bytes4(keccak256("ReentrancyGuardReentrantCall()")));
    }

    // ------------------------------------------------------------------ release

    function test_release__second_time__reference_names_the_prepayment_and_its_total() external {
        _warp(START + 2 days);
        prepayments.release(CLUSTER, only(1));
        _warp(START + 3 days);
        bytes32 ref = bytes32(1 << 128 | 3 * DAY_USD6);
        vm.expectEmit(address(prepayments));
        emit IPrepayments.PrepaymentReleased(CLUSTER, 1, DAY_USD6, 3 * DAY_USD6);
        vm.expectEmit(address(waterfall));
        emit IRevenueSink.IncomeReceived(
            CLUSTER, address(prepayments), IncomeKind.Other, ref, DAY_USD6, 3 * DAY_USD6
        );
        prepayments.release(CLUSTER, only(1));
    }

    function test_release__unknown_number__reverts() external {
        for (uint256 number = 0; number <= 2; number += 2) {
            vm.expectRevert(
                abi.encodeWithSelector(IPrepayments.Prepayments_UnknownPrepayment.selector, number, 1)
            );
            prepayments.release(CLUSTER, only(number));
        }
    }

    function test_release__suspended_cluster__goes_on_without_a_refund() external {
        registry.suspend(CLUSTER);
        _warp(START + 180 days);
        require(prepayments.release(CLUSTER, only(1)) == 180 * DAY_USD6);
        vm.expectPartialRevert(IPrepayments.Prepayments_NothingToRefund.selector);
        prepayments.refund(CLUSTER, 1);
    }

    function test_release__not_refundable_and_in_the_last_hour__lenders_come_before_holders() external {
        _openLinear(senior, PRINCIPAL, 1200, 36);
        _lend(senior, BOB, PRINCIPAL);
        uint256 number = _deposit(PRINCIPAL, START, START + 360 days, address(0));
        _retireOnDay(90);
        require(prepayments.release(CLUSTER, only(number)) == PRINCIPAL);
        require(waterfall.distribute(CLUSTER) == 0);
    }

    // ------------------------------------------------------------------ refund

    function test_refund__during_a_pause__is_the_only_call_that_moves_money() external {
        waterfall.pauseInflow(7 days);
        _refuses(100e6, START, START + 1, ALICE, InflowPausable.InflowPausable_Paused.selector);
        _retireOnDay(2);
        vm.expectPartialRevert(InflowPausable.InflowPausable_Paused.selector);
        prepayments.release(CLUSTER, only(1));
        require(prepayments.refund(CLUSTER, 1) == 358 * DAY_USD6);
        _warp(START + 7 days);
        require(prepayments.release(CLUSTER, only(1)) == 2 * DAY_USD6);
    }

    function test_refund__blacklisted_address__delays_only_that_refund() external {
        usd.blacklist(ALICE);
        _retireOnDay(90);
        vm.expectPartialRevert(HostileUsd.HostileUsd_Blacklisted.selector);
        prepayments.refund(CLUSTER, 1);
        require(prepayments.release(CLUSTER, only(1)) == 90 * DAY_USD6);
        vm.prank(ALICE);
        prepayments.redirectRefund(CLUSTER, 1, BOB);
        prepayments.refund(CLUSTER, 1);
        require(usd.balanceOf(BOB) == 270 * DAY_USD6);
    }

    function test_redirectRefund__by_the_payer_or_to_nobody__reverts() external {
        vm.expectPartialRevert(IPrepayments.Prepayments_NotTheRefundAddress.selector);
        prepayments.redirectRefund(CLUSTER, 1, BOB);
        address[2] memory sinks = [address(0), address(waterfall)];
        for (uint256 i = 0; i < sinks.length; ++i) {
            vm.prank(ALICE);
            vm.expectPartialRevert(IPrepayments.Prepayments_InvalidRefundAddress.selector);
            prepayments.redirectRefund(CLUSTER, 1, sinks[i]);
        }
    }

    function test_prepayments__page_past_the_end__is_cut_short() external {
        _deposit(100e6, START + 1, START + 2, BOB);
        Prepayment[] memory page = prepayments.prepayments(CLUSTER, 1, type(uint256).max);
        require(page.length == 1 && page[0].refundTo == BOB && page[0].depositedAt == START);
        require(prepayments.prepayments(CLUSTER, 0, 1).length == 1);
        require(prepayments.prepayments(CLUSTER, 3, 1).length == 0);
    }

    function _refuses(uint256 amountUsd6, uint256 startsAt, uint256 endsAt, address refundTo, bytes4 reason)
        private
    {
        vm.expectPartialRevert(reason);
        prepayments.deposit(CLUSTER, amountUsd6, uint40(startsAt), uint40(endsAt), refundTo, 0);
    }

    /// @dev Retires the cluster in that day's last hour.
    function _retireOnDay(uint256 day) private {
        _warp(START + day * 1 days - 30 minutes);
        _retire();
    }
}
