// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {InstalmentsHandler} from "./InstalmentsHandler.sol";

/// @notice The search for a history in which an instalment changes its amount or its time.
contract InstalmentsInvariantsTest {
    InstalmentsHandler private handler;

    function setUp() external {
        handler = new InstalmentsHandler();
    }

    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(handler);
    }

    function invariant_instalments() external view {
        handler.check();
    }
}
