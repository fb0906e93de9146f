// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {IncomeKind} from "../../../contracts/revenue/interfaces/IRevenueSink.sol";
import {vm} from "../Vm.sol";
import {WaterfallFixture} from "./WaterfallFixture.sol";

/// @notice A stablecoin that calls back into whoever pulls a payment. It asks the payer for the call to make.
contract CallingBack {
    function balanceOf(address) external pure returns (uint256) {
        return 0;
    }

    function transferFrom(address payer, address puller, uint256) external returns (bool) {
        (, bytes memory answer) = puller.call(ReentrancyTest(payer).callback());
        assembly ("memory-safe") {
            revert(add(answer, 0x20), mload(answer))
        }
    }
}

/// @notice While the stablecoin is called, nothing can change the waterfall's books.
contract ReentrancyTest is WaterfallFixture {
    bytes public callback;

    function test_receiveIncome__stablecoin_calls_back__every_write_is_refused() external {
        _open(_spec());
        vm.etch(address(usd), address(new CallingBack()).code);

        _expectLocked(abi.encodeCall(waterfall.receiveIncome, (CLUSTER, 1, IncomeKind.Other, 0)));
        _expectLocked(abi.encodeCall(waterfall.applySpec, (CLUSTER)));
        _expectLocked(abi.encodeCall(waterfall.advanceCosts, (CLUSTER, 0)));
        _expectLocked(abi.encodeCall(waterfall.distribute, (CLUSTER)));
        _expectLocked(abi.encodeCall(waterfall.withdrawTranche, (CLUSTER, address(senior))));
    }

    function _expectLocked(bytes memory call) private {
        callback = call;
        vm.expectPartialRevert(ReentrancyGuardTransient.ReentrancyGuardReentrantCall.selector);
        waterfall.receiveIncome(CLUSTER, 1, IncomeKind.Other, 0);
    }
}
