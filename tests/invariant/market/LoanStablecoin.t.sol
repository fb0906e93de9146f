// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20Errors} from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {IShareLoans, LoanOffer, RepaymentSource} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {HostileUsd, Moment, Vice} from "../../../contracts/mocks/HostileUsd.sol";
import {vm} from "../Vm.sol";
import {ShareLoanFixture} from "./ShareLoanFixture.sol";

/// @notice Loans in a stablecoin that blocks accounts, misbehaves or calls back, and calls with too little gas. Ada owes
///         $7,500 without interest, and asks $30 a share.
contract LoanStablecoinTest is ShareLoanFixture {
    function setUp() external {
        _deployLoans();
        _open(0);
        _ask(ADA, 30e6);
        _setStale(false);
    }

    // ------------------------------------------------------------------ blacklists

    function test_attack__lender_is_blacklisted__every_repayment_works_and_the_money_waits() external {
        usd.blacklist(MIRA);
        _expect(IShareLoans.ShareLoans_NothingOwed.selector, abi.encode(MIRA));
        loans.payOwed(MIRA);
        _repay(ADA, 100e6);
        usd.mint(wallet, 400e6);
        _expectRepaid(RepaymentSource.Income, 0, 400e6, 7000e6);
        vm.expectEmit(address(loans));
        emit IShareLoans.PaymentDeferred(MIRA, 400e6, 500e6);
        _collect();
        _buy(CY, 100 * SHARE);
        _borrow(_bensOffer(), 0, 4000e6);
        require(loans.owedUsd6(MIRA) == LOAN && usd.balanceOf(address(loans)) == LOAN, "not kept");
        require(_spent(BEN) == 4000e6 && _spent(CY) == 3000e6, "others paid");

        _expectBlacklisted(MIRA);
        loans.payOwed(MIRA);
        usd.blacklist(address(0));
        vm.expectEmit(address(loans));
        emit IShareLoans.OwedPaid(MIRA, LOAN);
        require(loans.payOwed(MIRA) == LOAN && _spent(MIRA) == 0 && loans.owedUsd6(MIRA) == 0, "not paid");
    }

    function test_blacklist__holder__surplus_waits_in_the_wallet_and_shares_are_released() external {
        usd.blacklist(ADA);
        _buy(CY, 300 * SHARE);
        require(_release() == 300 * SHARE && usd.balanceOf(wallet) == 1500e6, "the surplus is elsewhere");
        usd.blacklist(address(0));
        require(_collect() == 1500e6 && _gained(ADA) == 9000e6, "the surplus is stuck");
    }

    function test_blacklist__loan_wallet__its_dollars_wait_while_shares_are_sold_and_released() external {
        uint256 income = _earn();
        usd.mint(wallet, 100e6);
        usd.blacklist(wallet);
        _expectNothingToCollect();
        _collect();
        _buy(CY, 300 * SHARE);
        require(_release() == 300 * SHARE && _spent(MIRA) == 0, "the loan is stuck");
        usd.blacklist(address(0));
        require(_collect() == income + 100e6 && _gained(ADA) == 9100e6 + income, "dollars are stuck");
    }

    function test_blacklist__loan_wallet_before_it_is_deployed__no_loan_begins() external {
        address other = loans.walletOf(cluster, BEN);
        _attest(other, BEN, 1);
        LoanOffer memory offer = _post(_credit());
        usd.blacklist(other);
        _expectBlacklisted(other);
        vm.prank(BEN);
        loans.borrow(offer, BEN, 600 * SHARE, LOAN);
    }

    function test_blacklist__payer__nothing_is_deferred() external {
        usd.blacklist(CY);
        _expectBlacklisted(CY);
        _repay(CY, 1);
        _expectBlacklisted(CY);
        _buy(CY, 100 * SHARE);
    }

    function test_blacklist__the_contract__the_price_stands_and_only_the_lender_can_end_the_loan() external {
        _startAuction();
        _warp(time + 1 days);
        usd.blacklist(address(loans));
        _expectBlacklisted(address(loans));
        _repay(ADA, 1);
        _expectBlacklisted(address(loans));
        _lower();
        vm.prank(MIRA);
        loans.forgive(cluster, ADA, type(uint256).max);
        require(_release() == 600 * SHARE, "the shares are stuck");
    }

    function test_borrow__from_the_same_lender_without_funds__does_not_end_the_call() external {
        _callLoan();
        LoanOffer memory offer = _credit();
        vm.prank(MIRA);
        loans.post(offer);
        usd.rebase(MIRA, 0);
        uint64 debt = uint64(loans.debtUsd6(cluster, ADA));
        _expect(IERC20Errors.ERC20InsufficientBalance.selector, abi.encode(MIRA, 0, debt));
        vm.prank(ADA);
        loans.borrow(offer, ADA, 100 * SHARE, debt);
    }

    function test_buy__buyer_can_pay_the_debt_but_not_the_surplus__refused() external {
        usd.rebase(CY, 9000e6 - 1);
        _expect(IERC20Errors.ERC20InsufficientBalance.selector, abi.encode(CY, 1500e6 - 1, 1500e6));
        _buy(CY, 300 * SHARE);
    }

    // ------------------------------------------------------------------ vices

    function test_vice__harmless_to_transfers__a_whole_loan_works() external {
        Vice[3] memory vices = [Vice.NoReturnValue, Vice.RefusesZeroApproval, Vice.OtherDecimals];
        address other = loans.walletOf(cluster, BEN);
        _attest(other, BEN, 1);
        for (uint256 i; i < 3; ++i) {
            uint256 snapshot = vm.snapshotState();
            usd.setVice(vices[i]);
            LoanOffer memory offer = _post(_credit());
            vm.prank(BEN);
            loans.borrow(offer, BEN, 600 * SHARE, LOAN);
            usd.mint(other, 8000e6);
            require(loans.release(cluster, BEN) == 600 * SHARE && _gained(BEN) == 8000e6, "other dollars");
            require(_spent(MIRA) == LOAN && loans.owedUsd6(MIRA) == 0, "the lender was not paid");
            vm.revertToState(snapshot);
        }
    }

    function test_vice__refuses_approval__no_wallet_is_deployed_and_open_loans_go_on() external {
        usd.setVice(Vice.RefusesApproval);
        _expect(SafeERC20.SafeERC20FailedOperation.selector, abi.encode(usd));
        loans.collect(cluster, BEN);
        usd.mint(wallet, LOAN);
        require(_release() == 600 * SHARE, "the loan is stuck");
    }

    function test_vice__returns_false_or_two__no_payment_is_booked_or_made_twice() external {
        LoanOffer memory offer = _bensOffer();
        usd.mint(wallet, 100e6);
        for (uint256 i; i < 2; ++i) {
            usd.setVice(i == 0 ? Vice.ReturnsFalse : Vice.ReturnsTwo);
            _expect(SafeERC20.SafeERC20FailedOperation.selector, abi.encode(usd));
            _repay(ADA, 1);
            _expect(SafeERC20.SafeERC20FailedOperation.selector, abi.encode(usd));
            _collect();
            _expect(SafeERC20.SafeERC20FailedOperation.selector, abi.encode(usd));
            _buy(CY, 100 * SHARE);
            _expect(SafeERC20.SafeERC20FailedOperation.selector, abi.encode(usd));
            _borrow(offer, 0, LOAN);
        }
    }

    function test_vice__paused__the_price_stands_and_repaid_collateral_is_released() external {
        _startAuction();
        _earn();
        usd.mint(wallet, 100e6);
        usd.setVice(Vice.Paused);
        _expect(HostileUsd.HostileUsd_Paused.selector, "");
        _lower();
        _expect(HostileUsd.HostileUsd_Paused.selector, "");
        _buy(CY, 100 * SHARE);
        _expectNothingToCollect();
        _collect();
        usd.setVice(Vice.None);
        _repay(ADA, LOAN);
        usd.setVice(Vice.Paused);
        require(_release() == 600 * SHARE, "the shares wait for the stablecoin");
    }

    function test_vice__hides_balances__only_direct_repayments_work() external {
        usd.setVice(Vice.HidesBalances);
        _expect(HostileUsd.HostileUsd_BalancesHidden.selector, "");
        _collect();
        require(_repay(ADA, LOAN) == LOAN, "not repaid");
        _expect(HostileUsd.HostileUsd_BalancesHidden.selector, "");
        _release();
    }

    function test_vice__less_arrives__the_payee_bears_it_and_nothing_short_is_deferred() external {
        Vice[3] memory vices = [Vice.Fee, Vice.FeeOfAll, Vice.MovesNothing];
        uint256[3] memory arrives = [uint256(99e6), 0, 0];
        usd.mint(address(loans), 1000e6);
        for (uint256 i; i < 3; ++i) {
            usd.setVice(vices[i]);
            usd.blacklist(address(0));
            uint256 before = usd.balanceOf(MIRA);
            _repay(ADA, 100e6);
            require(usd.balanceOf(MIRA) == before + arrives[i], "another amount arrived");
            usd.blacklist(MIRA);
            _expect(IShareLoans.ShareLoans_PaymentShort.selector, abi.encode(100e6, arrives[i]));
            _repay(ADA, 100e6);
        }
    }

    function test_vice__surcharge__the_wallet_cannot_pay_out_all_but_the_loan_can_be_repaid() external {
        usd.mint(wallet, 100e6);
        usd.setVice(Vice.Surcharge);
        vm.expectPartialRevert(IERC20Errors.ERC20InsufficientBalance.selector);
        _collect();
        _repay(ADA, LOAN);
        require(_spent(ADA) == 75e6 && _spent(MIRA) == 0 && _release() == 600 * SHARE, "the loan is stuck");
    }

    // ------------------------------------------------------------------ callbacks and gas

    function test_callback__during_any_payment__every_call_that_changes_a_loan_is_locked() external {
        usd.blacklist(MIRA);
        _repay(ADA, 1);
        usd.blacklist(address(0));
        _startAuction();
        _warp(time + 1 days);
        LoanOffer memory offer = _bensOffer();
        bytes[13] memory calls = [
            abi.encodeCall(loans.borrow, (offer, ADA, 0, LOAN)),
            abi.encodeCall(loans.collect, (cluster, ADA)),
            abi.encodeCall(loans.repay, (cluster, ADA, 1)),
            abi.encodeCall(loans.release, (cluster, ADA)),
            abi.encodeCall(loans.payOwed, (MIRA)),
            abi.encodeCall(loans.lower, (cluster, ADA)),
            abi.encodeCall(loans.buy, (cluster, ADA, SHARE, 30e6)),
            abi.encodeCall(loans.releaseTo, (cluster, ADA, BEN, SHARE)),
            abi.encodeCall(loans.assign, (cluster, ADA, BEN)),
            abi.encodeCall(loans.forgive, (cluster, ADA, 1)),
            abi.encodeCall(loans.setPrice, (cluster, ADA, 0, 0)),
            abi.encodeCall(loans.callLoan, (cluster, ADA)),
            abi.encodeCall(loans.withdrawCall, (cluster, ADA))
        ];
        // The first eight call the stablecoin.
        for (uint256 outer; outer < 16; ++outer) {
            uint256 snapshot = vm.snapshotState();
            usd.setMoment(outer < 8 ? Moment.BeforeTransfer : Moment.AfterTransfer);
            usd.mint(wallet, outer % 4 == 3 ? LOAN : 100e6);
            for (uint256 inner; inner < calls.length; ++inner) {
                usd.callBack(address(loans), calls[inner]);
            }
            vm.prank(ADA);
            (bool done,) = address(loans).call(calls[outer % 8]);
            HostileUsd.Answer[] memory answers = usd.answers();
            require(done && answers.length == calls.length, "no callback was made");
            for (uint256 i; i < calls.length; ++i) {
                bytes4 selector = bytes4(answers[i].result);
                require(selector == ReentrancyGuardTransient.ReentrancyGuardReentrantCall.selector, "entered");
            }
            vm.revertToState(snapshot);
        }
    }

    function test_calls__with_any_gas_limit__do_everything_or_nothing() external {
        _earn();
        _checkEveryGasLimit(ADA, abi.encodeCall(loans.repay, (cluster, ADA, 100e6)));
        _checkEveryGasLimit(CY, abi.encodeCall(loans.buy, (cluster, ADA, 600 * SHARE, 30e6)));
        _checkEveryGasLimit(ADA, abi.encodeCall(loans.borrow, (_bensOffer(), ADA, 0, LOAN)));
        _repay(ADA, 7000e6);
        // A payee without dollars makes the last payment as expensive as it can be.
        vm.prank(ADA);
        share.setPayee(OPERATOR);
        usd.mint(wallet, 1);
        _checkEveryGasLimit(CY, abi.encodeCall(loans.release, (cluster, ADA)));
        registry.retire(cluster);
        _payProceeds(50_000e6);
        _checkEveryGasLimit(CY, abi.encodeCall(loans.collect, (cluster, ADA)));
    }

    /// @dev A claim or a payment that runs out of gas must not be taken for a refusal.
    function _checkEveryGasLimit(address caller, bytes memory data) private {
        (bool done, bytes32 expected) = _outcome(caller, data, 2_000_000);
        require(done, "the call fails with any gas");
        uint256 successes;
        for (uint256 limit = 20_000; successes < 20; limit += 997) {
            bytes32 outcome;
            (done, outcome) = _outcome(caller, data, limit);
            require(!done || outcome == expected, "too little gas changed the outcome");
            if (done) ++successes;
        }
    }

    function _outcome(address caller, bytes memory data, uint256 limit)
        private
        returns (bool done, bytes32 outcome)
    {
        uint256 snapshot = vm.snapshotState();
        vm.prank(caller);
        (done,) = address(loans).call{gas: limit}(data);
        if (done) {
            uint256 paid = usd.balanceOf(ADA) + usd.balanceOf(OPERATOR);
            outcome = keccak256(abi.encode(_debt(), usd.balanceOf(MIRA), paid, share.balanceOf(wallet)));
        }
        vm.revertToState(snapshot);
    }

    function _bensOffer() private returns (LoanOffer memory offer) {
        offer = _credit();
        offer.maker = BEN;
        _post(offer);
    }

    function _expectBlacklisted(address account) private {
        _expect(HostileUsd.HostileUsd_Blacklisted.selector, abi.encode(account));
    }
}
