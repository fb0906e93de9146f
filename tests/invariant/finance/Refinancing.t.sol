// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Facility} from "../../../contracts/finance/Facility.sol";
import {IAuction} from "../../../contracts/finance/IAuction.sol";
import {ILendingVault, LendingLimit} from "../../../contracts/finance/ILendingVault.sol";
import {ClusterSpec} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {vm} from "../Vm.sol";
import {OwnersFixture} from "./OwnersFixture.sol";

/// @notice A junior facility repays a senior one.
contract RefinancingTest is OwnersFixture {
    function setUp() external {
        _build(false);
        _deliver();
        _removeFloor();
    }

    function _refuse(Facility facility, Facility payee) private {
        vm.expectRevert(abi.encodeWithSelector(ILendingVault.Facility_InvalidPayee.selector, payee));
        covenants.checkPayee(address(facility), address(payee));
    }

    function test_F5__loan_in_default_and_at_auction__is_refinanced_against_its_agent() external {
        _borrow(senior, 1_000_000e6, LENDER);
        _warp(time + 100 days);
        _enforce(senior, LENDER, 0);
        bytes memory data = _opening(PRINCIPAL, time + 60 days, address(senior), FRIEND);
        _object(LENDER, address(junior), data);
        _consent(SPONSOR, address(junior), data);
        _consent(TRUSTEE, address(junior), data);
        _vote(ALICE, address(junior), data, true);
        vehicle.act(address(junior), data);
        require(junior.refinances() == address(senior) && junior.loan().terms.payee == address(senior));

        uint256 debt = senior.debtUsd6();
        _expectLendable(junior, debt, LendingLimit.RefinancedDebt);
        vm.expectRevert(
            abi.encodeWithSelector(
                ILendingVault.Facility_NotLendable.selector, debt + 1, debt, LendingLimit.RefinancedDebt
            )
        );
        junior.deposit(debt + 1, FRIEND);
        _fund(STRANGER, address(junior), debt);
        vm.expectEmit(address(junior));
        emit ILendingVault.Lent(address(senior), debt, debt);
        vm.expectEmit(address(senior));
        emit ILendingVault.Repaid(address(junior), debt, debt);
        vm.prank(STRANGER);
        junior.deposit(debt, FRIEND);

        require(senior.debtUsd6() == 0 && usd.balanceOf(address(junior)) == 0);
        require(vehicle.financing().debtUsd6 == debt, "total debt changed");
        require(vehicle.financing().lentUsd6 == 1_000_000e6, "the hardware was paid twice");
        require(vehicle.financing().sharesSoldUsd6 == 1_280_000e6);
        (address agent, bool isInDefault) = vehicle.leadAgent();
        require(agent == FRIEND && !isInDefault && junior.loan().startsAt == time);
        require(debt - senior.claim(LENDER) <= 1 && !auction.isRunning());
    }

    function test_deposit__sound_loan__is_refinanced_but_for_half_a_dollar_or_not_at_all() external {
        _borrow(senior, 1_000_000e6, LENDER);
        _open(junior, PRINCIPAL, address(senior), FRIEND);
        vm.expectPartialRevert(ILendingVault.Facility_DepositTooSmall.selector);
        junior.deposit(999_999.5e6 - 1, FRIEND);
        _lend(junior, FRIEND, 999_999.5e6);
        _expectLendable(junior, 0, LendingLimit.Closed);
    }

    /// @dev Interest accrues between reading the debt and the deposit, so some cents always stay.
    function test_attack__old_lender_sells_for_the_cents_that_refinancing_left__is_refused() external {
        _borrow(senior, 1_000_000e6, LENDER);
        _warp(time + 1200 days);
        _enforce(senior, LENDER, 0);
        _repay(senior, 500_000e6);
        _open(junior, PRINCIPAL, address(senior), FRIEND);
        _warp(auction.lot().endsAt - 2 days);
        uint256 debt = senior.debtUsd6();
        _warp(time + 1 minutes);
        _lend(junior, FRIEND, debt);
        require(senior.isInDefault() && senior.debtUsd6() < 1e6 && !auction.isRunning());
        vm.expectRevert(abi.encodeWithSelector(IAuction.Auction_NotInDefault.selector, senior));
        vm.prank(LENDER);
        auction.enforce(address(senior), 0);
    }

    function test_enforce__less_than_ten_dollars_in_default__is_refused() external {
        _borrow(senior, 1000e6, LENDER);
        _warp(time + 1200 days);
        _repay(senior, senior.debtUsd6() - 10e6);
        uint256 snapshot = vm.snapshotState();
        _enforce(senior, LENDER, 0);
        vm.revertToState(snapshot);
        _repay(senior, 1);
        vm.expectRevert(abi.encodeWithSelector(IAuction.Auction_NotInDefault.selector, senior));
        vm.prank(LENDER);
        auction.enforce(address(senior), 0);
    }

    function test_lendable__smaller_loan_or_worse_deal_scheduled__limits_refinancing_too() external {
        _borrow(senior, 1_000_000e6, LENDER);
        _open(spare, 400_000e6, address(senior), FRIEND);
        _expectLendable(spare, 400_000e6, LendingLimit.Principal);
        (ClusterSpec memory spec,) = registry.specAt(cluster, time / 1 hours);
        spec.pueBps = 20_000;
        vm.prank(address(vehicle));
        registry.scheduleSpec(cluster, uint32(time / 1 hours + 200), spec);
        _expectLendable(spare, 0, LendingLimit.SpecScheduled);
    }

    function test_checkPayee__facility_not_senior_still_lending_or_repaid__is_refused() external {
        _refuse(spare, junior);
        _open(junior, 500_000e6, SUPPLIER, LENDER);
        _lend(junior, LENDER, 400_000e6);
        _warp(time + 730 days - 1);
        _refuse(spare, junior);
        _warp(time + 1);
        require(covenants.checkPayee(address(spare), address(junior)));
        require(!covenants.checkPayee(address(spare), SUPPLIER));
        _refuse(junior, junior);
        _refuse(senior, junior);
        _repay(junior, 1_000_000e6);
        _refuse(spare, junior);
    }
}
