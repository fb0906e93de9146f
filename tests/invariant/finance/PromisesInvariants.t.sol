// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {vm} from "../Vm.sol";
import {PromisesHandler} from "./PromisesHandler.sol";

/// @notice The ten promises and four safeguards of docs/promises.md hold after anything that the parties can do.
/// @dev The handler hashes its arguments, so forge's dictionary of values and its shrinking would only cost time.
/// forge-config: default.invariant.runs = 2
/// forge-config: default.invariant.shrink-run-limit = 0
/// forge-config: default.invariant.include-storage = false
/// forge-config: default.invariant.include-push-bytes = false
contract PromisesInvariants {
    PromisesHandler private handler;
    /// @dev The one promise to check, or 0 for all. The safeguards are numbers 11 to 14.
    uint256 private only = vm.envOr("PROMISE", uint256(0));

    function setUp() external {
        handler = new PromisesHandler();
    }

    function targetContracts() external view returns (address[] memory targets) {
        targets = new address[](1);
        targets[0] = address(handler);
    }

    /// @dev One invariant for all, because forge plays each invariant's calls separately.
    function invariant_promises__all_hold() public view {
        for (uint256 number = 1; number <= 14; ++number) {
            if (only != 0 && only != number) continue;
            string memory breach = handler.breach(number);
            require(bytes(breach).length == 0, string.concat("promise ", vm.toString(number), ": ", breach));
        }
    }

    /// @notice No run ends before it has seen a sale, a default and a refinancing.
    function afterInvariant() external {
        uint256 seed = uint256(keccak256(abi.encode(block.timestamp, handler.defaults())));
        for (uint256 i = 0; handler.sales() * handler.defaults() * handler.refinancings() == 0; ++i) {
            require(i < 2000, "the run reached no sale, default or refinancing");
            handler.anybody(seed >> 1 ^ i);
        }
        invariant_promises__all_hold();
    }
}
