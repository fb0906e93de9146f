// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Base64} from "@openzeppelin/contracts/utils/Base64.sol";
import {Strings} from "@openzeppelin/contracts/utils/Strings.sol";
import {InflowPausable} from "../../../contracts/access/InflowPausable.sol";
import {Epochs} from "../../../contracts/libraries/Epochs.sol";
import {ILeases, Statement} from "../../../contracts/market/interfaces/ILeases.sol";
import {HostileUsd, Vice} from "../../../contracts/mocks/HostileUsd.sol";
import {Disputes} from "../../../contracts/oracle/Disputes.sol";
import {IMetricsOracle, ReportHeader} from "../../../contracts/oracle/interfaces/IMetricsOracle.sol";
import {IReporterRegistry} from "../../../contracts/oracle/interfaces/IReporterRegistry.sol";
import {IncomeKind, IRevenueSink} from "../../../contracts/revenue/interfaces/IRevenueSink.sol";
import {ClusterFigures} from "../../../contracts/types/ClusterFigures.sol";
import {vm} from "../Vm.sol";
import {MarketFixture} from "./MarketFixture.sol";

/// @notice Where the rent goes. Mira holds lease 1: 32 GPUs for 720 hours at $2.20.
contract SettlementTest is MarketFixture {
    uint256 private constant HOURLY = 70_400_000;
    uint256 private constant RENT = 50_688e6;

    function setUp() external {
        _deploy();
        _rent(_post(_capacity()), 32, FIRST, FIRST + 720);
    }

    function test_end__72_hours_mostly_missing__costs_no_fee() external {
        _warpTo(FIRST + 100);
        _settle(1, FIRST, FIRST + 71, 71 * 16 * 3600 + 1);
        require(leases.lease(1).endFeeBps == 1000, "waived too early");
        vm.expectEmit(address(leases));
        emit ILeases.FeeWaived(1, cluster);
        _settle(1, FIRST + 71, FIRST + 72, 16 * 3600 + 1);
        _settle(1, FIRST + 72, FIRST + 100, 0);
        uint256 spent = _spent(MIRA);
        _end(MIRA, 1);
        require(spent - _spent(MIRA) == 619 * HOURLY, "a fee was taken");
    }

    function test_settle__outage_with_a_break__keeps_the_fee() external {
        _warpTo(FIRST + 200);
        _settle(1, FIRST, FIRST + 71, 71 * 32 * 3600);
        _settle(1, FIRST + 71, FIRST + 72, 16 * 3600);
        _settle(1, FIRST + 72, FIRST + 143, 71 * 32 * 3600);
        require(leases.lease(1).endFeeBps == 1000, "waived");
        _settle(1, FIRST + 143, FIRST + 144, 32 * 3600);
        require(leases.lease(1).endFeeBps == 0, "not waived");
    }

    function test_tokenURI__ended_lease__has_its_new_last_hour() external {
        _warpTo(FIRST + 9);
        _end(MIRA, 1);
        bytes memory json = bytes.concat(
            '{"name":"GPU lease 1","attributes":[{"trait_type":"cluster","value":1},{"trait_type":"GPUs","value":32},',
            '{"trait_type":"from","display_type":"date","value":1800003600},',
            '{"trait_type":"until","display_type":"date","value":1800039600}]}'
        );
        string memory expected = string.concat("data:application/json;base64,", Base64.encode(json));
        require(Strings.equal(leases.tokenURI(1), expected), "other metadata");
    }

    /// @dev Eight GPUs are down from 03:10 to 15:00.
    function test_settle__day_with_an_outage__refunds_it_and_pays_the_rest() external {
        _warpTo(FIRST + 24);
        vm.expectEmit(address(leases));
        emit ILeases.Settled(1, cluster, MIRA, FIRST, FIRST + 24, 340_800, 208_266_666, 1_481_333_334, true);
        _settle(1, FIRST, FIRST + 24, 340_800);
        require(_spent(MIRA) == RENT - 208_266_666, "another refund");
        require(leases.passRent(cluster) == 1_481_333_334, "another income");
        _expect(ILeases.Leases_NothingDue.selector, abi.encode(cluster));
        leases.passRent(cluster);

        _warpTo(FIRST + 25);
        _settle(1, FIRST + 24, FIRST + 25, 0);
        uint256 total = 1_481_333_334 + HOURLY;
        vm.expectEmit(address(leases));
        emit ILeases.RentPassed(cluster, HOURLY, total);
        vm.expectEmit(address(waterfall));
        emit IRevenueSink.IncomeReceived(
            cluster, address(leases), IncomeKind.Lease, bytes32(total), HOURLY, total
        );
        leases.passRent(cluster);
    }

    function test_settle__repeated_skipping_early_or_too_much__refused_despite_a_quorum() external {
        _warpTo(FIRST + 48);
        _settle(1, FIRST, FIRST + 24, 1);
        _expect(ILeases.Leases_WrongStart.selector, abi.encode(1, FIRST, FIRST + 24));
        _settle(1, FIRST, FIRST + 24, 1);
        _expect(ILeases.Leases_WrongStart.selector, abi.encode(1, FIRST + 25, FIRST + 24));
        _settle(1, FIRST + 25, FIRST + 48, 0);
        _expectRange("untilEpoch", FIRST + 49, FIRST + 25, FIRST + 48);
        _settle(1, FIRST + 24, FIRST + 49, 0);
        _expectRange("missingGpuSeconds", 230_401, 0, 230_400);
        _settle(1, FIRST + 24, FIRST + 26, 230_401);
        _warpTo(FIRST + 800);
        _expectRange("untilEpoch", FIRST + 721, FIRST + 25, FIRST + 720);
        _settle(1, FIRST + 24, FIRST + 721, 0);
    }

    function test_settle__reporters_disagree__needs_three_of_four_on_one_statement() external {
        _warpTo(FIRST + 24);
        Statement memory statement = Statement(1, FIRST, FIRST + 24, 3600);
        bytes32 digest = _digest(statement);
        bytes memory two = bytes.concat(_sign(4, digest), _sign(2, digest));
        _expect(IMetricsOracle.MetricsOracle_NoQuorum.selector, abi.encode(2, 3));
        leases.settle(statement, two);
        vm.expectPartialRevert(IMetricsOracle.MetricsOracle_DuplicateSigner.selector);
        leases.settle(statement, bytes.concat(two, _sign(2, digest)));
        vm.expectPartialRevert(IMetricsOracle.MetricsOracle_NotAReporter.selector);
        leases.settle(statement, bytes.concat(two, _sign(3, _digest(Statement(1, FIRST, FIRST + 24, 3601)))));
        leases.settle(statement, bytes.concat(two, _sign(1, digest)));
        require(_spent(MIRA) == RENT - PRICE, "another refund");
    }

    function test_settle__signed_by_a_dismissed_reporter__refused() external {
        _warpTo(FIRST + 24);
        _setReporters(2);
        _expect(IMetricsOracle.MetricsOracle_NotAReporter.selector, abi.encode(0, vm.addr(1)));
        _settle(1, FIRST, FIRST + 24, 0);
    }

    function test_settleOverdue__silent_reporters__each_hour_after_14_days() external {
        _warp(Epochs.endOf(FIRST) + 14 days - 1);
        _expectNothingOverdue();
        _warp(time + 1);
        vm.expectEmit(address(leases));
        emit ILeases.Settled(1, cluster, MIRA, FIRST, FIRST + 1, 0, 0, HOURLY, false);
        leases.settleOverdue(1);
        _warp(time + 365 days);
        bytes[] memory calls = new bytes[](2);
        calls[0] = abi.encodeCall(leases.settleOverdue, (1));
        calls[1] = abi.encodeCall(leases.passRent, (cluster));
        leases.multicall(calls);
        require(waterfall.state(cluster).received == RENT, "rent is locked");
    }

    function test_end__by_the_holder__refunds_later_hours_less_the_fee() external {
        _warpTo(FIRST + 19);
        _expect(ILeases.Leases_NotTheHolder.selector, abi.encode(1, OPERATOR, MIRA));
        _end(OPERATOR, 1);
        vm.expectEmit(address(leases));
        emit ILeases.Ended(1, cluster, MIRA, FIRST + 20, 630 * HOURLY, 70 * HOURLY);
        _end(MIRA, 1);
        _expect(ILeases.Leases_Over.selector, abi.encode(1, FIRST + 20));
        _end(MIRA, 1);
        _warpTo(FIRST + 20);
        _settle(1, FIRST, FIRST + 20, 32 * 3600);
        require(_spent(MIRA) == 89 * HOURLY && leases.dueUsd6(cluster) == 89 * HOURLY, "another split");
    }

    function test_end__cluster_retired_long_ago__anyone_frees_all_the_money() external {
        _rent(_post(_capacity()), 8, FIRST + 1000, FIRST + 1100);
        _warpTo(FIRST + 9);
        registry.retire(cluster);
        share.closeBooks();
        _warp(time + 365 days);
        _expectRange("untilEpoch", FIRST + 11, FIRST + 1, FIRST + 10);
        _settle(1, FIRST, FIRST + 11, 0);
        leases.settleOverdue(1);
        require(leases.overdueUntil(2) == FIRST + 1000, "a forward counts as delivered");
        _end(CY, 1);
        _end(CY, 2);
        leases.passRent(cluster);
        require(_spent(MIRA) == 10 * HOURLY && usd.balanceOf(address(leases)) == 0, "money is locked");
        waterfall.distribute(cluster);
        _warp(time + 2 days);
        require(5 * HOURLY - share.claimFor(ADA) <= 1, "late rent does not reach the holders");
    }

    function test_refund__lessee_blocked__is_kept_and_delays_nobody() external {
        usd.blacklist(MIRA);
        _warpTo(FIRST + 2);
        _settle(1, FIRST, FIRST + 1, 3600);
        vm.expectEmit(address(leases));
        emit ILeases.RefundDeferred(1, MIRA, PRICE, 2 * PRICE);
        _settle(1, FIRST + 1, FIRST + 2, 3600);
        require(leases.passRent(cluster) == 2 * (HOURLY - PRICE), "the cluster waits");
        vm.expectPartialRevert(HostileUsd.HostileUsd_Blacklisted.selector);
        leases.payRefund(MIRA);

        _transfer(MIRA, BEN, 1);
        usd.blacklist(address(0));
        vm.expectEmit(address(leases));
        emit ILeases.RefundPaid(MIRA, 2 * PRICE);
        leases.payRefund(MIRA);
        require(_spent(MIRA) == RENT - 2 * PRICE, "the refund went with the token");
        _expect(ILeases.Leases_NothingOwed.selector, abi.encode(MIRA));
        leases.payRefund(MIRA);
    }

    function test_refund__stablecoin_paused_for_a_month__nothing_is_lost() external {
        usd.setVice(Vice.Paused);
        _warpTo(FIRST + 720);
        _settle(1, FIRST, FIRST + 720, 3600);
        vm.expectPartialRevert(HostileUsd.HostileUsd_Paused.selector);
        leases.passRent(cluster);
        usd.setVice(Vice.None);
        require(leases.payRefund(MIRA) == PRICE && leases.passRent(cluster) == RENT - PRICE, "another split");
    }

    function test_refund__inflow_paused_and_cluster_suspended__is_paid() external {
        _warpTo(FIRST + 19);
        waterfall.pauseInflow(7 days);
        registry.suspend(cluster);
        _settle(1, FIRST, FIRST + 1, 32 * 3600);
        _end(MIRA, 1);
        require(_spent(MIRA) == 89 * HOURLY, "a refund waits");
        vm.expectPartialRevert(InflowPausable.InflowPausable_Paused.selector);
        leases.passRent(cluster);
        _warp(time + 7 days);
        require(leases.passRent(cluster) == 70 * HOURLY, "the fee is lost");
    }

    function test_refund__stablecoin_answers_oddly__is_not_both_sent_and_owed() external {
        usd.setVice(Vice.ReturnsTwo);
        vm.expectRevert(abi.encodeWithSignature("SafeERC20FailedOperation(address)", usd));
        _end(MIRA, 1);
        usd.setVice(Vice.NoReturnValue);
        _end(MIRA, 1);
        require(_spent(MIRA) == RENT / 10 && leases.owedUsd6(MIRA) == 0, "not paid once");
    }

    function test_attack__stablecoin_calls_back__no_function_that_moves_money_runs() external {
        usd.callBack(address(leases), abi.encodeCall(leases.rent, (_capacity(), 1, FIRST, FIRST + 24)));
        usd.callBack(address(leases), abi.encodeCall(leases.settle, (Statement(1, 0, 0, 0), "")));
        usd.callBack(address(leases), abi.encodeCall(leases.settleOverdue, (1)));
        usd.callBack(address(leases), abi.encodeCall(leases.end, (1)));
        usd.callBack(address(leases), abi.encodeCall(leases.passRent, (cluster)));
        usd.callBack(address(leases), abi.encodeCall(leases.payRefund, (MIRA)));
        _end(MIRA, 1);
        HostileUsd.Answer[] memory answers = usd.answers();
        for (uint256 i; i < 6; ++i) {
            require(
                bytes4(answers[i].result) == bytes4(keccak256("ReentrancyGuardReentrantCall()")), "it ran"
            );
        }
    }

    function test_attack__same_gpus_rented_twice__a_statement_refunds_only_its_own_lease() external {
        _rent(_post(_capacity()), 64, FIRST, FIRST + 24);
        _transfer(MIRA, BEN, 2);
        _warpTo(FIRST + 24);
        uint64 missing = 32 * 24 * 3600;
        bytes memory signatures = _quorum(_digest(Statement(2, FIRST, FIRST + 24, missing)));
        vm.expectPartialRevert(IMetricsOracle.MetricsOracle_NotAReporter.selector);
        leases.settle(Statement(1, FIRST, FIRST + 24, missing), signatures);
        leases.settle(Statement(2, FIRST, FIRST + 24, missing), signatures);
        _settle(1, FIRST, FIRST + 24, 0);
        require(leases.dueUsd6(cluster) == 48 * HOURLY, "more than 64 GPUs were paid for");
        require(usd.balanceOf(BEN) == CASH + 24 * HOURLY, "the second holder was not refunded");
    }

    /// @dev Every step comes as late as it can, and the arbiter never rules.
    function test_attack__operator_disputes_an_outage_to_outlast_the_refund__it_is_refunded() external {
        Disputes disputes =
            new Disputes(CY, authority, registry, oracle, IReporterRegistry(address(this)), usd);
        authority.grantRole(authority.ADMIN_ROLE(), address(disputes), 0);
        oracle.setDisputeWindow(oracle.MAX_DISPUTE_WINDOW_SECONDS());
        _warp(Epochs.endOf(FIRST) + Epochs.GRACE_SECONDS);
        ClusterFigures[] memory figures = new ClusterFigures[](1);
        figures[0] = ClusterFigures.wrap(1 << 160 | 64 * 3600 << 96);
        ReportHeader memory header = ReportHeader({reporterSetId: 1, epoch: FIRST, round: 0, root: "root"});
        oracle.postReport(header, figures, _quorum(oracle.reportDigest(header, figures)));
        _warp(time + oracle.MAX_DISPUTE_WINDOW_SECONDS() - 1);
        usd.mint(address(this), 1000e6);
        usd.approve(address(disputes), 1000e6);
        disputes.challenge(header.root, cluster, FIRST, "The GPUs were up.");

        _warp(time + disputes.ARBITRATION_SECONDS() + disputes.REFUTED_SECONDS());
        require(oracle.finalize(cluster, 1) == 0, "the hour could have been stated");
        disputes.lapse(cluster, FIRST);
        oracle.finalize(cluster, 1);
        require(oracle.reading(cluster).epoch == FIRST, "the hour is not Final");
        _warp(time + 2 days);
        _expectNothingOverdue();
        _settle(1, FIRST, FIRST + 1, 32 * 3600);
        require(_spent(MIRA) == RENT - HOURLY, "the refund is lost");
    }

    function _expectNothingOverdue() private {
        _expect(ILeases.Leases_NothingOverdue.selector, abi.encode(1));
        leases.settleOverdue(1);
    }
}
