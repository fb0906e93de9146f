// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Charter} from "../../../contracts/finance/IVehicle.sol";
import {FaultsFixture} from "./FaultsFixture.sol";

/// @notice The default test of a week. The cluster goes live 10 days early; its GPUs are down on the first day only.
contract FaultsOfAcceptance is FaultsFixture {
    function setUp() external {
        _buildWhole();
        _warp(START);
        _register();
        Charter memory charter = _charter();
        charter.testEpochs = 168;
        _constitute(new address[](0), charter, _terms());
        _subscribe(ALICE, 6400);
        _subscribe(BOB, 6400);
        _warp(CLOSES);
        _allot(ALICE);
        _allot(BOB);
        offering.release(cluster);
        oracle.setDisputeWindow(1 hours);
        _warp(DELIVER_BY - 10 days - 3 hours);
        _install(GPUS);
        this.run(24, 0);
        this.run(144, GPUS);
    }

    function test_accept__holder_challenges_twice_and_loses_both__the_supplier_loses_its_escrow() external {
        uint32 open = _challenge(ALICE);
        this.run(144, GPUS);
        _uphold(open);
        // Six good days are counted into the failed test.
        require(!vehicle.accept());
        this.run(vehicle.testEndsWith() + 1 - oracle.nextEpoch(cluster), GPUS);
        require(time + 4 days <= SETTLES);
        open = _challenge(ALICE);
        this.run(144, GPUS);
        _uphold(open);
        require(vehicle.accept() && offering.releasableUsd6(cluster) == 0);
        require(offering.refund(cluster, ALICE) == 320_000e6 && share.balanceOf(ALICE) == 6400 * SHARE);
        require(offering.refund(cluster, BOB) == 320_000e6);
    }

    function test_accept__the_arbiter_rules_within_a_day__the_supplier_is_paid() external {
        for (uint256 i = 0; i < 2; ++i) {
            this.run(vehicle.testEndsWith() + 1 - oracle.nextEpoch(cluster), GPUS);
            uint32 open = _challenge(ALICE);
            this.run(24, GPUS);
            _uphold(open);
            require(vehicle.accept() == (i == 1));
        }
        require(offering.release(cluster) == 640_000e6);
    }

    function test_accept__no_challenge__the_supplier_is_paid_nine_days_early() external {
        this.run(1, GPUS);
        require(!vehicle.accept());
        this.run(168, GPUS);
        require(vehicle.accept() && offering.release(cluster) == 640_000e6 && time + 9 days < SETTLES);
    }
}
