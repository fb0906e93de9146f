// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IHolderGovernor} from "../../../contracts/finance/IHolderGovernor.sol";
import {IVehicle} from "../../../contracts/finance/IVehicle.sol";
import {ClusterSpec} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {vm} from "../Vm.sol";
import {PromisesFixture} from "./PromisesFixture.sol";

/// @dev The caps are $0.12 a kWh and $0.35 a GPU-hour.
contract VoteLimitsTest is PromisesFixture {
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

    function _refuse(string memory term, uint256 value, uint256 minimum, uint256 maximum) private {
        bytes4 refusal = IHolderGovernor.HolderGovernor_TermOutOfRange.selector;
        vm.expectRevert(abi.encodeWithSelector(refusal, term, value, minimum, maximum));
        _propose(true);
    }

    function test_attack__majority_votes_all_money_to_its_operator__can_only_double_each_cap() external {
        (spec.tariffUsd6PerKwh, spec.contractedRateUsd6PerGpuHour) = (240_000, 700_000);
        _propose(true);
        (spec.gpuMaxPowerWatts, spec.gpuIdlePowerWatts) = (1, 0);
        _refuse("contractedRateUsd6PerGpuHour", ++spec.contractedRateUsd6PerGpuHour, 0, 700_000);
        _refuse("tariffUsd6PerKwh", ++spec.tariffUsd6PerKwh, 0, 240_000);
        _propose(false);
    }

    function test_attack__majority_adds_gpus_or_watts_at_no_price__is_refused() external {
        (spec.tariffUsd6PerKwh, spec.contractedRateUsd6PerGpuHour, spec.reserveShareBps) = (0, 0, 0);
        _propose(true);
        _refuse("gpuCount", ++spec.gpuCount, GPUS, GPUS);
        _refuse("pueBps", ++spec.pueBps, 0, 15_000);
        _refuse("gpuMaxPowerWatts", ++spec.gpuMaxPowerWatts, 0, 1000);
    }

    function test_attack__majority_votes_all_income_into_the_trustees_reserve__can_only_double_it() external {
        uint256 limit = spec.reserveShareBps *= 2;
        _propose(true);
        _refuse("reserveShareBps", ++spec.reserveShareBps, 0, limit);
    }

    function test_attack__majority_removes_gpus_during_their_test__must_wait_for_the_delivery() external {
        _refuse("gpuCount", --spec.gpuCount, GPUS, GPUS);
        require(_test(GPUS));
        _propose(true);
    }

    function test_attack__majority_shortens_the_life_to_lower_the_floor__is_refused() external {
        uint256 life = spec.depreciationLifeSeconds;
        _refuse("depreciationLifeSeconds", --spec.depreciationLifeSeconds, life, life);
    }

    /// @dev The Vehicle stands for a vote that has passed.
    function _agreeTo(uint32 tariffUsd6, uint32 rateUsd6) private {
        (spec.gpuCount, spec.tariffUsd6PerKwh, spec.contractedRateUsd6PerGpuHour) = (32, tariffUsd6, rateUsd6);
        vm.prank(address(vehicle));
        registry.scheduleSpec(cluster, uint32(time / 1 hours + 200), spec);
        _warp(time + 200 hours);
        covenants.checkCharter(spec);
    }

    function _refuseRoutine(string memory term, uint256 value, uint256 minimum) private {
        bytes4 refusal = IVehicle.Vehicle_TermOutOfRange.selector;
        vm.expectRevert(abi.encodeWithSelector(refusal, term, value, minimum, value - 1));
        covenants.checkCharter(spec);
    }

    function test_attack__yes_to_a_dearer_tariff__the_trustee_adds_neither_rate_nor_gpus() external {
        _agreeTo(120_001, 0);
        _refuseRoutine("contractedRateUsd6PerGpuHour", ++spec.contractedRateUsd6PerGpuHour, 0);
        _refuseRoutine("gpuCount", ++spec.gpuCount, 32);
    }

    function test_attack__yes_to_a_dearer_rate__the_trustee_adds_no_tariff() external {
        _agreeTo(0, 350_001);
        _refuseRoutine("tariffUsd6PerKwh", ++spec.tariffUsd6PerKwh, 0);
    }

    function test_checkCharter__prices_at_their_caps__the_trustee_adds_the_planned_gpus() external {
        _agreeTo(120_000, 350_000);
        spec.gpuCount = GPUS;
        covenants.checkCharter(spec);
        _refuseRoutine("gpuCount", ++spec.gpuCount, 32);
    }
}
