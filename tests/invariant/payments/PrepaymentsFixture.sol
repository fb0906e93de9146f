// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IPrepayments} from "../../../contracts/payments/interfaces/IPrepayments.sol";
import {LoanFixture} from "../finance/LoanFixture.sol";
import {vm} from "../Vm.sol";

function only(uint256 number) pure returns (uint256[] memory numbers) {
    numbers = new uint256[](1);
    numbers[0] = number;
}

/// @notice Prepayments with the real registry and Waterfall, and a stablecoin that can misbehave. Whoever inherits pays.
abstract contract PrepaymentsFixture is LoanFixture {
    IPrepayments internal prepayments;

    function _buildPrepayments() internal {
        _build();
        prepayments =
            IPrepayments(vm.deployCode("Prepayments.sol:Prepayments", abi.encode(registry, waterfall, usd)));
        usd.mint(address(this), 2e18);
        usd.approve(address(prepayments), type(uint256).max);
    }

    function _deposit(uint256 amountUsd6, uint256 startsAt, uint256 endsAt, address refundTo)
        internal
        returns (uint256 number)
    {
        bytes32 ref = bytes32(prepayments.prepaymentCount(CLUSTER) + 1);
        return prepayments.deposit(CLUSTER, amountUsd6, uint40(startsAt), uint40(endsAt), refundTo, ref);
    }

    function _received() internal view returns (uint256) {
        return waterfall.state(CLUSTER).received;
    }
}
