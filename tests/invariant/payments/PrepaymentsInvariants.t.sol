// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {PrepaymentsHandler} from "./PrepaymentsHandler.sol";

/// @notice Prepaid money is conserved, is never released early, and can always leave.
contract PrepaymentsInvariantsTest {
    PrepaymentsHandler private handler;

    function setUp() external {
        handler = new PrepaymentsHandler();
    }

    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(handler);
    }

    function invariant_prepayments() external view {
        handler.checkMoney();
    }
}
