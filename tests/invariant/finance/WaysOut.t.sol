// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IOffering, OfferingState} from "../../../contracts/finance/IOffering.sol";
import {Charter} from "../../../contracts/finance/IVehicle.sol";
import {Payees} from "../../../contracts/finance/Payees.sol";
import {vm} from "../Vm.sol";
import {FinanceFixture} from "./FinanceFixture.sol";

/// @notice Money has a way out of every state, whoever cannot be paid, is lost or has disappeared.
contract WaysOutTest is FinanceFixture {
    address private alice;
    address private bob;

    function setUp() external {
        _deploy();
        _found(_charter(), _terms());
    }

    function _isEmpty() private view {
        require(usd.balanceOf(address(offering)) == 0, "money is left");
        require(offering.totalsOf(cluster).escrowUsd6 == 0, "escrow is left");
    }

    function test_payee_blacklisted__order_never_placed__subscribers_are_refunded() external {
        (alice, bob) = _sell();
        usd.blacklist(SUPPLIER);
        vm.expectPartialRevert(bytes4(keccak256("Error(string)")));
        offering.release(cluster);
        _warp(DELIVER_BY);
        offering.refund(cluster, alice);
        offering.refund(cluster, bob);
        require(usd.balanceOf(alice) == 640_000e6);
        _isEmpty();
    }

    function test_investor_blacklisted__names_another_payee__is_refunded() external {
        alice = _admit(address(0xA11CE));
        bob = _admit(address(0xB0B0));
        _subscribe(alice, 100);
        _subscribe(bob, 100);
        _warp(CLOSES);
        usd.blacklist(alice);
        vm.expectPartialRevert(bytes4(keccak256("Error(string)")));
        offering.refund(cluster, alice);
        offering.refund(cluster, bob);

        vm.prank(alice);
        share.setPayee(address(0xA2));
        offering.refund(cluster, alice);
        require(usd.balanceOf(address(0xA2)) == 100 * PRICE);
        _isEmpty();
    }

    function test_stablecoin_paused__over_the_deadline__everybody_is_paid_afterwards() external {
        (alice, bob) = _sell();
        _install(32);
        _test(32);
        usd.pause();
        vm.expectPartialRevert(bytes4(keccak256("Error(string)")));
        offering.release(cluster);
        _warp(DELIVER_BY + 30 days);
        usd.unpause();
        offering.refund(cluster, alice);
        offering.release(cluster);
        offering.refund(cluster, bob);
        require(usd.balanceOf(SUPPLIER) == 960_000e6, "what was due in time is paid");
        _isEmpty();
    }

    function _recover(address lost, address replacement) private {
        _attest(lost, 77, 276, START + 3650 days);
        _attest(replacement, 77, 276, START + 3650 days);
        _subscribe(lost, 6400);
        vm.prank(AGENT);
        enforcement.freeze(cluster, lost, ALL, bytes32(uint256(1)));
        vm.prank(AGENT);
        uint256 order = enforcement.proposeRecovery(cluster, lost, replacement, bytes32(uint256(1)));
        vm.prank(TRUSTEE);
        enforcement.confirmOrder(order);
        _warp(time + 14 days);
        vm.prank(enforcement.order(order).to);
        enforcement.executeOrder(order);
    }

    function test_wallet_recovered__offering_sold__the_replacement_has_the_shares() external {
        _recover(address(0x1057), address(0x4E4));
        _warp(CLOSES);
        _allot(address(0x1057));
        require(share.balanceOf(address(0x4E4)) == 6400 * SHARE);
        require(offering.stateOf(cluster) == OfferingState.Sold);
    }

    function test_wallet_recovered__replacement_is_the_last_allowed_holder__gets_both_allotments() external {
        Charter memory charter = _charter();
        charter.limits.maxHolders = 1;
        _found(charter, _terms());
        _recover(address(0x1057), address(0x4E4));
        _subscribe(address(0x4E4), 10);
        _warp(CLOSES);
        _allot(address(0x4E4));
        _allot(address(0x1057));
        require(share.balanceOf(address(0x4E4)) == 6410 * SHARE);
    }

    function test_wallet_recovered__offering_failed__the_replacement_has_the_money() external {
        _recover(address(0x1057), address(0x4E4));
        vm.prank(SPONSOR);
        offering.cancel(cluster);
        vm.expectRevert(abi.encodeWithSelector(Payees.Payees_Frozen.selector, address(share), address(0x4E4)));
        offering.refund(cluster, address(0x1057));
        vm.prank(TRUSTEE);
        enforcement.unfreeze(cluster, address(0x4E4), 0);
        offering.refund(cluster, address(0x1057));
        require(usd.balanceOf(address(0x4E4)) == 640_000e6);
        _isEmpty();
    }

    function test_allotment_refused__others_fill_the_soft_cap__the_refused_are_refunded() external {
        alice = _admit(address(0xA11CE));
        bob = _admit(address(0xB0B0));
        _subscribe(alice, 6400);
        _subscribe(bob, 6400);
        _warp(CLOSES);
        identities.revokeWallet(bob);
        _allot(alice);
        _allot(bob);
        require(offering.refundableUsd6(cluster, bob) == 0, "bob can be attested again until the end");
        _warp(CLOSES + 7 days);
        offering.refund(cluster, bob);
        require(usd.balanceOf(bob) == 640_000e6 && share.balanceOf(bob) == 0);
        offering.release(cluster);
        require(usd.balanceOf(SUPPLIER) == 320_000e6, "only issued shares pay");
        _install(GPUS);
        _test(GPUS);
        offering.release(cluster);
        _isEmpty();
    }

    function test_sponsor_disappears__before_the_order__the_trustee_cancels() external {
        (alice, bob) = _sell();
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_NotAParty.selector, cluster, STRANGER));
        vm.prank(STRANGER);
        offering.cancel(cluster);
        vm.prank(TRUSTEE);
        offering.cancel(cluster);
        offering.refund(cluster, alice);
        offering.refund(cluster, bob);
        _isEmpty();
    }

    /// @dev Attack 4 of the design.
    function test_order_fails__supplier_returns_a_part__subscribers_bear_the_rest() external {
        (alice, bob) = _sell();
        offering.release(cluster);
        vm.expectRevert(
            abi.encodeWithSelector(IOffering.Offering_TooLateToCancel.selector, cluster, 640_000e6)
        );
        vm.prank(SPONSOR);
        offering.cancel(cluster);

        _warp(DELIVER_BY);
        offering.refund(cluster, alice);
        require(usd.balanceOf(alice) == 320_000e6, "the deposit is lost for now");
        vm.prank(SUPPLIER);
        usd.approve(address(offering), 400_000e6);
        vm.prank(SUPPLIER);
        offering.giveBack(cluster, 400_000e6);
        offering.refund(cluster, alice);
        offering.refund(cluster, bob);
        require(usd.balanceOf(alice) == 520_000e6 && usd.balanceOf(bob) == 520_000e6);
        _isEmpty();
    }

    function test_order_fails__supplier_returns_everything__refunds_need_not_wait() external {
        (alice, bob) = _sell();
        offering.release(cluster);
        vm.prank(SUPPLIER);
        usd.approve(address(offering), 640_000e6);
        vm.prank(SUPPLIER);
        offering.giveBack(cluster, 640_000e6);
        vm.expectRevert(abi.encodeWithSelector(IOffering.Offering_NothingToRelease.selector, cluster));
        offering.release(cluster);
        vm.prank(SPONSOR);
        offering.cancel(cluster);
        offering.refund(cluster, alice);
        offering.refund(cluster, bob);
        require(usd.balanceOf(alice) == 640_000e6);
        _isEmpty();
    }

    function test_rounding__prices_that_divide_nothing__a_unit_an_investor_stays() external {
        (alice, bob) = (_admit(address(0xA11CE)), _admit(address(0xB0B0)));
        _subscribe(alice, 6397);
        _subscribe(bob, 3001);
        _warp(CLOSES);
        _allot(alice);
        _allot(bob);
        offering.release(cluster);
        _warp(DELIVER_BY);
        vm.prank(SUPPLIER);
        usd.approve(address(offering), 1_000_003);
        vm.prank(SUPPLIER);
        offering.giveBack(cluster, 1_000_003);
        offering.refund(cluster, alice);
        offering.refund(cluster, bob);
        require(offering.totalsOf(cluster).escrowUsd6 == 1, "rounding favours the escrow");
    }

    function _name(address payee) private {
        bytes memory data = abi.encodeCall(IOffering.changePayee, (cluster, payee));
        _consent(SPONSOR, address(offering), data);
        _consent(TRUSTEE, address(offering), data);
        _consent(address(governor), address(offering), data);
        _warp(time + 14 days);
        vehicle.act(address(offering), data);
    }

    function test_order_fails__another_supplier__is_paid_what_the_first_returned() external {
        _sell();
        offering.release(cluster);
        vm.prank(SUPPLIER);
        usd.approve(address(offering), 600_000e6);
        vm.prank(SUPPLIER);
        offering.giveBack(cluster, 600_000e6);
        _name(address(0x5021));
        require(offering.release(cluster) == 600_000e6 && usd.balanceOf(address(0x5021)) == 600_000e6);
        _install(GPUS);
        _test(GPUS);
        offering.release(cluster);
        _isEmpty();
    }

    function test_payee_blacklisted__after_delivery__its_money_waits_for_it() external {
        _sell();
        _install(GPUS);
        _test(GPUS);
        usd.blacklist(SUPPLIER);
        _warp(SETTLES);
        require(offering.refundableUsd6(cluster, address(0xA11CE)) == 0);
        usd.unBlacklist(SUPPLIER);
        require(offering.release(cluster) == 1_280_000e6);
        _isEmpty();
    }
}
