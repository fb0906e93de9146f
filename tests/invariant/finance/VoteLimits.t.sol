// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IHolderGovernor} from "../../../contracts/finance/IHolderGovernor.sol";
import {IVehicle} from "../../../contracts/finance/IVehicle.sol";
import {ClusterSpec} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {vm} from "../Vm.sol";
import {PromisesFixture} from "./PromisesFixture.sol";

/// @dev At the caps, an hour costs 64 × (1 kW × 1.5 × $0.12 + $0.35).
contract VoteLimitsTest is PromisesFixture {
    uint32 private constant CAPPED_USD6 = 530_000;

    ClusterSpec private spec;

    function setUp() external {
        _build(false);
        _install(GPUS);
        (spec,) = registry.specAt(cluster, time / 1 hours);
    }

    function _propose(bool agreed) private {
        bytes memory data =
            abi.encodeCall(registry.scheduleSpec, (cluster, uint32(time / 1 hours + 500), spec));
        (address[] memory targets, uint256[] memory values, bytes[] memory calldatas) =
            _calls(address(vehicle), abi.encodeCall(IVehicle.consent, (address(registry), data, agreed)));
        vm.prank(TRUSTEE);
        governor.propose(targets, values, calldatas, "Change?");
    }

    function _refuse(bytes4 refusal, uint256 value, uint256 limit) private {
        vm.expectRevert(abi.encodeWithSelector(refusal, value, limit));
        _propose(true);
    }

    function test_attack__majority_votes_all_money_to_its_operator__can_only_double_the_cost() external {
        spec.contractedRateUsd6PerGpuHour = 350_000 + CAPPED_USD6;
        _propose(true);
        ++spec.contractedRateUsd6PerGpuHour;
        _refuse(
            IHolderGovernor.HolderGovernor_CostTooHigh.selector, 128 * CAPPED_USD6 + 64, 128 * CAPPED_USD6
        );
        _propose(false);
    }

    function test_attack__majority_adds_gpus_or_watts_at_no_price__the_caps_count() external {
        (spec.gpuCount, spec.tariffUsd6PerKwh, spec.contractedRateUsd6PerGpuHour) = (129, 0, 0);
        _refuse(IHolderGovernor.HolderGovernor_CostTooHigh.selector, 129 * CAPPED_USD6, 128 * CAPPED_USD6);
        require(_test(GPUS));
        (spec.gpuCount, spec.gpuMaxPowerWatts, spec.pueBps) = (1, 2000, 30_000);
        _refuse(IHolderGovernor.HolderGovernor_CostTooHigh.selector, 64 * 1_070_000, 128 * CAPPED_USD6);
        (spec.gpuMaxPowerWatts, spec.pueBps, spec.tariffUsd6PerKwh) = (1000, 10_000, 1e6);
        _refuse(IHolderGovernor.HolderGovernor_CostTooHigh.selector, 64 * 1_350_000, 128 * CAPPED_USD6);
    }

    function test_attack__majority_votes_all_income_into_the_trustees_reserve__can_only_double_it() external {
        uint256 limit = spec.reserveShareBps *= 2;
        _propose(true);
        _refuse(IHolderGovernor.HolderGovernor_ReserveTooHigh.selector, ++spec.reserveShareBps, limit);
    }

    function test_attack__majority_removes_gpus_during_their_test__must_wait_for_the_delivery() external {
        spec.gpuCount = GPUS - 1;
        _refuse(IHolderGovernor.HolderGovernor_GpusNotDelivered.selector, GPUS - 1, GPUS);
        require(_test(GPUS));
        _propose(true);
    }
}
