// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {InflowPausable} from "../../../contracts/access/InflowPausable.sol";
import {IHoldingRules} from "../../../contracts/compliance/interfaces/IHoldingRules.sol";
import {IMoveRefusals} from "../../../contracts/compliance/interfaces/IMoveRefusals.sol";
import {
    IShareLoans,
    LoanOffer,
    RepaymentSource,
    ShareLoan
} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {ShareOffer} from "../../../contracts/market/interfaces/IShareMarket.sol";
import {vm} from "../Vm.sol";
import {ShareLoanFixture} from "./ShareLoanFixture.sol";

/// @notice Calling a loan, its auction, and the holder's own price. $7,500 on 600 shares have a floor of $15.
contract AuctionTest is ShareLoanFixture {
    function setUp() external {
        _deployLoans();
    }

    function test_selling__without_a_loan__refused() external {
        bytes memory arguments = abi.encode(cluster, ADA);
        _expect(IShareLoans.ShareLoans_NoDebt.selector, arguments);
        _callLoan();
        _expect(IShareLoans.ShareLoans_NoDebt.selector, arguments);
        _withdrawCall(MIRA);
        _expect(IShareLoans.ShareLoans_NoDebt.selector, arguments);
        _lower();
        _expect(IShareLoans.ShareLoans_NoDebt.selector, arguments);
        _ask(ADA, 30e6);
        _expectNotForSale();
        _buy(CY, 100 * SHARE);
    }

    function test_callLoan__by_the_lender__auction_starts_after_the_notice_at_six_times_the_limit() external {
        LoanOffer memory offer = _credit();
        (offer.rateBps, offer.noticeDays) = (0, 30);
        _borrow(_post(offer), 600 * SHARE, LOAN);
        _expect(IShareLoans.ShareLoans_NotTheLender.selector, abi.encode(this, MIRA));
        loans.callLoan(cluster, ADA);
        uint40 endsAt = uint40(time + 30 days);
        ShareLoan memory loan = _loan();
        vm.expectEmit(address(loans));
        emit IShareLoans.Called(cluster, ADA, endsAt, 90e6);
        _callLoan();
        (loan.noticeEndsAt, loan.lowerFromAt, loan.auctionUsd6PerShare) = (endsAt, endsAt + 1 days, 90e6);
        _checkLoan(loan);
        _warp(endsAt - 1);
        _expect(IShareLoans.ShareLoans_AlreadyCalled.selector, abi.encode(endsAt));
        _callLoan();
        _expectNotForSale();
        _buy(CY, 100 * SHARE);
        _warp(endsAt);
        _checkSale(90e6, 183_333_334);
    }

    function test_withdrawCall__during_the_auction__a_new_call_starts_notice_and_price_anew() external {
        _open(0);
        ShareLoan memory uncalled = _loan();
        _expect(IShareLoans.ShareLoans_NotCalled.selector, "");
        _withdrawCall(MIRA);
        _startAuction();
        _lowerDaily(2);
        _expect(IShareLoans.ShareLoans_NotTheLender.selector, abi.encode(ADA, MIRA));
        _withdrawCall(ADA);
        vm.expectEmit(address(loans));
        emit IShareLoans.CallWithdrawn(cluster, ADA);
        _withdrawCall(MIRA);
        _checkLoan(uncalled);
        _expect(IShareLoans.ShareLoans_NotCalled.selector, "");
        _lower();
        _callLoan();
        _checkSale(0, 0);
        _warp(time + 7 days);
        _checkSale(90e6, 183_333_334);
    }

    function test_lower__after_idle_days__takes_one_fifth_and_then_waits_a_day() external {
        _open(0);
        _startAuction();
        _warp(time + 1 days - 1);
        _expect(IShareLoans.ShareLoans_TooEarly.selector, abi.encode(time + 1));
        _lower();
        _warp(time + 20 days);
        vm.expectEmit(address(loans));
        emit IShareLoans.PriceLowered(cluster, ADA, 72e6);
        require(_lower() == 72e6, "another price");
        _expect(IShareLoans.ShareLoans_TooEarly.selector, abi.encode(time + 1 days));
        _lower();
        waterfall.pauseInflow(2 days);
        _warp(time + 1 days);
        _expect(InflowPausable.InflowPausable_Paused.selector, abi.encode(time + 1 days));
        _lower();
        require(_lowerDaily(1) == 57_600_000, "the price fell during the pause");
    }

    function test_lower__to_the_floor__stops_there_and_a_repayment_does_not_drop_the_price() external {
        _open(0);
        _startAuction();
        require(_lowerDaily(8) == 15_099_495, "not rounded in the holder's favour");
        require(_lowerDaily(1) == 15e6, "not the floor");
        _warp(time + 1 days);
        _expect(IShareLoans.ShareLoans_AtFloor.selector, abi.encode(15e6));
        _lower();
        _checkSale(15e6, 600 * SHARE);
        _repay(MIRA, 7000e6);
        _checkSale(15e6, 133_333_334);
        require(_lower() == 12e6, "more than a fifth");
    }

    function test_saleOf__interest_after_the_floor_was_reached__raises_the_price() external {
        _open(1000);
        uint256 start = time;
        _startAuction();
        _lowerDaily(9);
        _warp(start + 73 days);
        _checkSale(15_300_000, 600 * SHARE);
        _warp(time + 1);
        _expect(IShareLoans.ShareLoans_AtFloor.selector, abi.encode(15_300_001));
        _lower();
    }

    function test_buy__bad_arguments_or_against_a_holding_rule__refused() external {
        _open(0);
        _startAuction();
        _expectRange("maxShares", 0, 1, type(uint256).max);
        _buy(CY, 0);
        _expect(IShareLoans.ShareLoans_PriceTooHigh.selector, abi.encode(90e6, 90e6 - 1));
        loans.buy(cluster, ADA, SHARE, 90e6 - 1);
        _expect(IMoveRefusals.HoldingRules_BelowMinimum.selector, abi.encode(CY, 80 * SHARE, 100 * SHARE));
        _buy(CY, 80 * SHARE);
        _expect(IHoldingRules.ERC7943CannotReceive.selector, abi.encode(MIRA));
        _buy(MIRA, 100 * SHARE);
        vm.prank(BEN);
        loans.buy(cluster, ADA, SHARE, 90e6);
    }

    function test_buy__one_unit__rounded_up_and_the_auction_goes_on() external {
        _open(0);
        _startAuction();
        _lowerDaily(2);
        _expectRepaid(RepaymentSource.Sale, 0, 58, LOAN - 58);
        (uint256 shares, uint256 amount) = _buy(BEN, 1);
        require(shares == 1 && amount == 58 && _spent(BEN) == 58, "57.6 was not rounded up");
        _checkSale(57_600_000, 230_208_333);
    }

    function test_buy__more_than_is_for_sale__gets_the_debts_worth_and_the_least_holding() external {
        _open(0);
        _ask(ADA, 30e6);
        vm.expectEmit(address(loans));
        emit IShareLoans.Sold(cluster, ADA, CY, 350 * SHARE, 30e6, 10_500e6);
        _expectRepaid(RepaymentSource.Sale, 0, LOAN, 0);
        vm.expectEmit(address(loans));
        emit IShareLoans.SurplusPaid(cluster, ADA, ADA, 3000e6);
        (uint256 shares, uint256 amount) = _buy(CY, type(uint256).max);
        require(shares == 350 * SHARE && share.balanceOf(CY) == shares, "other shares");
        require(amount == 10_500e6 && _spent(CY) == amount && _gained(ADA) == amount, "other dollars");
        _checkNoLoan();
        _expectNotForSale();
        _buy(BEN, SHARE);
    }

    function test_buy__income_is_waiting__sells_only_for_the_debt_that_remains() external {
        _open(0);
        _startAuction();
        usd.mint(wallet, LOAN);
        _expectNotForSale();
        _buy(CY, 100 * SHARE);
        usd.rebase(wallet, LOAN - 900e6);
        (uint256 shares,) = _buy(CY, 600 * SHARE);
        require(shares == 110 * SHARE && _spent(MIRA) == 0, "sold for a debt that was covered");
    }

    function test_scene__called_after_three_months__200_shares_repay_the_loan() external {
        _open(1100);
        for (uint256 month; month < 3; ++month) {
            _payIncome(2000e6);
            _warp(time + 730 hours);
            _collect();
        }
        require((_debt() + 0.5e6) / 1e6 == 5892, "another debt");
        uint256 owed = _debt();
        _startAuction();
        require(_lowerDaily(5) == 29_491_200, "another price");
        // The scene leaves out the interest of these twelve days.
        _repay(MIRA, _debt() - owed);
        uint256 before = usd.balanceOf(ADA);
        (, uint256 amount) = _buy(BEN, 200 * SHARE);
        require(amount == 5_898_240_000 && (usd.balanceOf(ADA) - before) / 1e6 == 6, "other dollars");
        require(_release() == 400 * SHARE, "other shares");
    }

    function test_attack__friends_trade_at_false_prices__neither_limit_nor_auction_changes() external {
        _open(0);
        ShareOffer memory staged = _sale();
        (staged.maker, staged.priceUsd6PerShare) = (BEN, 90e6);
        _trade(staged);
        LoanOffer memory offer = _post(_credit());
        _expect(IShareLoans.ShareLoans_OverLimit.selector, abi.encode(LOAN + 1, LOAN));
        _borrow(offer, 0, LOAN + 1);
        staged.priceUsd6PerShare = 1;
        _trade(staged);
        _checkSale(0, 0);
        _startAuction();
        _checkSale(90e6, 183_333_334);
    }

    // ------------------------------------------------------------------ the holder's price

    function test_setPrice__by_the_holder__applies_until_it_expires_or_is_withdrawn() external {
        _open(0);
        _expect(IShareLoans.ShareLoans_NotTheHolder.selector, abi.encode(MIRA, ADA));
        _ask(MIRA, 30e6);
        _expectRange("untilAt", time, time + 1, time + 30 days);
        _setPrice(30e6, time);
        vm.expectEmit(address(loans));
        emit IShareLoans.PriceAsked(cluster, ADA, 30e6, time + 10);
        _setPrice(30e6, time + 10);
        _warp(time + 9);
        _checkSale(30e6, 350 * SHARE);
        _warp(time + 1);
        _checkSale(0, 0);
        _ask(ADA, 1);
        vm.expectEmit(address(loans));
        emit IShareLoans.PriceAsked(cluster, ADA, 0, 0);
        _setPrice(0, time + 10);
        _checkSale(0, 0);
    }

    function test_setPrice__during_an_auction__can_undercut_but_not_delay_it() external {
        _open(0);
        _startAuction();
        _ask(ADA, 1000e6);
        _checkSale(90e6, 183_333_334);
        _ask(ADA, 75e6);
        _checkSale(75e6, 200 * SHARE);
        _lowerDaily(1);
        _checkSale(72e6, 204_166_667);
    }

    function test_attack__holder_sells_to_a_friend_for_nothing__the_lender_is_no_worse_off(uint64 first)
        external
    {
        _open(0);
        _ask(ADA, 1);
        _checkSale(15e6, 600 * SHARE);
        _buy(BEN, 1 + first % (500 * SHARE));
        uint256 saleable = share.balanceOf(wallet) - 100 * SHARE;
        require(_debt() * SHARE <= 15e6 * saleable, "more is owed on each saleable share");
        if (saleable != 0) _buy(BEN, saleable);
        require(_debt() == 0 && _spent(MIRA) == 0, "the unsaleable rest carries a debt");
    }

    function test_saleOf__no_more_than_the_least_holding_unfrozen__the_floor_counts_all_of_it() external {
        _open(0);
        _ask(ADA, 1);
        _freeze(wallet, 500 * SHARE - 1);
        _checkSale(uint256(LOAN) * SHARE, 100 * SHARE + 1);
        _freeze(wallet, 500 * SHARE);
        _checkSale(75e6, 100 * SHARE);
    }

    function test_saleOf__less_than_the_least_holding_would_remain__all_is_for_sale() external {
        _open(0);
        _ask(ADA, 18_750_000);
        _checkSale(18_750_000, 500 * SHARE);
        _ask(ADA, 18_749_999);
        _checkSale(18_749_999, 600 * SHARE);
    }

    function _withdrawCall(address caller) private {
        vm.prank(caller);
        loans.withdrawCall(cluster, ADA);
    }

    function _setPrice(uint64 price, uint256 untilAt) private {
        vm.prank(ADA);
        loans.setPrice(cluster, ADA, price, uint40(untilAt));
    }

    function _trade(ShareOffer memory offer) private {
        _post(offer);
        vm.prank(CY);
        market.take(offer, 100 * SHARE);
    }
}
