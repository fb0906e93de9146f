// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Powers} from "../../../contracts/access/Powers.sol";
import {Facility} from "../../../contracts/finance/Facility.sol";
import {IFacility, LoanTerms} from "../../../contracts/finance/IFacility.sol";
import {ClusterSpec} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {ProceedsKind} from "../../../contracts/revenue/interfaces/ICapitalProceeds.sol";
import {vm} from "../Vm.sol";
import {SystemFixture} from "./SystemFixture.sol";

/// @notice The calls that the parties can try to have the Vehicle make.
enum Call {
    NewSponsor,
    DismissOperator,
    NewOperator,
    HigherCost,
    RuinousCost,
    LaterDelivery,
    NewSupplier,
    DeclareRelated,
    NewTransferAgent,
    Refinance,
    SellForNothing,
    SellCheaply,
    SellWell,
    FairLoan,
    FastLoan,
    BalloonLoan,
    DearLoan,
    LargeLoan,
    SpareForHardware
}

/// @notice One cluster after another, and what an observer notes about each without asking the contracts for their rules.
/// @dev Years of hourly reports would take too long, so lending sees a fresh oracle and a fresh test.
abstract contract PromisesWorld is SystemFixture {
    uint256 internal constant HARDWARE_USD6 = 2_560_000e6;
    uint256 internal constant LENDERS = 6;
    /// @dev Twice the cap.
    uint32 internal constant MAX_RATE_USD6 = 700_000;

    /// @param yesAt When the holders' standing yes was executed; 0 if there is none.
    /// @param wasVoted Whether a call ever had a yes.
    /// @param lowerFloorUsd6 The next floor if the last auction failed, else 0.
    /// @param earnedUsd6 What a supplier was due from the escrow, by the tests that passed while it was the payee.
    struct Notes {
        mapping(Call => uint256) yesAt;
        mapping(Call => bool) wasVoted;
        mapping(Call => mapping(address lender => bool)) hasAgreed;
        mapping(address wallet => bool) isLost;
        mapping(address supplier => uint256) earnedUsd6;
        mapping(address supplier => uint256) lentToUsd6;
        uint256 liveAt;
        uint256 acceptedGpus;
        uint256 paidGpus;
        uint256 pausedUntil;
        uint256 openedAt;
        uint256 calledAt;
        bool isForced;
        uint256 floorUsd6;
        uint256 lowerFloorUsd6;
        uint256 highestUsd6;
        uint256 costUsd6;
    }

    /// @notice How each promise, from 1 to 10, and each safeguard was broken; empty while it holds.
    mapping(uint256 number => string) public breach;
    uint256 public sales;
    uint256 public defaults;
    uint256 public refinancings;

    Notes[] private _lives;

    function _notes() internal view returns (Notes storage) {
        return _lives[_lives.length - 1];
    }

    function _keeps(uint256 number, bool isKept, string memory how) internal {
        if (!isKept) breach[number] = how;
    }

    /// @dev A new system with a live cluster. Most have passed their test, and owe $20 or $500,000. Half are
    ///      written off in a year, so that their floor falls below their debt.
    function _begin(uint256 seed) internal {
        _lives.push();
        life = (seed >> 24) % 2 == 0 ? 5 * 365 days : 365 days;
        _buildWhole();
        _notes().earnedUsd6[SUPPLIER] = 640_000e6;
        _delegate(ALICE);
        _delegate(BOB);
        _install(seed % 5 == 0 ? GPUS / 2 : GPUS);
        _notes().liveAt = time + 1 hours;
        vm.mockCall(address(oracle), abi.encodeCall(oracle.isStale, (cluster)), abi.encode(false));
        if ((seed >> 8) % 4 == 0) return;
        _testAndNote(GPUS);
        uint64 principalUsd6 = (seed >> 16) % 4 == 0 ? 20e6 : 500_000e6;
        _borrow(senior, principalUsd6, LENDER);
        _notes().lentToUsd6[SUPPLIER] += principalUsd6;
        if (life == 365 days && (seed >> 32) % 2 == 0) _serveFor(320 days);
    }

    /// @dev A search seldom keeps a loan sound until the floor is below its debt.
    function _serveFor(uint256 duration) private {
        _warp(time + duration);
        _repay(senior, senior.serviceDueUsd6(time));
    }

    function _testAndNote(uint256 available) internal {
        (ClusterSpec memory spec,) = registry.specAt(cluster, oracle.nextEpoch(cluster));
        if (!_test(Math.min(available, spec.gpuCount))) return;
        Notes storage notes = _notes();
        notes.acceptedGpus = spec.gpuCount;
        bytes memory hardware = abi.encode(GPUS, spec.gpuCount, START + 36_500 days, HARDWARE_USD6);
        vm.mockCall(address(vehicle), abi.encodeCall(vehicle.hardware, ()), hardware);
        if (time >= offering.termsOf(cluster).deliverBy) return;
        notes.earnedUsd6[_supplier()] += 640_000e6 * (spec.gpuCount - notes.paidGpus) / GPUS;
        notes.paidGpus = spec.gpuCount;
    }

    function _call(Call call) internal view returns (address target, bytes memory data) {
        if (call == Call.SpareForHardware) return (address(spare), _loanOf(call));
        if (call >= Call.FairLoan) return (address(junior), _loanOf(call));
        if (call >= Call.SellForNothing) {
            return
                (
                    address(vehicle),
                    abi.encodeCall(vehicle.windUp, (BUYER, _priceOf(call), ProceedsKind.Sale, 0))
                );
        }
        if (call == Call.Refinance) {
            return (address(spare), _opening(900_000e6, START + 730 days, address(senior), STRANGER));
        }
        if (call == Call.NewSponsor) {
            return (address(vehicle), abi.encodeCall(vehicle.changeSponsor, (ALICE)));
        }
        if (call == Call.HigherCost || call == Call.RuinousCost) {
            ClusterSpec memory spec = _spec();
            spec.gpuSetRoot = bytes32(uint256(2));
            spec.contractedRateUsd6PerGpuHour = call == Call.HigherCost ? MAX_RATE_USD6 : 100e6;
            uint32 from = uint32((START + 300 days) / 1 hours);
            return (address(registry), abi.encodeCall(registry.scheduleSpec, (cluster, from, spec)));
        }
        if (call == Call.LaterDelivery) {
            return (address(offering), abi.encodeCall(offering.postpone, (cluster, uint40(START + 400 days))));
        }
        if (call == Call.NewSupplier) {
            return (address(offering), abi.encodeCall(offering.changePayee, (cluster, NEW_SUPPLIER)));
        }
        if (call == Call.DeclareRelated) {
            return (address(related), abi.encodeCall(related.declare, (cluster, BOB, 0, 0)));
        }
        uint64 role =
            Powers.over(call == Call.NewTransferAgent ? Powers.TRANSFER_AGENT : Powers.OPERATOR, cluster);
        data = call == Call.DismissOperator
            ? abi.encodeCall(authority.revokeRole, (role, OPERATOR))
            : abi.encodeCall(authority.grantRole, (role, FRIEND, 0));
        return (address(authority), data);
    }

    function _priceOf(Call call) internal pure returns (uint256) {
        return call == Call.SellWell ? 2_000_000e6 : call == Call.SellCheaply ? 300_000e6 : 0;
    }

    function _loanOf(Call call) private pure returns (bytes memory) {
        LoanTerms memory terms =
            LoanTerms(700_000e6, 1200, uint40(START + 730 days), 60 days, SUPPLIER, STRANGER);
        if (call == Call.DearLoan) terms.rateBps += 1;
        if (call == Call.LargeLoan) terms.principalUsd6 = PRINCIPAL + 1;
        uint16[] memory table = _equalParts(call == Call.FastLoan ? 12 : 36);
        if (call == Call.BalloonLoan) (table[33], table[34]) = (table[32], table[32]);
        return abi.encodeCall(IFacility.open, (terms, table));
    }

    /// @dev forge often repeats a value, which would repeat the action.
    function _mixed(uint256 seed) internal view returns (uint256) {
        return uint256(keccak256(abi.encode(seed, time)));
    }

    function _facility(uint256 number) internal view returns (Facility) {
        return [senior, junior, spare][number % 3];
    }

    /// @dev They lend and bid. The last is the first one's heir, who can do neither until that one is lost.
    function _lender(uint256 number) internal pure returns (address) {
        return [LENDER, FRIEND, BUYER, RIVAL, BOB, HEIR][number % LENDERS];
    }

    function _supplier() internal view returns (address) {
        return offering.termsOf(cluster).payee;
    }

    function _largestStake(Facility facility) internal view returns (uint256 shares) {
        for (uint256 i = 0; i < LENDERS; ++i) {
            shares = Math.max(shares, facility.balanceOf(_lender(i)));
        }
    }

    /// @dev Among the most senior `facilities`.
    function _hasDefault(uint256 facilities) internal view returns (bool found) {
        for (uint256 i = 0; i < facilities; ++i) {
            if (_facility(i).isInDefault()) found = true;
        }
    }
}
