// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20Errors} from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";
import {IHoldingRules} from "../../../contracts/compliance/interfaces/IHoldingRules.sol";
import {IShareLoans, LoanOffer, RepaymentSource} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {IClusterShareNotices} from "../../../contracts/share/interfaces/IClusterShareNotices.sol";
import {vm} from "../Vm.sol";
import {ShareLoanFixture} from "./ShareLoanFixture.sol";

/// @notice Interest, repayment from income and by hand, release, and retirement. At 10 %, the loan of $7,500 costs $150 in
///         73 days.
contract RepaymentTest is ShareLoanFixture {
    function setUp() external {
        _deployLoans();
    }

    function test_debt__time_passes__simple_interest_rounded_up() external {
        _open(1100);
        uint256 start = time;
        _warp(start + 1);
        require(_debt() == LOAN + 27, "26.16 was not rounded up");
        _warp(start + 2 * 365 days);
        require(_debt() == LOAN + 1650e6, "not simple interest");
    }

    function test_debt__interest_paid_in_many_steps__same_total_as_in_one(uint24[8] memory waits) external {
        _open(1100);
        uint256 start = time;
        for (uint256 i; i < 8; ++i) {
            _warp(time + 1 + waits[i]);
            _repay(ADA, 1 + i);
        }
        uint256 exact = uint256(LOAN) * 1100 * (time - start);
        require((_debt() + 36 - LOAN) * 10_000 * 365 days - exact < 10_000 * 365 days, "rounding added up");
    }

    function test_repay__in_parts__interest_first_then_principal() external {
        _open(1000);
        _warp(time + 73 days);
        _expectRepaid(RepaymentSource.Payment, 100e6, 0, 7550e6);
        require(_repay(CY, 100e6) == 100e6, "another amount");
        _expectRepaid(RepaymentSource.Payment, 50e6, 2500e6, 5000e6);
        _repay(CY, 2550e6);
        _warp(time + 73 days);
        _expectRepaid(RepaymentSource.Payment, 100e6, 5000e6, 0);
        require(_repay(CY, type(uint256).max) == 5100e6, "more than the debt");
        require(_spent(CY) == 7750e6 && _gained(MIRA) == 250e6, "other dollars");
        _checkNoLoan();
    }

    function test_repay__all_but_the_rounded_unit__that_unit_stays_owed_without_interest() external {
        _open(1100);
        _warp(time + 1);
        _expectRepaid(RepaymentSource.Payment, 26, LOAN, 1);
        _repay(ADA, LOAN + 26);
        _warp(time + 3000 days);
        _expect(IShareLoans.ShareLoans_InDebt.selector, abi.encode(1));
        _release();
        _expectRepaid(RepaymentSource.Payment, 1, 0, 0);
        _repay(ADA, 5);
        _checkNoLoan();
    }

    function test_repay__no_loan_no_amount_or_no_allowance__refused() external {
        _expect(IShareLoans.ShareLoans_NoDebt.selector, abi.encode(cluster, ADA));
        _repay(ADA, 1);
        _open(0);
        _expectRange("maxUsd6", 0, 1, type(uint256).max);
        _repay(ADA, 0);
        _expect(IERC20Errors.ERC20InsufficientAllowance.selector, abi.encode(loans, 0, 5));
        _repay(OPERATOR, 5);
    }

    function test_forgive__by_the_lender__moves_no_money() external {
        _open(0);
        usd.rebase(MIRA, 0);
        _expectRepaid(RepaymentSource.Forgiveness, 0, 500e6, 7000e6);
        vm.prank(MIRA);
        require(loans.forgive(cluster, ADA, 500e6) == 500e6, "another part");
        vm.prank(MIRA);
        require(loans.forgive(cluster, ADA, LOAN) == 7000e6, "another rest");
        require(usd.balanceOf(MIRA) + loans.owedUsd6(MIRA) == 0, "money moved");
    }

    function test_forgive__nothing_or_after_the_lender_changed__refused() external {
        _open(0);
        _expectRange("maxUsd6", 0, 1, type(uint256).max);
        loans.forgive(cluster, ADA, 0);
        vm.prank(MIRA);
        loans.assign(cluster, ADA, BEN);
        _expect(IShareLoans.ShareLoans_NotTheLender.selector, abi.encode(MIRA, BEN));
        vm.prank(MIRA);
        loans.forgive(cluster, ADA, type(uint256).max);
    }

    function test_collect__income_below_the_debt__all_goes_to_the_lender() external {
        _open(1000);
        _warp(time + 71 days);
        uint256 income = _earn();
        require(600e6 - income <= 1, "the collateral earned something else");
        _expectRepaid(RepaymentSource.Income, 150e6, income - 150e6, 7650e6 - income);
        vm.expectEmit(address(loans));
        emit IShareLoans.Collected(cluster, ADA, income);
        require(_collect() == income && _spent(MIRA) == LOAN - income, "other dollars");
        _expectNothingToCollect();
        _collect();
    }

    function test_collect__more_than_the_debt__the_rest_goes_to_the_holders_payee() external {
        _open(0);
        vm.prank(ADA);
        share.setPayee(CY);
        usd.mint(wallet, 8000e6);
        _expectRepaid(RepaymentSource.Income, 0, LOAN, 0);
        vm.expectEmit(address(loans));
        emit IShareLoans.SurplusPaid(cluster, ADA, CY, 500e6);
        require(_collect() == 8000e6 && _spent(MIRA) == 0 && _gained(CY) == 500e6, "other dollars");
        _checkNoLoan();
        uint256 income = _earn();
        require(_collect() == income && _gained(CY) == 500e6 + income, "later income is stuck");
    }

    function test_collect__payee_is_the_loan_wallet__surplus_waits_and_is_not_reported() external {
        _open(0);
        vm.prank(ADA);
        share.setPayee(wallet);
        usd.mint(wallet, 8000e6);
        require(_collect() == LOAN && usd.balanceOf(wallet) == 500e6, "the surplus was reported");
        _expectNothingToCollect();
        _collect();
    }

    function test_collect_and_release__tokens_sent_before_any_loan__reach_the_holder() external {
        usd.mint(wallet, 1);
        require(_collect() == 1 && _gained(ADA) == 1, "dollars are stuck");
        address other = loans.walletOf(cluster, CY);
        _attest(other, CY, 1);
        vm.prank(BEN);
        share.transfer(other, 100 * SHARE);
        require(loans.release(cluster, CY) == 100 * SHARE && share.balanceOf(CY) == 100 * SHARE, "stuck");
    }

    function test_release__income_covers_the_rest__collects_and_returns_the_shares() external {
        _open(0);
        uint256 income = _earn();
        _expect(IShareLoans.ShareLoans_InDebt.selector, abi.encode(LOAN - income));
        _release();
        _repay(CY, 7000e6);
        vm.expectEmit(address(loans));
        emit IShareLoans.Released(cluster, ADA, ADA, 600 * SHARE);
        require(_release() == 600 * SHARE && share.balanceOf(ADA) == 1000 * SHARE, "other shares");
        require(_spent(MIRA) == 0 && _gained(ADA) == 7000e6 + income, "other dollars");
        _expectNoCollateral();
        _release();
    }

    function test_release__holders_attestation_revoked__waits_for_a_new_one() external {
        _open(0);
        _repay(ADA, LOAN);
        identities.revokeWallet(ADA);
        _expect(IHoldingRules.ERC7943CannotReceive.selector, abi.encode(ADA));
        _release();
        _warp(time + 1);
        _attest(ADA, ADA, 1);
        require(_release() == 600 * SHARE, "other shares");
    }

    function test_releaseTo__by_a_holder_without_attestation__sends_shares_to_another_investor() external {
        _open(0);
        identities.revokeWallet(ADA);
        _expect(IShareLoans.ShareLoans_InDebt.selector, abi.encode(LOAN));
        _releaseTo(ADA, CY, 200 * SHARE);
        usd.mint(wallet, LOAN);
        _expect(IShareLoans.ShareLoans_NotTheHolder.selector, abi.encode(CY, ADA));
        _releaseTo(CY, CY, 200 * SHARE);
        _expectRange("shares", 0, 1, 600 * SHARE);
        _releaseTo(ADA, CY, 0);
        _expect(IHoldingRules.ERC7943CannotReceive.selector, abi.encode(MIRA));
        _releaseTo(ADA, MIRA, 200 * SHARE);
        vm.expectEmit(address(loans));
        emit IShareLoans.Released(cluster, ADA, CY, 200 * SHARE);
        _releaseTo(ADA, CY, 200 * SHARE);
        require(share.balanceOf(CY) == 200 * SHARE && _spent(MIRA) == 0, "other shares or dollars");
    }

    function test_multicall__repay_and_release__in_one_transaction() external {
        _open(0);
        bytes[] memory calls = new bytes[](2);
        calls[0] = abi.encodeCall(loans.repay, (cluster, ADA, LOAN));
        calls[1] = abi.encodeCall(loans.release, (cluster, ADA));
        vm.prank(ADA);
        loans.multicall(calls);
        require(_spent(ADA) == 0 && share.balanceOf(ADA) == 1000 * SHARE, "not as before the loan");
    }

    function test_repayment__suspended_stale_and_paused__still_works() external {
        _open(0);
        uint256 income = _earn();
        registry.suspend(cluster);
        waterfall.pauseInflow(7 days);
        require(oracle.isStale(cluster) && _collect() == income, "not collected");
        require(_repay(ADA, LOAN) == LOAN - income && _release() == 600 * SHARE, "not released");
    }

    function test_scene__600_dollars_a_month__repay_the_loan_in_14_months() external {
        _open(1100);
        uint256 months;
        for (; _debt() != 0; ++months) {
            _payIncome(2000e6);
            _warp(time + 730 hours);
            _collect();
        }
        require(months == 14 && _release() == 600 * SHARE, "another duration");
        require(_gained(MIRA) / 1e6 == 502, "other interest");
    }

    // ------------------------------------------------------------------ retirement

    function test_attack__issuer_retires_and_pays_out_at_once__the_lender_is_paid_first() external {
        _open(0);
        registry.retire(cluster);
        _payProceeds(50_000e6);
        capital.claimCapital(cluster, ADA);
        require(_gained(ADA) == LOAN + 10_000e6, "the borrower got the collateral's proceeds");
        require(_collect() == 15_000e6, "other proceeds");
        require(_spent(MIRA) == 0 && _gained(ADA) == 25_000e6, "other dollars");
    }

    function test_retire__with_loans_and_offers_open__nothing_stays_locked() external {
        _open(0);
        _startAuction();
        _ask(ADA, 30e6);
        uint256 income = _earn();
        LoanOffer memory offer = _post(_credit());
        registry.retire(cluster);
        _checkSale(0, 0);
        _expect(IShareLoans.ShareLoans_Retired.selector, abi.encode(cluster));
        _buy(CY, 100 * SHARE);
        _expect(IShareLoans.ShareLoans_Retired.selector, abi.encode(cluster));
        _lower();
        _expect(IShareLoans.ShareLoans_NotLive.selector, abi.encode(cluster));
        _borrow(offer, 0, LOAN);
        _expect(IShareLoans.ShareLoans_NotLive.selector, abi.encode(cluster));
        _post(_credit());
        vm.prank(MIRA);
        loans.cancel(offer);

        _payProceeds(12_500e6);
        require(_collect() == 3750e6 + income && _debt() == 3750e6 - income, "another debt");
        _payProceeds(12_500e6);
        _collect();
        _expect(IClusterShareNotices.ClusterShare_BooksClosed.selector, abi.encode(cluster));
        _release();
        _payProceeds(12_500e6);
        _collect();
        require(_spent(MIRA) == 0 && _gained(ADA) == 11_250e6 + income, "other dollars");
        require(usd.balanceOf(wallet) + capital.claimableCapitalUsd6(cluster, wallet) == 0, "money is left");
    }

    function test_release__retired_with_open_books__returns_the_shares() external {
        _open(0);
        registry.retire(cluster);
        _repay(ADA, LOAN);
        require(_release() == 600 * SHARE, "other shares");
    }

    function test_collect__proceeds_below_the_debt__the_lender_has_no_claim_on_the_borrower() external {
        _open(0);
        registry.retire(cluster);
        _payProceeds(12_500e6);
        capital.claimCapital(cluster, wallet);
        _collect();
        _expectNothingToCollect();
        _collect();
        require(_debt() == 3750e6 && _spent(MIRA) == 3750e6 && _gained(ADA) == LOAN, "the borrower paid");
    }
}
