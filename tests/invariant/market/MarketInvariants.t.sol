// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {MarketHandler} from "./MarketHandler.sol";

/// @notice The invariants of the README, in one search.
contract MarketInvariantsTest {
    MarketHandler private handler;

    function setUp() external {
        handler = new MarketHandler();
    }

    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(handler);
    }

    function invariant_market() external view {
        handler.check();
    }

    function afterInvariant() external {
        handler.drain();
    }
}
