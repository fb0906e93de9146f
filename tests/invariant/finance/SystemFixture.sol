// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Powers} from "../../../contracts/access/Powers.sol";
import {IVehicle} from "../../../contracts/finance/IVehicle.sol";
import {ILeases, LeaseOffer} from "../../../contracts/market/interfaces/ILeases.sol";
import {IShareLoans, LoanOffer} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {IDisputes} from "../../../contracts/oracle/interfaces/IDisputes.sol";
import {ProceedsKind} from "../../../contracts/revenue/interfaces/ICapitalProceeds.sol";
import {vm} from "../Vm.sol";
import {PromisesFixture} from "./PromisesFixture.sol";

/// @notice Adds Leases, ShareLoans and Disputes to the system. Whoever inherits is also the arbiter.
abstract contract SystemFixture is PromisesFixture {
    address internal constant LESSEE = address(0x1EA5E);

    ILeases internal leases;
    IShareLoans internal loans;
    IDisputes internal disputes;
    uint32 private _salt;

    function _buildWhole() internal {
        _build(true, "REFI");
        leases = ILeases(_new("Leases", abi.encode(authority, registry, oracle, waterfall, usd)));
        loans = IShareLoans(
            _new("ShareLoans", abi.encode(registry, identities, oracle, waterfall, capital, usd))
        );
        disputes =
            IDisputes(_new("Disputes", abi.encode(address(0x7EA), authority, registry, oracle, this, usd)));
        bytes4[] memory selectors = new bytes4[](3);
        (selectors[0], selectors[1]) = (oracle.hold.selector, oracle.settle.selector);
        selectors[2] = oracle.markRefuted.selector;
        authority.setTargetFunctionRole(address(oracle), selectors, Powers.DISPUTES_ROLE);
        authority.grantRole(Powers.DISPUTES_ROLE, address(disputes), 0);
    }

    function _try(address caller, address target, bytes memory data) internal returns (bool done) {
        vm.prank(caller);
        (done,) = target.call(data);
    }

    // ------------------------------------------------------------------ reports and disputes

    /// @dev `available` GPUs work, and are reported on time.
    function _run(uint256 epochs, uint256 available) internal {
        _report(epochs, available);
        oracle.finalize(cluster, 10_000);
    }

    /// @dev Challenges the newest hour. The oracle needs a dispute window.
    function _challenge(address challenger) internal returns (uint32 epoch) {
        epoch = oracle.nextEpoch(cluster) - 1;
        _fund(challenger, address(disputes), 1000e6);
        vm.prank(challenger);
        disputes.challenge(keccak256(abi.encode(cluster, epoch)), cluster, epoch, "wrong");
    }

    // ------------------------------------------------------------------ the market

    /// @dev `lessee` tries to rent all GPUs at $2.20 from the next hour.
    function _rent(address lessee, uint32 hourCount) internal returns (bool done) {
        return _rent(lessee, hourCount, 0);
    }

    function _rent(address lessee, uint32 hourCount, uint16 endFeeBps) internal returns (bool done) {
        LeaseOffer memory offer;
        offer.endFeeBps = endFeeBps;
        (offer.maker, offer.clusterId, offer.gpus, offer.priceUsd6PerGpuHour) =
        (OPERATOR, cluster, GPUS, 2.2e6);
        offer.fromEpoch = uint32(time / 1 hours + 1);
        (offer.untilEpoch, offer.minHours) = (offer.fromEpoch + hourCount, 1);
        (offer.expiresAt, offer.salt) = (uint40(time + 1 days), ++_salt);
        if (!_try(OPERATOR, address(leases), abi.encodeCall(leases.post, (offer)))) return false;
        _fund(lessee, address(leases), uint256(hourCount) * GPUS * 2.2e6);
        return _try(
            lessee,
            address(leases),
            abi.encodeCall(leases.rent, (offer, GPUS, offer.fromEpoch, offer.untilEpoch))
        );
    }

    /// @dev `borrower` tries to borrow $1,000 from `lender` against 100 shares.
    function _pledge(address borrower, address lender) internal returns (bool done) {
        LoanOffer memory offer;
        (offer.maker, offer.clusterId, offer.amountUsd6) = (lender, cluster, 1000e6);
        (offer.limitUsd6PerShare, offer.noticeDays) = (50e6, 7);
        (offer.expiresAt, offer.salt) = (uint40(time + 1 days), ++_salt);
        if (!_try(lender, address(loans), abi.encodeCall(loans.post, (offer)))) return false;
        _fund(lender, address(loans), 1000e6);
        _admitAs(loans.walletOf(cluster, borrower), borrower);
        vm.prank(borrower);
        share.approve(address(loans), ALL);
        return _try(
            borrower,
            address(loans),
            abi.encodeCall(loans.borrow, (offer, borrower, uint64(100 * SHARE), 1000e6))
        );
    }

    /// @dev Admits `wallet` for the investor of `owner`, unless it is admitted.
    function _admitAs(address wallet, address owner) internal {
        if (!identities.canReceive(wallet)) _attest(wallet, uint128(uint160(owner)), 276, START + 3650 days);
    }

    // ------------------------------------------------------------------ orders and sales

    /// @dev Transfer agent and trustee order that `amount` of `owner`'s shares go to FRIEND.
    function _order(address owner, uint256 amount) internal returns (uint256 id) {
        _try(AGENT, address(enforcement), abi.encodeCall(enforcement.freeze, (cluster, owner, ALL, "case")));
        vm.prank(AGENT);
        id = enforcement.proposeForcedTransfer(cluster, owner, FRIEND, amount, "case");
        vm.prank(TRUSTEE);
        enforcement.confirmOrder(id);
    }

    /// @dev Sells the cluster for $2,000,000. It takes 30 days.
    function _sellCluster() internal {
        _fund(BUYER, address(vehicle), 2_000_000e6);
        _decide(address(vehicle), abi.encodeCall(IVehicle.windUp, (BUYER, 2_000_000e6, ProceedsKind.Sale, 0)));
        _warp(auction.lot().endsAt);
        auction.close();
    }

    function _isAgent(address account) internal view returns (bool isMember) {
        (isMember,) = authority.hasRole(Powers.over(Powers.TRANSFER_AGENT, cluster), account);
    }
}
