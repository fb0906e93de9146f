// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {OperatorsFixture} from "../revenue/OperatorsFixture.sol";

/// @notice What an operator can still lose.
contract FaultsOfOperators is OperatorsFixture {
    function test_risk__income_is_not_distributed_before_the_change__later_hours_come_first() external {
        this.run(45, GPUS);
        _earn(50 * HOUR_USD6);
        _replace(OPERATOR, RIVAL);
        this.run(31, GPUS);
        waterfall.distribute(cluster);
        require(_withdraws(OPERATOR) == 20 * HOUR_USD6 && _withdraws(RIVAL) == 30 * HOUR_USD6);
    }

    function test_risk__a_stolen_key_is_dismissed__it_still_gets_the_arrears() external {
        this.run(45, GPUS);
        _replace(OPERATOR, HEIR);
        this.run(1, GPUS);
        _pay(10_000e6);
        require(_withdraws(HEIR) == 0 && _withdraws(OPERATOR) == 50 * HOUR_USD6);
    }

    function test_risk__nobody_is_in_office_until_the_sale__the_price_pays_those_hours_to_the_next()
        external
    {
        _dismiss(OPERATOR);
        this.run(21, GPUS);
        _sellCluster();
        require(_withdraws(OPERATOR) == (TEST_EPOCHS + 1) * HOUR_USD6);
        _decide(address(authority), abi.encodeCall(authority.grantRole, (_role(), ALICE, 0)));
        require(_withdraws(ALICE) == 20 * HOUR_USD6);
    }
}
