// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {PromisesHandler} from "./PromisesHandler.sol";

/// @notice The ten promises and four safeguards of docs/promises.md hold after anything that the parties can do.
/// @dev The handler hashes its arguments, so forge's dictionary of values and its shrinking would only cost time.
/// forge-config: default.invariant.runs = 1
/// forge-config: default.invariant.shrink-run-limit = 0
/// forge-config: default.invariant.include-storage = false
/// forge-config: default.invariant.include-push-bytes = false
contract PromisesInvariants {
    PromisesHandler private handler;

    function setUp() external {
        handler = new PromisesHandler();
    }

    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(handler);
    }

    function invariant_01_sold_only_after_a_yes_or_a_default() external view {
        _check(1);
    }

    function invariant_02_sale_has_a_floor() external view {
        _check(2);
    }

    function invariant_03_worse_deal_needs_a_yes() external view {
        _check(3);
    }

    function invariant_04_loan_is_as_offered() external view {
        _check(4);
    }

    function invariant_05_no_sale_in_a_pause() external view {
        _check(5);
    }

    function invariant_06_largest_lender_speaks() external view {
        _check(6);
    }

    function invariant_07_short_only_when_forced() external view {
        _check(7);
    }

    function invariant_08_loan_is_refinanced_in_full() external view {
        _check(8);
    }

    function invariant_09_supplier_is_paid() external view {
        _check(9);
    }

    function invariant_10_lost_wallet_gets_nothing() external view {
        _check(10);
    }

    function invariant_11_no_key_takes_over() external view {
        _check(11);
    }

    function invariant_12_holders_can_stop_their_officers() external view {
        _check(12);
    }

    function invariant_13_challenge_stops_no_business() external view {
        _check(13);
    }

    function invariant_14_other_clusters_disable_no_lender() external view {
        _check(14);
    }

    function _check(uint256 number) private view {
        string memory breach = handler.breach(number);
        require(bytes(breach).length == 0, breach);
    }

    /// @notice No run ends before it has seen a sale, a default and a refinancing.
    function afterInvariant() external {
        uint256 seed = uint256(keccak256(abi.encode(block.timestamp, handler.defaults())));
        for (uint256 i = 0; handler.sales() * handler.defaults() * handler.refinancings() == 0; ++i) {
            require(i < 2000, "the run reached no sale, default or refinancing");
            handler.anybody(seed >> 1 ^ i);
        }
        for (uint256 number = 1; number <= 14; ++number) {
            _check(number);
        }
    }
}
