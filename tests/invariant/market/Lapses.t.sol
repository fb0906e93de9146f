// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IShareOfferBook} from "../../../contracts/market/interfaces/IOfferBook.sol";
import {LoanOffer} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {ShareOffer} from "../../../contracts/market/interfaces/IShareMarket.sol";
import {IAuctioned} from "../../../contracts/market/ShareOfferBook.sol";
import {vm} from "../Vm.sol";
import {ShareLoanFixture} from "./ShareLoanFixture.sol";

contract AuctionStub {
    uint256 public stage;

    function setStage(uint256 stage_) external {
        stage = stage_;
    }
}

/// @notice Offers to trade or lend lapse when an auction of their cluster opens or ends. This contract is the issuer.
contract LapsesTest is ShareLoanFixture {
    AuctionStub private _auction;
    bool private _burnsGas;

    function setUp() external {
        _deployLoans();
        _auction = new AuctionStub();
    }

    function auction() external view returns (AuctionStub) {
        while (_burnsGas) {}
        return _auction;
    }

    function _take(ShareOffer memory offer) private {
        vm.prank(BEN);
        market.take(offer, offer.shares);
    }

    function test_take__the_stage_has_changed__reverts_but_a_later_offer_trades() external {
        for (uint256 stage = 1; stage <= 2; ++stage) {
            ShareOffer memory offer = _post(_sale());
            _auction.setStage(stage);
            _expect(IShareOfferBook.OfferBook_AuctionSince.selector, abi.encode(market.idOf(offer)));
            _take(offer);
            _take(_post(_sale()));
        }
    }

    function test_borrow__the_stage_has_changed__reverts_but_a_later_offer_lends() external {
        LoanOffer memory offer = _post(_credit());
        _auction.setStage(1);
        _expect(IShareOfferBook.OfferBook_AuctionSince.selector, abi.encode(loans.idOf(offer)));
        _borrow(offer, 600 * SHARE, LOAN);
        _open(1100);
    }

    function test_saleOf__the_stage_has_changed__the_holders_price_lapses_but_a_later_one_sells() external {
        _open(1100);
        for (uint256 stage = 1; stage <= 2; ++stage) {
            _ask(ADA, 300e6);
            _auction.setStage(stage);
            (uint256 price, uint256 shares) = loans.saleOf(cluster, ADA);
            require(price == 0 && shares == 0, "the price stands");
        }
        _ask(ADA, 300e6);
        (uint256 bought,) = _buy(BEN, SHARE);
        require(bought == SHARE, "a later price does not sell");
    }

    function test_cancel__a_lapsed_offer__works_and_it_cannot_be_posted_again() external {
        ShareOffer memory offer = _post(_sale());
        bytes32 offerId = market.idOf(offer);
        _auction.setStage(1);
        require(market.left(offerId) == offer.shares);
        vm.prank(ADA);
        market.cancel(offer);
        require(market.left(offerId) == 0 && market.wasPosted(offerId));
    }

    function test_isLapsed__very_many_auctions__stages_are_still_told_apart() external {
        _auction.setStage(1 << 23);
        bytes32 offerId = market.idOf(_post(_sale()));
        require(!market.isLapsed(offerId) && !market.isLapsed(0));
        _auction.setStage((1 << 23) + (1 << 22));
        require(market.isLapsed(offerId));
    }

    /// @dev A view that runs out of gas counts as stage 0, which is also the stage of most offers.
    function test_take__lapsed__no_gas_limit_gets_past_the_check() external {
        ShareOffer memory offer = _post(_sale());
        _auction.setStage(1);
        bytes memory call = abi.encodeCall(market.take, (offer, offer.shares));
        for (uint256 gas = 5000; gas < 300_000; gas += 250) {
            vm.prank(BEN);
            (bool isTaken,) = address(market).call{gas: gas}(call);
            require(!isTaken, "taken");
        }
    }

    function test_post__the_issuer_reverts_with_an_address__the_offer_never_lapses() external {
        vm.mockCallRevert(address(this), abi.encodeCall(IAuctioned.auction, ()), abi.encode(_auction));
        ShareOffer memory offer = _post(_sale());
        _auction.setStage(1);
        _take(offer);
    }

    function test_post__the_issuer_burns_all_gas__costs_a_bounded_amount() external {
        _burnsGas = true;
        uint256 gas = gasleft();
        ShareOffer memory offer = _post(_sale());
        require(gas - gasleft() < 300_000);
        _take(offer);
    }
}
