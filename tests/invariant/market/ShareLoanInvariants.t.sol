// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Strings} from "@openzeppelin/contracts/utils/Strings.sol";
import {IShareLoans} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {ShareLoanHandler} from "./ShareLoanHandler.sol";

/// @notice The README's invariants of loans, in one search.
contract ShareLoanInvariantsTest {
    ShareLoanHandler private handler;

    function setUp() external {
        handler = new ShareLoanHandler();
    }

    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(handler);
    }

    function invariant_loans() external view {
        handler.check();
    }

    function afterInvariant() external {
        handler.drain();
    }

    function test_handler__one_long_run__every_function_both_succeeds_and_fails() external {
        function(uint256) external[16] memory steps = [
            handler.wait,
            handler.lower,
            handler.setPrice,
            handler.buy,
            handler.disturb,
            handler.collect,
            handler.repay,
            handler.releaseTo,
            handler.release,
            handler.borrow,
            handler.callOrWithdraw,
            handler.assign,
            handler.payOwed,
            handler.enforce,
            handler.give,
            handler.forgive
        ];
        for (uint256 i; i < 60 * steps.length; ++i) {
            steps[i % steps.length](i);
        }
        handler.check();
        bytes4[13] memory selectors = [
            IShareLoans.borrow.selector,
            IShareLoans.collect.selector,
            IShareLoans.repay.selector,
            IShareLoans.forgive.selector,
            IShareLoans.release.selector,
            IShareLoans.releaseTo.selector,
            IShareLoans.assign.selector,
            IShareLoans.payOwed.selector,
            IShareLoans.callLoan.selector,
            IShareLoans.withdrawCall.selector,
            IShareLoans.lower.selector,
            IShareLoans.setPrice.selector,
            IShareLoans.buy.selector
        ];
        for (uint256 i; i < selectors.length; ++i) {
            require(
                handler.calls(selectors[i], true) != 0,
                string.concat("never succeeded: ", Strings.toString(i))
            );
            require(handler.calls(selectors[i], false) != 0, "a function never failed");
        }
    }
}
