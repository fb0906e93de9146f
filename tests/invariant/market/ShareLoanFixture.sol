// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Powers} from "../../../contracts/access/Powers.sol";
import {HoldingLimits} from "../../../contracts/compliance/interfaces/IHoldingRules.sol";
import {
    IShareLoans,
    LoanOffer,
    RepaymentSource,
    ShareLoan
} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {ShareLoans} from "../../../contracts/market/ShareLoans.sol";
import {ProceedsKind} from "../../../contracts/revenue/interfaces/ICapitalProceeds.sol";
import {IncomeKind} from "../../../contracts/revenue/interfaces/IRevenueSink.sol";
import {Enforcement} from "../../../contracts/share/Enforcement.sol";
import {vm} from "../Vm.sol";
import {MarketFixture} from "./MarketFixture.sol";

/// @notice ShareLoans on the market's core, with the real Enforcement. Ada borrows, Mira lends, Ben refinances and Cy buys.
///         Whoever inherits is also trustee and transfer agent.
abstract contract ShareLoanFixture is MarketFixture {
    /// @dev Another wallet of Ada's, for recoveries.
    address internal constant HEIR = address(0xA4);
    uint64 internal constant LOAN = 7500e6;
    /// @dev The frozen amount of a completely frozen wallet.
    uint256 internal constant WHOLE = type(uint64).max;

    Enforcement internal enforcement;
    ShareLoans internal loans;
    /// @dev Ada's loan wallet.
    address internal wallet;

    function _deployLoans() internal {
        _deploy();
        loans = new ShareLoans(registry, identities, oracle, waterfall, capital, usd);
        // The role that may block wallets, since the fixture assigns that function to no other.
        authority.grantRole(authority.ADMIN_ROLE(), address(enforcement), 0);
        authority.grantRole(Powers.REGISTRAR_ROLE, address(this), 0);
        _attest(HEIR, ADA, 1);
        usd.mint(HEIR, CASH);
        for (uint160 i; i < 5; ++i) {
            vm.prank(address(uint160(ADA) + i));
            usd.approve(address(loans), type(uint256).max);
        }
        _prepareCluster();
    }

    function _enforcer() internal override returns (address) {
        enforcement = new Enforcement(authority, registry, identities);
        return address(enforcement);
    }

    /// @dev For the cluster that was founded last.
    function _prepareCluster() internal {
        authority.grantRole(Powers.over(Powers.TRUSTEE, cluster), address(this), 0);
        authority.grantRole(Powers.over(Powers.TRANSFER_AGENT, cluster), address(this), 0);
        wallet = loans.walletOf(cluster, ADA);
        _attest(wallet, ADA, 1);
        for (uint160 i; i < 5; ++i) {
            vm.prank(address(uint160(ADA) + i));
            share.approve(address(loans), type(uint256).max);
        }
    }

    // ------------------------------------------------------------------ Ada's loan

    /// @dev Mira lends $20,000 until tomorrow: up to $15 a share, at 11 %, with a notice of 7 days.
    function _credit() internal returns (LoanOffer memory offer) {
        (offer.maker, offer.clusterId, offer.amountUsd6) = (MIRA, cluster, 20_000e6);
        (offer.limitUsd6PerShare, offer.rateBps, offer.noticeDays) = (15e6, 1100, 7);
        (offer.expiresAt, offer.salt) = (uint40(time + 1 days), ++salt);
    }

    function _post(LoanOffer memory offer) internal returns (LoanOffer memory) {
        vm.prank(offer.maker);
        loans.post(offer);
        return offer;
    }

    function _borrow(LoanOffer memory offer, uint64 shares, uint64 amount) internal returns (uint256) {
        vm.prank(ADA);
        return loans.borrow(offer, ADA, shares, amount);
    }

    /// @dev Ada borrows $7,500 on 600 shares.
    function _open(uint16 rateBps) internal {
        LoanOffer memory offer = _credit();
        offer.rateBps = rateBps;
        _borrow(_post(offer), 600 * SHARE, LOAN);
    }

    function _collect() internal returns (uint256) {
        return loans.collect(cluster, ADA);
    }

    function _repay(address payer, uint256 amount) internal returns (uint256) {
        vm.prank(payer);
        return loans.repay(cluster, ADA, amount);
    }

    function _release() internal returns (uint256) {
        return loans.release(cluster, ADA);
    }

    function _releaseTo(address holder, address receiver, uint256 shares) internal {
        vm.prank(holder);
        loans.releaseTo(cluster, ADA, receiver, shares);
    }

    function _callLoan() internal {
        vm.prank(MIRA);
        loans.callLoan(cluster, ADA);
    }

    function _startAuction() internal {
        _callLoan();
        _warp(time + 7 days);
    }

    function _lower() internal returns (uint256) {
        return loans.lower(cluster, ADA);
    }

    function _lowerDaily(uint256 steps) internal returns (uint256 price) {
        for (uint256 i; i < steps; ++i) {
            _warp(time + 1 days);
            price = _lower();
        }
    }

    function _ask(address holder, uint64 price) internal {
        vm.prank(holder);
        loans.setPrice(cluster, ADA, price, uint40(time + 30 days));
    }

    function _buy(address buyer, uint256 most) internal returns (uint256 shares, uint256 amount) {
        vm.prank(buyer);
        return loans.buy(cluster, ADA, most, type(uint256).max);
    }

    // ------------------------------------------------------------------ the world

    /// @dev Without reports a cluster is stale after four hours. This stands in for them.
    function _setStale(bool isStale) internal {
        vm.mockCall(address(oracle), abi.encodeCall(oracle.isStale, (cluster)), abi.encode(isStale));
    }

    /// @dev Pays the cluster. The holders receive it within 28 hours.
    function _payIncome(uint256 amount) internal {
        usd.mint(address(this), amount);
        usd.approve(address(waterfall), amount);
        waterfall.receiveIncome(cluster, amount, IncomeKind.Other, 0);
        waterfall.distribute(cluster);
    }

    /// @dev Lets a dollar a share stream for two days. Returns the loan wallet's part, which can be a unit short.
    function _earn() internal returns (uint256) {
        _payIncome(2000e6);
        _warp(time + 2 days);
        return share.claimableUsd6(wallet);
    }

    function _payProceeds(uint256 amount) internal {
        usd.mint(address(this), amount);
        usd.approve(address(capital), amount);
        capital.depositProceeds(cluster, amount, ProceedsKind.Sale, 0);
    }

    function _freeze(address account, uint256 amount) internal {
        enforcement.freeze(cluster, account, amount, "case");
    }

    function _unfreeze(address account) internal {
        enforcement.unfreeze(cluster, account, 0);
    }

    /// @dev Takes 14 days, and leaves the replacement completely frozen.
    function _recover(address lost, address replacement) internal {
        if (share.getFrozenTokens(lost) != WHOLE) _freeze(lost, WHOLE);
        _execute(enforcement.proposeRecovery(cluster, lost, replacement, "case"), 14 days);
    }

    /// @dev Takes 30 days.
    function _seize(uint256 shares) internal {
        _freeze(wallet, shares);
        _execute(enforcement.proposeForcedTransfer(cluster, wallet, BEN, shares, "case"), 30 days);
    }

    function _execute(uint256 orderId, uint256 delay) private {
        enforcement.confirmOrder(orderId);
        _warp(time + delay);
        vm.prank(enforcement.order(orderId).to);
        enforcement.executeOrder(orderId);
    }

    /// @dev Takes 7 days if it is a rise.
    function _setLeastHolding(uint64 least) internal {
        HoldingLimits memory limits;
        limits.minHolding = least;
        identities.scheduleLimits(address(share), limits);
        if (identities.limitsOf(address(share)).minHolding == least) return;
        _warp(time + 7 days);
        identities.applyRules(address(share));
    }

    // ------------------------------------------------------------------ checks

    function _debt() internal view returns (uint256) {
        return loans.debtUsd6(cluster, ADA);
    }

    function _loan() internal view returns (ShareLoan memory) {
        return loans.loanOf(cluster, ADA);
    }

    function _gained(address person) internal view returns (uint256) {
        return usd.balanceOf(person) - CASH;
    }

    function _id(LoanOffer memory offer) internal pure returns (bytes32) {
        return keccak256(abi.encode(offer));
    }

    function _checkLoan(ShareLoan memory expected) internal view {
        require(keccak256(abi.encode(_loan())) == keccak256(abi.encode(expected)), "another loan is stored");
    }

    function _checkNoLoan() internal view {
        ShareLoan memory none;
        _checkLoan(none);
    }

    function _checkSale(uint256 price, uint256 shares) internal view {
        (uint256 actualPrice, uint256 actualShares) = loans.saleOf(cluster, ADA);
        require(actualPrice == price, "another price");
        require(actualShares == shares, "other shares are for sale");
    }

    function _expectRepaid(RepaymentSource source, uint256 interest, uint256 principal, uint256 debt)
        internal
    {
        vm.expectEmit(address(loans));
        emit IShareLoans.Repaid(cluster, ADA, MIRA, source, interest, principal, debt);
    }

    function _expectNotForSale() internal {
        _expect(IShareLoans.ShareLoans_NotForSale.selector, abi.encode(cluster, ADA));
    }

    function _expectNothingToCollect() internal {
        _expect(IShareLoans.ShareLoans_NothingToCollect.selector, abi.encode(wallet));
    }

    function _expectNoCollateral() internal {
        _expect(IShareLoans.ShareLoans_NoCollateral.selector, abi.encode(wallet));
    }
}
