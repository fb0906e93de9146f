// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20Errors} from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";
import {InflowPausable} from "../../../contracts/access/InflowPausable.sol";
import {IHoldingRules} from "../../../contracts/compliance/interfaces/IHoldingRules.sol";
import {IOfferBook} from "../../../contracts/market/interfaces/IOfferBook.sol";
import {
    IShareLoans,
    LoanOffer,
    RepaymentSource,
    ShareLoan
} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {IClusterRegistry} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {vm} from "../Vm.sol";
import {ShareLoanFixture} from "./ShareLoanFixture.sol";

/// @notice Offers of loans, borrowing, refinancing and assignment.
contract ShareBorrowingTest is ShareLoanFixture {
    function setUp() external {
        _deployLoans();
    }

    function test_post__once__is_published_and_moves_nothing() external {
        LoanOffer memory offer = _credit();
        vm.expectEmit(address(loans));
        emit IShareLoans.OfferPosted(_id(offer), cluster, MIRA, offer);
        vm.prank(MIRA);
        require(loans.post(offer) == _id(offer) && loans.idOf(offer) == _id(offer), "another id");
        require(loans.left(_id(offer)) == 20_000e6 && _spent(MIRA) == 0, "dollars were reserved");
        _expect(IOfferBook.OfferBook_AlreadyPosted.selector, abi.encode(_id(offer)));
        _post(offer);
    }

    function test_post__bad_terms__refused_with_the_limits() external {
        LoanOffer memory offer = _credit();
        offer.expiresAt = uint40(time + 30 days + 1);
        _expectRange("expiresAt", offer.expiresAt, time + 1, time + 30 days);
        _post(offer);
        offer.noticeDays = 91;
        _expectRange("noticeDays", 91, 7, 90);
        _post(offer);
        offer.rateBps = 10_001;
        _expectRange("rateBps", 10_001, 0, 10_000);
        _post(offer);
        offer.limitUsd6PerShare = 0;
        _expectRange("limitUsd6PerShare", 0, 1, type(uint64).max / 6);
        _post(offer);
        offer.minUsd6 = offer.amountUsd6 + 1;
        _expectRange("minUsd6", offer.minUsd6, 0, offer.amountUsd6);
        _post(offer);
        offer.amountUsd6 = 0;
        _expectRange("amountUsd6", 0, 1, type(uint64).max);
        _post(offer);
        offer.taker = MIRA;
        _expect(IShareLoans.ShareLoans_OwnOffer.selector, abi.encode(MIRA));
        _post(offer);
        offer.clusterId = ClusterId.wrap(2);
        _expect(IShareLoans.ShareLoans_NotLive.selector, abi.encode(2));
        _post(offer);
    }

    function test_post_and_cancel__in_anothers_name__refused() external {
        LoanOffer memory offer = _credit();
        _expect(IOfferBook.OfferBook_NotTheMaker.selector, abi.encode(this, MIRA));
        loans.post(offer);
        _post(offer);
        _expect(IOfferBook.OfferBook_NotTheMaker.selector, abi.encode(this, MIRA));
        loans.cancel(offer);
    }

    function test_cancel__after_a_loan__closes_the_offer_and_keeps_the_loan() external {
        LoanOffer memory offer = _post(_credit());
        _borrow(offer, 600 * SHARE, LOAN);
        vm.expectEmit(address(loans));
        emit IOfferBook.OfferCancelled(_id(offer), MIRA, 12_500e6);
        vm.prank(MIRA);
        loans.cancel(offer);
        require(_debt() == LOAN, "the loan changed");
        _expect(IOfferBook.OfferBook_NotOpen.selector, abi.encode(_id(offer)));
        _borrow(offer, 0, LOAN);
    }

    function test_walletOf__other_borrower_or_cluster__another_address() external {
        address first = wallet;
        require(loans.walletOf(cluster, BEN) != first, "two borrowers share a wallet");
        _open(0);
        _found(8);
        _prepareCluster();
        require(wallet != first && _debt() == 0, "two clusters share a loan");
        _expect(IClusterRegistry.ClusterRegistry_UnknownCluster.selector, abi.encode(3));
        loans.walletOf(ClusterId.wrap(3), ADA);
        _register(8);
        _expect(IShareLoans.ShareLoans_NoShare.selector, abi.encode(3));
        loans.walletOf(ClusterId.wrap(3), ADA);
    }

    function test_borrow__first_loan__deploys_the_wallet_and_exchanges_shares_for_dollars() external {
        LoanOffer memory offer = _post(_credit());
        require(wallet.code.length == 0, "deployed before");
        vm.expectEmit(address(loans));
        emit IShareLoans.Borrowed(cluster, ADA, MIRA, _id(offer), wallet, 600 * SHARE, LOAN, LOAN, 12_500e6);
        require(_borrow(offer, 600 * SHARE, LOAN) == LOAN, "another amount");
        require(_gained(ADA) == LOAN && _spent(MIRA) == LOAN, "other dollars");
        require(share.balanceOf(wallet) == 600 * SHARE && share.balanceOf(ADA) == 400 * SHARE, "other shares");
        _checkLoan(_newLoan(offer, LOAN));
        _checkSale(0, 0);
        uint256 allowances = share.allowance(wallet, address(loans)) & usd.allowance(wallet, address(loans));
        require(allowances == type(uint256).max, "an allowance could run out");
        (bool answered,) = wallet.call("");
        require(wallet.code.length != 0 && !answered, "the wallet has a function");
    }

    function test_borrow__above_the_limit__refused_without_counting_the_least_holding() external {
        LoanOffer memory offer = _credit();
        offer.limitUsd6PerShare = 15_999_999;
        _post(offer);
        _expect(IShareLoans.ShareLoans_OverLimit.selector, abi.encode(1, 0));
        _borrow(offer, 99 * SHARE, 1);
        _expect(IShareLoans.ShareLoans_OverLimit.selector, abi.encode(16, 15));
        _borrow(offer, 100 * SHARE + 1, 16);
        _borrow(offer, 100 * SHARE + 1, 15);
    }

    function test_borrow__shares_sent_to_the_wallet_before__count_unless_frozen() external {
        LoanOffer memory offer = _post(_credit());
        vm.prank(BEN);
        share.transfer(wallet, 600 * SHARE);
        _freeze(wallet, 200 * SHARE);
        _expect(IShareLoans.ShareLoans_OverLimit.selector, abi.encode(LOAN, 4500e6));
        _borrow(offer, 0, LOAN);
        _unfreeze(wallet);
        _borrow(offer, 0, LOAN);
    }

    function test_borrow__below_the_smallest_loan__only_the_whole_remainder() external {
        LoanOffer memory offer = _post(_credit());
        _expect(IShareLoans.ShareLoans_TooSmall.selector, abi.encode(0, 1));
        _borrow(offer, 600 * SHARE, 0);
        (offer.amountUsd6, offer.minUsd6) = (4000e6, 3000e6);
        _post(offer);
        _expect(IShareLoans.ShareLoans_TooSmall.selector, abi.encode(3000e6 - 1, 3000e6));
        _borrow(offer, 600 * SHARE, 3000e6 - 1);
        _borrow(offer, 600 * SHARE, 3000e6);
        _repay(ADA, 3000e6);
        _expect(IShareLoans.ShareLoans_TooSmall.selector, abi.encode(1000e6 - 1, 1000e6));
        _borrow(offer, 0, 1000e6 - 1);
        _borrow(offer, 0, 1000e6);
    }

    function test_borrow__twice_in_one_block__second_gets_only_what_is_left() external {
        LoanOffer memory offer = _credit();
        offer.amountUsd6 = 10_000e6;
        _attest(loans.walletOf(cluster, BEN), BEN, 1);
        _borrow(_post(offer), 600 * SHARE, LOAN);
        _expect(IOfferBook.OfferBook_NotEnoughLeft.selector, abi.encode(_id(offer), LOAN, 2500e6));
        vm.prank(BEN);
        loans.borrow(offer, BEN, 600 * SHARE, LOAN);
        vm.prank(BEN);
        loans.borrow(offer, BEN, 600 * SHARE, 2500e6);
        require(_spent(MIRA) == 10_000e6, "more was lent than offered");
        require(_debt() == LOAN && loans.debtUsd6(cluster, BEN) == 2500e6, "the loans are mixed");
    }

    function test_borrow__any_field_changed__is_no_offer() external {
        LoanOffer memory offer = _post(_credit());
        _found(8);
        _found(8);
        for (uint256 field; field < 10; ++field) {
            bytes memory encoded = abi.encode(offer);
            encoded[32 * field + 31] ^= field == 2 ? bytes1(0x02) : bytes1(0x01);
            LoanOffer memory forged = abi.decode(encoded, (LoanOffer));
            _expect(IOfferBook.OfferBook_NotOpen.selector, abi.encode(_id(forged)));
            _borrow(forged, 600 * SHARE, LOAN);
        }
    }

    function test_borrow__not_the_taker_or_the_holder_or_too_late__refused() external {
        LoanOffer memory offer = _credit();
        offer.taker = BEN;
        _post(offer);
        _expect(IOfferBook.OfferBook_NotTheTaker.selector, abi.encode(ADA, BEN));
        _borrow(offer, 600 * SHARE, LOAN);
        _expect(IShareLoans.ShareLoans_NotTheHolder.selector, abi.encode(BEN, ADA));
        vm.prank(BEN);
        loans.borrow(offer, ADA, 600 * SHARE, LOAN);
        (offer.maker, offer.taker) = (ADA, address(0));
        _post(offer);
        _expect(IShareLoans.ShareLoans_OwnOffer.selector, abi.encode(ADA));
        _borrow(offer, 600 * SHARE, LOAN);
        offer = _post(_credit());
        _warp(offer.expiresAt);
        _expect(IOfferBook.OfferBook_Expired.selector, abi.encode(_id(offer), time));
        _borrow(offer, 600 * SHARE, LOAN);
    }

    function test_borrow__paused_stale_or_suspended__refused() external {
        LoanOffer memory offer = _post(_credit());
        waterfall.pauseInflow(1 hours);
        _warp(time + 1 hours - 1);
        _expect(InflowPausable.InflowPausable_Paused.selector, abi.encode(time + 1));
        _borrow(offer, 600 * SHARE, LOAN);
        _warp(time + 1);
        _borrow(offer, 600 * SHARE, 1);
        _warp(time + 3 hours + 1);
        _expect(IShareLoans.ShareLoans_Stale.selector, abi.encode(cluster));
        _borrow(offer, 0, LOAN);
        registry.suspend(cluster);
        _expect(IShareLoans.ShareLoans_NotLive.selector, abi.encode(cluster));
        _borrow(offer, 0, LOAN);
    }

    function test_borrow__wallet_not_attested_like_the_holder__refused() external {
        LoanOffer memory offer = _post(_credit());
        address other = loans.walletOf(cluster, BEN);
        for (uint256 i; i < 2; ++i) {
            if (i == 1) _attest(other, CY, 1);
            _expect(IShareLoans.ShareLoans_WalletNotAttested.selector, abi.encode(other, BEN));
            vm.prank(BEN);
            loans.borrow(offer, BEN, 600 * SHARE, LOAN);
        }
        _warp(time + 1);
        _attest(wallet, ADA, 2);
        _expect(IShareLoans.ShareLoans_WalletNotAttested.selector, abi.encode(wallet, ADA));
        _borrow(offer, 600 * SHARE, LOAN);
    }

    function test_borrow__no_new_shares_and_attestation_revoked__refused() external {
        _open(0);
        LoanOffer memory offer = _post(_credit());
        identities.revokeWallet(wallet);
        _expect(IHoldingRules.ERC7943CannotReceive.selector, abi.encode(wallet));
        _borrow(offer, 0, LOAN);
    }

    function test_borrow__lender_lacks_the_dollars__refused_with_the_stablecoins_error() external {
        LoanOffer memory offer = _post(_credit());
        usd.rebase(MIRA, LOAN - 1);
        _expect(IERC20Errors.ERC20InsufficientBalance.selector, abi.encode(MIRA, LOAN - 1, LOAN));
        _borrow(offer, 600 * SHARE, LOAN);
    }

    function test_borrow__with_a_called_loan__repays_it_and_ends_call_and_price() external {
        _open(1000);
        _warp(time + 66 days);
        _startAuction();
        _ask(ADA, 40e6);
        _setStale(false);
        LoanOffer memory offer = _credit();
        (offer.maker, offer.limitUsd6PerShare, offer.rateBps, offer.noticeDays) = (BEN, 14e6, 500, 30);
        _post(offer);
        _expect(IShareLoans.ShareLoans_TooSmall.selector, abi.encode(7650e6 - 1, 7650e6));
        _borrow(offer, 100 * SHARE, 7650e6 - 1);
        _expectRepaid(RepaymentSource.Refinancing, 150e6, LOAN, 0);
        vm.expectEmit(address(loans));
        emit IShareLoans.Borrowed(cluster, ADA, BEN, _id(offer), wallet, 100 * SHARE, 8000e6, 350e6, 12_000e6);
        require(_borrow(offer, 100 * SHARE, 8000e6) == 350e6, "another amount");
        require(_gained(MIRA) == 150e6 && _spent(BEN) == 8000e6 && _gained(ADA) == 7850e6, "other dollars");
        _checkLoan(_newLoan(offer, 8000e6));
        _checkSale(0, 0);
    }

    function test_borrow__again_from_the_lender_who_called__ends_the_call_and_pays_out_nothing() external {
        LoanOffer memory offer = _post(_credit());
        _borrow(offer, 600 * SHARE, LOAN);
        _callLoan();
        require(_borrow(offer, 0, LOAN) == 0 && _spent(MIRA) == LOAN, "dollars moved");
        require(loans.left(_id(offer)) == 5000e6, "the offer was not charged");
        _checkLoan(_newLoan(offer, LOAN));
    }

    function test_borrow__largest_terms_for_a_century__nothing_overflows() external {
        // Beyond 32 bits of seconds.
        _warp(2 ** 33);
        _attest(wallet, ADA, 1);
        _setStale(false);
        LoanOffer memory offer = _credit();
        (offer.amountUsd6, offer.limitUsd6PerShare) = (type(uint64).max, type(uint64).max / 6);
        (offer.rateBps, offer.noticeDays) = (10_000, 90);
        usd.rebase(MIRA, type(uint64).max);
        _borrow(_post(offer), 1000 * SHARE, type(uint64).max);
        _callLoan();
        require(_loan().noticeEndsAt == time + 90 days, "another notice");
        _warp(time + 100 * 365 days);
        _repay(ADA, 1);
        require(_debt() == 101 * uint256(type(uint64).max) - 1, "another debt");
        require(_loan().auctionUsd6PerShare == type(uint64).max / 6 * 6, "another start");
        usd.rebase(ADA, _debt());
        _repay(ADA, _debt() - 1);
        require(_debt() == 1, "another rest");
        uint256 price = _lower();
        require(price > 2 ** 63 && _loan().auctionUsd6PerShare == price, "another price");
        require(_loan().lowerFromAt == time + 1 days, "another day");
    }

    function test_assign__by_the_lender__only_the_lender_changes() external {
        _expect(IShareLoans.ShareLoans_NoDebt.selector, abi.encode(cluster, ADA));
        _assign(BEN);
        _open(0);
        _callLoan();
        usd.blacklist(MIRA);
        _repay(ADA, 500e6);
        address[3] memory invalid = [address(0), address(loans), wallet];
        for (uint256 i; i < 3; ++i) {
            _expect(IShareLoans.ShareLoans_InvalidLender.selector, abi.encode(invalid[i]));
            _assign(invalid[i]);
        }
        ShareLoan memory loan = _loan();
        vm.expectEmit(address(loans));
        emit IShareLoans.Assigned(cluster, ADA, BEN);
        _assign(BEN);
        loan.lender = BEN;
        _checkLoan(loan);
        _expect(IShareLoans.ShareLoans_NotTheLender.selector, abi.encode(MIRA, BEN));
        _assign(MIRA);
        _repay(ADA, LOAN);
        require(_gained(BEN) == 7000e6 && loans.owedUsd6(MIRA) == 500e6, "another lender was paid");
    }

    function _assign(address lender) private {
        vm.prank(MIRA);
        loans.assign(cluster, ADA, lender);
    }

    function _newLoan(LoanOffer memory offer, uint64 principal) private view returns (ShareLoan memory loan) {
        (loan.lender, loan.rateBps, loan.noticeDays) = (offer.maker, offer.rateBps, offer.noticeDays);
        (loan.principalUsd6, loan.countedAt) = (principal, uint40(time));
        (loan.limitUsd6PerShare, loan.leastHolding) = (offer.limitUsd6PerShare, 100 * SHARE);
    }
}
