// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Authorised} from "../../../contracts/access/Authorised.sol";
import {Powers} from "../../../contracts/access/Powers.sol";
import {ClusterSpec} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {ICapitalProceeds, ProceedsKind} from "../../../contracts/revenue/interfaces/ICapitalProceeds.sol";
import {
    IWaterfall,
    OperatorAccount,
    WaterfallState
} from "../../../contracts/revenue/interfaces/IWaterfall.sol";
import {vm} from "../Vm.sol";
import {OperatorsFixture} from "./OperatorsFixture.sol";

/// @notice Each operator is paid for its own hours.
contract OperatorPayTest is OperatorsFixture {
    function test_withdraw__the_invoice_comes_after_the_change__each_gets_its_own_hours() external {
        _plain();
        this.meter(99, 40_000);
        _replace(OPERATOR, RIVAL);
        this.meter(1, 40_000);
        this.meter(20, 0);
        _pay(10_000e6);
        require(_withdraws(RIVAL) == 20 * HOUR_USD6);
        require(_withdraws(OPERATOR) == 100 * (HOUR_USD6 + ENERGY_USD6));
        require(_withdraws(STRANGER) == 0 && _withdraws(RIVAL) == 20 * HOUR_USD6);
    }

    function test_withdraw__two_changes_and_too_little_income__the_sitting_one_then_the_oldest() external {
        this.run(45, GPUS);
        _replace(OPERATOR, RIVAL);
        this.run(30, GPUS);
        _dismiss(RIVAL);
        _appoint(FRIEND);
        this.run(11, GPUS);
        _pay(25 * HOUR_USD6);
        require(_withdraws(OPERATOR) == 15 * HOUR_USD6 && _withdraws(RIVAL) == 0);
        require(_withdraws(FRIEND) == 10 * HOUR_USD6);
        _pay(40 * HOUR_USD6);
        require(_withdraws(RIVAL) == 5 * HOUR_USD6 && _withdraws(OPERATOR) == 50 * HOUR_USD6);
    }

    function test_withdraw__pay_was_covered_and_income_stops__later_hours_do_not_take_it() external {
        this.run(46, GPUS);
        _pay(10_000e6);
        _replace(OPERATOR, RIVAL);
        this.run(100, GPUS);
        waterfall.distribute(cluster);
        require(_withdraws(RIVAL) == 0 && _withdraws(OPERATOR) == 50 * HOUR_USD6);
    }

    function test_withdraw__a_day_is_in_escrow_at_the_change__goes_to_the_one_that_ran_it() external {
        _plain();
        oracle.setDisputeWindow(24 hours);
        this.meter(20, 40_000);
        _pay(10_000e6);
        _replace(OPERATOR, RIVAL);
        require(_withdraws(OPERATOR) == 0 && _withdraws(RIVAL) == 0);
        this.meter(1, 40_000);
        this.meter(60, 0);
        oracle.finalize(cluster, 10_000);
        // The successor gets only the escrow that the reports have released.
        uint256 costUsd6 = 21 * (HOUR_USD6 + ENERGY_USD6);
        require(_withdraws(RIVAL) == 20 * (HOUR_USD6 + 9.6e6) - costUsd6 && _withdraws(OPERATOR) == costUsd6);
    }

    function test_withdraw__an_outage_is_reported_after_the_change__pays_the_former_one_nothing() external {
        _warp(time + 20 days);
        _replace(OPERATOR, RIVAL);
        this.run(20 * 24 + 1, 0);
        this.run(50, GPUS);
        _pay(10_000e6);
        require(_withdraws(OPERATOR) == TEST_EPOCHS * HOUR_USD6 && _withdraws(RIVAL) == 50 * HOUR_USD6);
    }

    function test_withdraw__the_former_key_is_lost__the_sitting_one_gets_it_180_days_after_the_income()
        external
    {
        this.run(45, GPUS);
        _replace(OPERATOR, RIVAL);
        this.run(1, GPUS);
        waterfall.distribute(cluster);
        _warp(time + 200 days);
        _pay(10_000e6);
        _warp(time + 180 days - 1);
        require(_withdraws(RIVAL) == 0);
        _warp(time + 1);
        require(_withdraws(RIVAL) == 50 * HOUR_USD6 && _withdraws(OPERATOR) == 0);
    }

    function test_withdraw__the_operator_resigns_and_the_cluster_is_sold__the_price_pays_it() external {
        this.run(45, GPUS);
        vm.prank(OPERATOR);
        authority.renounceRole(_role(), OPERATOR);
        this.run(1, GPUS);
        _sellCluster();
        require(_withdraws(OPERATOR) == 50 * HOUR_USD6);
    }

    function test_appoint__nobody_is_dismissed__each_operator_is_replaced_and_gets_its_own_hours() external {
        this.run(45, GPUS);
        _appoint(RIVAL);
        this.run(30, GPUS);
        _appoint(FRIEND);
        this.run(11, GPUS);
        _pay(10_000e6);
        (bool isInOffice,) = authority.hasRole(_role(), RIVAL);
        require(!isInOffice && registry.operatorOf(cluster) == FRIEND, "two are in office");
        require(_withdraws(OPERATOR) == 50 * HOUR_USD6 && _withdraws(RIVAL) == 30 * HOUR_USD6);
        require(_withdraws(FRIEND) == 10 * HOUR_USD6);
    }

    function test_appoint__the_operator_in_office__ends_no_term() external {
        _appoint(OPERATOR);
        require(registry.operatorOf(cluster) == OPERATOR && registry.operatorTerms(cluster).length == 0);
    }

    function test_noteOperator__the_zero_address_while_nobody_is_in_office__ends_no_term() external {
        _dismiss(OPERATOR);
        this.run(5, GPUS);
        registry.noteOperator(cluster, address(0));
        require(registry.operatorTerms(cluster).length == 1);
    }

    function test_depositProceeds__running_costs_are_unpaid__reverts_until_income_covers_them() external {
        _plain();
        this.meter(10, 0);
        registry.retire(cluster);
        _fund(address(this), address(capital), 100_000e6);
        uint256 owedUsd6 = waterfall.state(cluster).operatorShortfall;
        _earn(owedUsd6 - 1);
        vm.expectRevert(
            abi.encodeWithSelector(ICapitalProceeds.CapitalProceeds_OperatorUnpaid.selector, cluster, 1)
        );
        capital.depositProceeds(cluster, 100_000e6, ProceedsKind.Sale, 0);
        _earn(1);
        capital.depositProceeds(cluster, 100_000e6, ProceedsKind.Sale, 0);
    }

    function test_state__before_the_first_income__has_the_shortfall() external {
        _plain();
        _warp(time + 10 days);
        uint256 before = waterfall.state(cluster).operatorShortfall;
        waterfall.distribute(cluster);
        require(before != 0 && before == waterfall.state(cluster).operatorShortfall);
    }

    function test_withdraw__the_unpaid_operator_resigns_and_nobody_follows__its_arrears_come_first()
        external
    {
        _plain();
        this.meter(99, 0);
        vm.prank(OPERATOR);
        authority.renounceRole(_role(), OPERATOR);
        this.meter(101, 0);
        _pay(110 * HOUR_USD6);
        require(_withdraws(OPERATOR) == 100 * HOUR_USD6, "empty hours came first");
        _appoint(RIVAL);
        require(_withdraws(RIVAL) == 10 * HOUR_USD6);
    }

    function test_withdraw__the_last_one_leaves_after_32_terms__its_pay_is_not_assigned_again() external {
        _changeHourly(32);
        this.run(10, GPUS);
        _pay(10 * HOUR_USD6);
        require(_withdraws(address(32)) == 10 * HOUR_USD6);
        _dismiss(address(32));
        _pay(HOUR_USD6);
        _checkAccounts();
        require(_withdraws(OPERATOR) == HOUR_USD6);
    }

    function test_withdraw__again_after_more_income__pays_only_the_rest() external {
        this.run(15, GPUS);
        _pay(8 * HOUR_USD6);
        require(_withdraws(OPERATOR) == 8 * HOUR_USD6);
        _replace(OPERATOR, RIVAL);
        this.run(6, GPUS);
        _pay(9 * HOUR_USD6);
        require(_withdraws(OPERATOR) == 12 * HOUR_USD6 && _withdraws(RIVAL) == 5 * HOUR_USD6);
        _pay(100 * HOUR_USD6);
        require(_withdraws(OPERATOR) == 20 * HOUR_USD6 && _withdraws(RIVAL) == 5 * HOUR_USD6);
        require(waterfall.state(cluster).operatorPaid == 25 * HOUR_USD6);
    }

    function test_withdraw__nothing_is_owed__only_a_stranger_lacks_the_power() external {
        _replace(OPERATOR, RIVAL);
        _expectNothing(OPERATOR);
        _expectNothing(RIVAL);
        vm.expectRevert(
            abi.encodeWithSelector(
                Authorised.Authorised_MissingPower.selector, STRANGER, Powers.OPERATOR, cluster
            )
        );
        vm.prank(STRANGER);
        waterfall.withdrawOperatingCost(cluster, STRANGER);
    }

    function _expectNothing(address operator) private {
        vm.expectRevert(
            abi.encodeWithSelector(IWaterfall.Waterfall_NothingToWithdraw.selector, cluster, operator)
        );
        vm.prank(operator);
        waterfall.withdrawOperatingCost(cluster, operator);
    }

    function test_withdraw__pay_was_left_for_180_days__is_closed_to_other_former_operators() external {
        _changeHourly(2);
        _pay(10_000e6);
        _warp(time + 180 days);
        require(_withdraws(address(1)) == HOUR_USD6 && _withdraws(STRANGER) == 0);
        require(_withdraws(OPERATOR) == (TEST_EPOCHS + 1) * HOUR_USD6);
    }

    function test_withdraw__the_former_one_is_blacklisted__names_another_payee() external {
        _changeHourly(1);
        _pay(10_000e6);
        usd.blacklist(OPERATOR);
        vm.prank(OPERATOR);
        waterfall.withdrawOperatingCost(cluster, HEIR);
        require(usd.balanceOf(HEIR) == (TEST_EPOCHS + 1) * HOUR_USD6);
    }

    function test_operatorAccounts__pay_is_kept__for_180_days_from_the_first_booking_or_the_last_income()
        external
    {
        _changeHourly(2);
        waterfall.distribute(cluster);
        uint256 bookedAt = time;
        _warp(time + 10 days);
        _pay(HOUR_USD6 + waterfall.operatorAccounts(cluster)[2].dueUsd6);
        uint256 paidAt = time;
        _warp(time + 1);
        waterfall.distribute(cluster);
        OperatorAccount[] memory accounts = waterfall.operatorAccounts(cluster);
        require(accounts[0].keptUntil == paidAt + 180 days && accounts[1].keptUntil == bookedAt + 180 days);
        require(accounts[2].keptUntil == 0 && accounts[2].operator == address(0));
    }

    function test_operatorAccounts__income_passes_a_covered_term__does_not_keep_its_pay_longer() external {
        _changeHourly(2);
        _pay((TEST_EPOCHS + 1) * HOUR_USD6 + waterfall.operatorAccounts(cluster)[2].dueUsd6);
        uint256 coveredAt = time;
        _warp(time + 1 hours);
        _pay(10_000e6);
        OperatorAccount[] memory accounts = waterfall.operatorAccounts(cluster);
        require(accounts[0].keptUntil == coveredAt + 180 days && accounts[1].keptUntil == time + 180 days);
    }

    function test_operatorAccounts__the_largest_amounts__fit_their_fields() external {
        ClusterSpec memory spec = _spec();
        (spec.gpuSetRoot, spec.gpuCount) = (bytes32(uint256(2)), 1_000_000);
        spec.contractedRateUsd6PerGpuHour = 100e6;
        cluster = registry.registerCluster(address(this), uint64(12_800 * SHARE), spec);
        registry.registerShare(
            cluster, _new("ClusterShare", abi.encode("Large", "LARGE", cluster, extension))
        );
        _launch();
        _warp(time + 9000 hours);
        _replace(OPERATOR, RIVAL);
        _warp(time + 26 hours);
        _pay(1e18);
        require(_withdraws(OPERATOR) == 9000 * 100e12);
        _checkAccounts();
        require(waterfall.operatorAccounts(cluster)[0].paidUsd6 == 9000 * 100e12);
    }

    function test_operatorAccounts__after_the_year_2106__keeps_the_date() external {
        _warp(START + 100 * 365 days);
        _replace(OPERATOR, RIVAL);
        waterfall.distribute(cluster);
        require(waterfall.operatorAccounts(cluster)[0].keptUntil == time + 180 days);
    }

    function test_distribute__a_terms_last_hour_is_final__prices_it_for_the_last_time() external {
        _changeHourly(1);
        waterfall.distribute(cluster);
        uint32 untilEpoch = registry.operatorTerms(cluster)[0].untilEpoch;
        vm.mockCallRevert(
            address(oracle), abi.encodeCall(oracle.readingBefore, (cluster, untilEpoch)), "again"
        );
        _pay(10_000e6);
        require(_withdraws(OPERATOR) == (TEST_EPOCHS + 1) * HOUR_USD6);
    }

    /// @dev The operators 1 to `count` follow each other, and each runs for an hour.
    function _changeHourly(uint160 count) private {
        for (uint160 i = 0; i < count; ++i) {
            _replace(i == 0 ? OPERATOR : address(i), address(i + 1));
            this.run(1, GPUS);
        }
    }

    function test_noteOperator__the_admin_or_a_stranger_calls_it__changes_nothing() external {
        authority.execute(address(registry), abi.encodeCall(registry.noteOperator, (cluster, PUPPET)));
        registry.noteOperator(cluster, OPERATOR);
        require(registry.operatorTerms(cluster).length == 0);
    }

    function test_dismiss__the_terms_are_full_and_the_stablecoin_is_paused__works() external {
        usd.pause();
        _changeHourly(40);
        usd.unpause();
        _earn(10_000e6);
        uint256 gas = gasleft();
        waterfall.distribute(cluster);
        require(gas - gasleft() < 5e6 && registry.operatorTerms(cluster).length == 32);
    }

    /// @dev The same history with and without changes of operator. Then all are paid, and nobody twice.
    /// forge-config: default.fuzz.runs = 40
    function test_distribute__any_history__no_other_total_changes_and_each_gets_its_hours(
        uint256 seed,
        bool isPlain
    ) external {
        if (isPlain) _plain();
        oracle.setDisputeWindow(seed % 2 == 0 ? 0 : 3 hours);
        uint256 snapshot = vm.snapshotState();
        bytes32 alone = this.live(seed, false);
        vm.revertToState(snapshot);
        require(this.live(seed, true) == alone, "other totals");
    }

    function live(uint256 seed, bool changes) external returns (bytes32) {
        address[3] memory operators = [OPERATOR, RIVAL, FRIEND];
        uint256 sitting;
        for (uint256 i = 0; i < 40; ++i) {
            seed = uint256(keccak256(abi.encode(seed)));
            (uint256 kind, uint256 size) = (seed % 9, seed >> 8);
            if (kind == 0) _earn(1 + size % 400e6);
            if (kind == 1) waterfall.distribute(cluster);
            if (kind == 2) this.meter(1 + size % 12, size % 70_000);
            if (kind == 3) oracle.finalize(cluster, 10_000);
            if (kind == 4) _warp(time + size % 20 hours);
            if (kind == 5) _withdraws(operators[size % 3]);
            if (kind == 6) _lowerRate(uint32(size % 1000));
            if (kind == 7) _applySpec(size % 2 == 0);
            if (kind == 8 && changes) {
                _replace(operators[sitting % 3], operators[(sitting + 1) % 3]);
                ++sitting;
            }
            _checkAccounts();
        }
        _pay(100_000e6);
        uint256 paidUsd6 = _withdraws(OPERATOR) + _withdraws(RIVAL) + _withdraws(FRIEND);
        WaterfallState memory state = waterfall.state(cluster);
        require(paidUsd6 == state.operatorEarned && paidUsd6 == state.operatorPaid, "not all is paid");
        for (uint256 i = 0; i < operators.length; ++i) {
            require(usd.balanceOf(operators[i]) == _costOf(operators[i], i == sitting % 3), "not its hours");
        }
        return keccak256(abi.encode(state));
    }

    function _lowerRate(uint32 byUsd6) private {
        (ClusterSpec memory spec,) = registry.specAt(cluster, time / 1 hours);
        spec.contractedRateUsd6PerGpuHour -= byUsd6;
        spec.tariffUsd6PerKwh -= byUsd6;
        bytes memory data = abi.encodeCall(registry.scheduleSpec, (cluster, uint32(time / 1 hours + 2), spec));
        _try(registry.issuerOf(cluster), address(registry), data);
    }

    function _applySpec(bool onlyCosts) private {
        if (onlyCosts) {
            try waterfall.advanceCosts(cluster, type(uint32).max) {} catch {}
        } else {
            try waterfall.applySpec(cluster) {} catch {}
        }
    }

    function _costOf(address operator, bool sits) private view returns (uint256 costUsd6) {
        OperatorAccount[] memory accounts = waterfall.operatorAccounts(cluster);
        for (uint256 i = 0; i < accounts.length; ++i) {
            bool isOwn = i + 1 == accounts.length ? sits : accounts[i].operator == operator;
            if (isOwn) costUsd6 += accounts[i].costUsd6;
        }
    }

    function _checkAccounts() private view {
        OperatorAccount[] memory accounts = waterfall.operatorAccounts(cluster);
        (uint256 cost, uint256 due) = waterfall.operatorDueUsd6(cluster);
        WaterfallState memory state = waterfall.state(cluster);
        for (uint256 i = 0; i < accounts.length; ++i) {
            OperatorAccount memory account = accounts[i];
            require(account.paidUsd6 <= Math.min(account.costUsd6, account.assignedUsd6), "overpaid");
            (cost, due) = (cost - account.costUsd6, due - account.dueUsd6);
            state.operatorAssigned -= account.assignedUsd6;
            state.operatorPaid -= account.paidUsd6;
        }
        require(cost + due + state.operatorAssigned + state.operatorPaid == 0, "not conserved");
    }
}
