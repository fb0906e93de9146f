// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC4626} from "@openzeppelin/contracts/interfaces/IERC4626.sol";
import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {LoanTerms} from "../../../contracts/finance/IFacility.sol";
import {ILendingVault} from "../../../contracts/finance/ILendingVault.sol";
import {vm} from "../Vm.sol";
import {LoanFixture} from "./LoanFixture.sol";

/// @notice Every event of a facility with all its fields. Pages and statements are built from them.
contract LoanEventsTest is LoanFixture {
    function setUp() external {
        _build();
    }

    function test_open__any_terms__logs_them() external {
        vm.expectEmit(address(senior));
        emit ILendingVault.LoanOpened(_terms(PRINCIPAL, 1200), _linear(36));
        _openLinear(senior, PRINCIPAL, 1200, 36);
        LoanTerms memory terms = _terms(PRINCIPAL, 1200);
        terms.agent = address(0);
        require(keccak256(abi.encode(senior.loan().terms)) == keccak256(abi.encode(terms)));
    }

    /// @dev After ten days at 36.5 %, a vault share costs 1.01.
    function test_deposit__for_another_after_interest__logs_price_and_total() external {
        _openLinear(senior, 1000e6, 3650, 36);
        _lend(senior, ALICE, 500e6);
        _warp(time + 10 days);
        _fund(address(this), address(senior), 202e6);
        vm.expectEmit(address(senior));
        emit IERC4626.Deposit(address(this), BOB, 101e6, 100e6);
        vm.expectEmit(address(senior));
        emit ILendingVault.Lent(SUPPLIER, 101e6, 601e6);
        senior.deposit(101e6, BOB);
        vm.expectEmit(address(senior));
        emit IERC4626.Deposit(address(this), BOB, 101e6, 100e6);
        senior.mint(100e6, BOB);
    }

    function test_payments__second_of_each_kind__log_amount_and_total() external {
        _openLinear(senior, 1000e6, 0, 36);
        _lend(senior, ALICE, 1000e6);
        vm.expectEmit(address(senior));
        emit ILendingVault.CashSweepOrdered(address(this), true, "breach");
        senior.sweepCash(true, "breach");
        _serve(senior, 1e6);
        _repay(senior, BOB, 2e6);
        senior.claim(ALICE);

        _earn(10e6);
        vm.expectEmit(address(senior));
        emit ILendingVault.ServiceBooked(10e6, 11e6);
        senior.book();
        _fund(address(this), address(senior), 487e6);
        vm.expectEmit(address(senior));
        emit ILendingVault.Repaid(address(this), 487e6, 489e6);
        vm.expectEmit(address(usd));
        emit IERC20.Transfer(address(this), address(senior), 487e6);
        senior.repay(487e6);
        vm.prank(ALICE);
        share.setPayee(BOB);
        uint256 rest = 500e6 - usd.balanceOf(ALICE);
        vm.expectEmit(address(senior));
        emit ILendingVault.LenderPaid(ALICE, BOB, rest, 500e6);
        vm.expectEmit(address(usd));
        emit IERC20.Transfer(address(senior), BOB, rest);
        senior.claim(ALICE);
        require(senior.claimedUsd6(ALICE) == 500e6 && usd.balanceOf(BOB) == rest);
    }
}
