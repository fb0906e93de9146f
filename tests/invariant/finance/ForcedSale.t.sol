// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IAuction} from "../../../contracts/finance/IAuction.sol";
import {IVehicle} from "../../../contracts/finance/IVehicle.sol";
import {ProceedsKind} from "../../../contracts/revenue/interfaces/ICapitalProceeds.sol";
import {vm} from "../Vm.sol";
import {OwnersFixture} from "./OwnersFixture.sol";

/// @notice What a forced sale needs before it closes: a last call, and a default that is large enough.
contract ForcedSaleTest is OwnersFixture {
    function setUp() external {
        _build(true);
        _deliver();
    }

    function _force() private returns (uint256 endsAt) {
        _borrow(senior, PRINCIPAL, LENDER);
        _warp(time + 61 days);
        _enforce(senior, LENDER, auction.floorUsd6());
        return auction.lot().endsAt;
    }

    function _expectTooEarly(uint256 fromAt) private {
        vm.expectRevert(abi.encodeWithSelector(IAuction.Auction_TooEarly.selector, fromAt));
    }

    function _expectTooLate(uint256 untilAt) private {
        vm.expectRevert(abi.encodeWithSelector(IAuction.Auction_TooLate.selector, untilAt));
    }

    function _expectCallMissing() private {
        vm.expectRevert(abi.encodeWithSelector(IAuction.Auction_LastCallMissing.selector));
    }

    // ------------------------------------------------------------------ the last call

    function test_callLast__a_day_before_the_end__delays_nothing() external {
        uint256 endsAt = _force();
        _warp(endsAt - 1 days - 1);
        _expectTooEarly(endsAt - 1 days);
        auction.callLast();
        _warp(endsAt - 1 days);
        vm.expectEmit(address(auction));
        emit IAuction.LastCallMade(1, endsAt);
        _expectTransfer(address(auction), address(auction), 0);
        auction.callLast();
        _warp(endsAt);
        _expectTooEarly(endsAt + 3 days);
        auction.callLast();
        auction.close();
    }

    function test_callLast__no_auction_or_a_sale_by_consent__reverts() external {
        vm.expectPartialRevert(IAuction.Auction_NotRunning.selector);
        auction.callLast();
        _decide(address(vehicle), abi.encodeCall(IVehicle.windUp, (BUYER, 0, ProceedsKind.Sale, 0)));
        _warp(auction.lot().endsAt);
        vm.expectRevert(abi.encodeWithSelector(IAuction.Auction_NotInDefault.selector, address(0)));
        auction.callLast();
    }

    function test_callLast__in_the_last_second__gets_its_four_days_and_no_more() external {
        uint256 endsAt = _force();
        require(auction.closingEndsAt() == endsAt + 14 days);
        _warp(endsAt + 14 days);
        _expectTooLate(endsAt + 14 days);
        auction.callLast();
        _warp(endsAt + 14 days - 1);
        auction.callLast();
        uint256 untilAt = time + 4 days;
        _warp(untilAt - 1);
        _expectTooEarly(untilAt);
        auction.expire();
        _warp(untilAt);
        _expectTooLate(endsAt + 14 days);
        auction.callLast();
        _expectTooLate(untilAt);
        auction.close();
        auction.expire();
    }

    function test_close__a_pause_of_the_stablecoin_ends__holders_get_a_day_to_cure() external {
        uint256 endsAt = _force();
        usd.pause();
        _warp(endsAt - 1 days);
        (bool isCalled,) = address(auction).call(abi.encodeCall(auction.callLast, ()));
        require(!isCalled, "called in the pause");
        _warp(endsAt);
        usd.unpause();
        _expectCallMissing();
        auction.close();
        auction.callLast();
        _warp(time + 1 days - 1);
        _expectTooEarly(time + 1);
        auction.close();
        _repay(senior, 200_000e6);
        _warp(time + 1);
        vm.expectPartialRevert(IAuction.Auction_NotInDefault.selector);
        auction.close();
    }

    function test_close__the_chain_stops_after_a_last_call__needs_another_and_takes_a_late_bid() external {
        _warp(_force() - 1 days);
        auction.callLast();
        _warp(time + 4 days);
        _expectCallMissing();
        auction.close();
        auction.callLast();
        _bid(RIVAL, 2_400_000e6);
        _warp(time + 1 days);
        auction.close();
        require(capital.proceeds(cluster).receivedUsd6 > 1_000_000e6);
    }

    function test_bid__after_a_late_last_call__is_taken_for_that_day_only() external {
        _warp(_force() + 5 days);
        auction.callLast();
        _warp(time + 1 days);
        _expectTooLate(time);
        auction.bid(2_400_000e6);
        _warp(time - 1);
        _bid(RIVAL, 2_400_000e6);
        require(auction.lot().endsAt == time + 1 days);
    }

    function test_close__the_guardian_pauses_and_a_stranger_times_the_last_call__still_sells() external {
        uint256 endsAt = _force();
        _warp(endsAt);
        waterfall.pauseInflow(7 days);
        // Its time for closing ends just as the day after the pause does.
        _warp(endsAt + 4 days);
        auction.callLast();
        _warp(endsAt + 8 days);
        auction.callLast();
        _warp(time + 1 days);
        auction.close();
    }

    function test_stage__auctions_open_and_end__rises_each_time() external {
        require(auction.stage() == 0);
        _force();
        require(auction.stage() == 1);
        _warp(auction.closingEndsAt());
        auction.expire();
        require(auction.stage() == 2);
        _enforce(senior, LENDER, auction.floorUsd6());
        require(auction.stage() == 3);
        _awaitClosing(auction.lot().endsAt);
        auction.close();
        require(auction.stage() == 4);
    }

    // ------------------------------------------------------------------ the size of the default

    /// @dev A senior loan of `seniorUsd6` is in default, and a junior one of $1,000,000 is sound.
    function _defaultAhead(uint64 seniorUsd6) private {
        _borrow(junior, 1_000_000e6, FRIEND);
        _borrow(senior, seniorUsd6, LENDER);
        _warp(time + 61 days);
        _repay(junior, 200_000e6);
        require(senior.isInDefault() && !junior.isInDefault());
        _removeFloor();
        _fund(LENDER, address(auction), 500_000e6);
    }

    function test_enforce__a_tiny_loan_is_in_default__the_price_must_cover_the_sound_loan() external {
        _defaultAhead(20e6);
        vm.expectPartialRevert(IAuction.Auction_LendersUnpaid.selector);
        vm.prank(LENDER);
        auction.enforce(address(senior), 500_000e6);
        _enforce(senior, LENDER, 900_000e6);
        _awaitClosing(auction.lot().endsAt);
        auction.close();
        require(junior.debtUsd6() == 0);
    }

    function test_enforce__a_twentieth_is_in_default__a_loan_that_is_kept_sound_cannot_block_it() external {
        _defaultAhead(50_000e6);
        _enforce(senior, LENDER, 500_000e6);
        _awaitClosing(auction.lot().endsAt);
        auction.close();
        require(senior.debtUsd6() == 0);
    }

    function test_enforce__exactly_a_twentieth_is_in_default__is_the_least_that_sells() external {
        _defaultAhead(40_000e6);
        uint256 limitUsd6 = 20 * senior.debtUsd6();
        vm.mockCall(address(junior), abi.encodeCall(junior.debtUsd6, ()), abi.encode(limitUsd6 + 1));
        vm.expectPartialRevert(IAuction.Auction_LendersUnpaid.selector);
        vm.prank(LENDER);
        auction.enforce(address(senior), 500_000e6);
        vm.mockCall(address(junior), abi.encodeCall(junior.debtUsd6, ()), abi.encode(limitUsd6));
        _enforce(senior, LENDER, 500_000e6);
    }
}
