// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {Authorised} from "../access/Authorised.sol";
import {IAuthority} from "../access/interfaces/IAuthority.sol";
import {Powers} from "../access/Powers.sol";
import {Epochs} from "../libraries/Epochs.sol";
import {OperatingCost} from "../libraries/OperatingCost.sol";
import {IMetricsOracle} from "../oracle/interfaces/IMetricsOracle.sol";
import {
    Cluster,
    ClusterSpec,
    ClusterStatus,
    IClusterRegistry,
    OperatorTerm
} from "../registry/interfaces/IClusterRegistry.sol";
import {IClusterShare} from "../share/interfaces/IClusterShare.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {MeterReading} from "../types/MeterReading.sol";
import {IWaterfall} from "./interfaces/IWaterfall.sol";

/// @notice The Waterfall's part that prices a cluster's hours, from its specifications and the oracle's meters.
abstract contract WaterfallCosts is IWaterfall, Authorised, ReentrancyGuardTransient {
    /// @dev Stands for an epoch that never comes, such as the end of a term that has not ended.
    uint32 internal constant NEVER = type(uint32).max;

    /// @dev The checkpoint for operating cost. `baseCost` is the cost of all epochs up to `baseEpoch`, in
    ///      1/OperatingCost.SCALE; `baseEnergyWh` and `baseAvailableGpuSeconds` are their meters. The first five fields
    ///      cache the OperatingCost.Terms of one specification. Three slots.
    /// @param reserveCarryBps Remainder of the reserve's share, in 1/10,000 of 10⁻⁶ dollars.
    /// @param specEpoch First epoch of the specification that the terms and the reserve's settings were taken from.
    struct Costs {
        uint32 gpuCount;
        uint16 gpuMaxPowerWatts;
        uint16 pueBps;
        uint32 tariffUsd6PerKwh;
        uint32 contractedRateUsd6PerGpuHour;
        uint56 baseAvailableGpuSeconds;
        bool availableOnly;
        uint128 baseCost;
        uint64 reserveTargetUsd6;
        uint32 specEpoch;
        uint32 baseEpoch;
        IClusterShare share;
        uint56 baseEnergyWh;
        uint16 reserveShareBps;
        uint16 reserveCarryBps;
    }

    /// @dev The cost of all epochs up to the end of an operator's term, in 10⁻⁶ dollars, once that cannot change.
    struct TermCost {
        bool isSettled;
        uint128 untilEndUsd6;
    }

    IClusterRegistry public immutable REGISTRY;
    IMetricsOracle public immutable ORACLE;

    mapping(ClusterId clusterId => Costs) private _costs;
    mapping(ClusterId clusterId => mapping(uint256 term => TermCost)) internal _termCosts;

    constructor(IClusterRegistry registry, IMetricsOracle oracle) {
        REGISTRY = registry;
        ORACLE = oracle;
    }

    // ------------------------------------------------------------------ specifications

    /// @dev Costs count from the cluster's first epoch, whenever the first income comes.
    function _open(ClusterId clusterId) internal returns (Costs storage costs) {
        costs = _costs[clusterId];
        if (costs.gpuCount != 0) return costs;
        Cluster memory cluster = REGISTRY.cluster(clusterId);
        if (cluster.firstEpoch == 0) revert Waterfall_NotEarning(clusterId);
        costs.share = IClusterShare(cluster.share);
        costs.baseEpoch = cluster.firstEpoch - 1;
        _takeSpec(clusterId, _notAfterNow(cluster.firstEpoch));
    }

    /// @dev The issuer can still withdraw or replace a future epoch's specification, so it must not be cached.
    function _notAfterNow(uint256 epoch) private view returns (uint256) {
        return Math.min(epoch, Epochs.epochAt(block.timestamp));
    }

    function _takeSpec(ClusterId clusterId, uint256 epoch) private {
        (ClusterSpec memory spec, uint32 specEpoch) = REGISTRY.specAt(clusterId, epoch);
        Costs storage costs = _costs[clusterId];
        (costs.gpuCount, costs.gpuMaxPowerWatts) = (spec.gpuCount, spec.gpuMaxPowerWatts);
        (costs.pueBps, costs.tariffUsd6PerKwh) = (spec.pueBps, spec.tariffUsd6PerKwh);
        costs.contractedRateUsd6PerGpuHour = spec.contractedRateUsd6PerGpuHour;
        costs.reserveShareBps = spec.reserveShareBps;
        costs.reserveTargetUsd6 = spec.reserveTargetUsd6;
        costs.specEpoch = specEpoch;
        emit SpecApplied(clusterId, specEpoch, costs.baseEpoch);
    }

    function _termsOf(ClusterSpec memory spec) private pure returns (OperatingCost.Terms memory) {
        return OperatingCost.Terms({
            gpuCount: spec.gpuCount,
            gpuMaxPowerWatts: spec.gpuMaxPowerWatts,
            pueBps: spec.pueBps,
            tariffUsd6PerKwh: spec.tariffUsd6PerKwh,
            contractedRateUsd6PerGpuHour: spec.contractedRateUsd6PerGpuHour
        });
    }

    /// @dev See `applySpec`, which distributes first.
    function _applySpec(ClusterId clusterId) internal {
        Costs storage costs = _costs[clusterId];
        uint256 settled = _settledEpoch(clusterId);
        uint32 specEpoch = _specEpochAt(clusterId, _notAfterNow(settled + 1));
        if (specEpoch == costs.specEpoch) {
            revert Waterfall_NoSpecToApply(clusterId, specEpoch, uint32(settled));
        }
        if (specEpoch > costs.baseEpoch + 1) _checkpoint(clusterId, costs, specEpoch);
        _takeSpec(clusterId, specEpoch);
    }

    /// @inheritdoc IWaterfall
    function advanceCosts(ClusterId clusterId, uint32 specEpoch) external nonReentrant {
        Costs storage costs = _open(clusterId);
        uint256 limit = _notAfterNow(_settledEpoch(clusterId) + 1);
        // The caps apply to a whole specification, so a checkpoint within one would change its cost.
        specEpoch = _specEpochAt(clusterId, Math.min(specEpoch, limit));
        if (specEpoch <= costs.baseEpoch + 1) revert Waterfall_NoCostsToAdvance(clusterId, costs.baseEpoch);
        _checkpoint(clusterId, costs, specEpoch);
        emit CostsAdvanced(clusterId, specEpoch - 1);
    }

    /// @dev The last epoch whose cost cannot change any more. A late report has no energy, but it has available time.
    function _settledEpoch(ClusterId clusterId) internal view returns (uint256 epoch) {
        Costs storage costs = _costs[clusterId];
        epoch = ORACLE.resolvedEpoch(clusterId);
        if (!costs.availableOnly) return epoch;
        return Math.max(costs.baseEpoch, Math.min(epoch, ORACLE.reading(clusterId).epoch));
    }

    /// @dev Records the cost of all epochs before `specEpoch`, the first of a specification.
    function _checkpoint(ClusterId clusterId, Costs storage costs, uint32 specEpoch) private {
        // No cost can be computed for a time before the checkpoint.
        _settleTerms(clusterId, _operatorTerms(clusterId), specEpoch);
        MeterReading memory meters = ORACLE.readingBefore(clusterId, specEpoch);
        (uint56 energyWh, uint56 gpuSeconds) = (meters.energyWh, meters.availableGpuSeconds);
        (uint256 cost,) = _cost(clusterId, costs, specEpoch - 1, meters, 0);
        costs.baseCost = uint128(cost);
        costs.baseEpoch = specEpoch - 1;
        costs.baseEnergyWh = energyWh;
        if (costs.availableOnly) costs.baseAvailableGpuSeconds = gpuSeconds;
    }

    /// @inheritdoc IWaterfall
    function payAvailableOnly(ClusterId clusterId) external {
        if (_statusOf(clusterId) != ClusterStatus.Proposed) {
            revert Waterfall_TooLateForCostRule(clusterId);
        }
        // The registrar's execution delay is ignored: nobody holds a share yet.
        if (!_callerHas(Powers.REGISTRAR_ROLE)) _checkPower(Powers.ISSUER, clusterId);
        _costs[clusterId].availableOnly = true;
        emit AvailableOnlyChosen(clusterId);
    }

    /// @dev Stores the cost of the terms that end before `untilEpoch`. The epochs before it must be settled.
    function _settleTerms(ClusterId clusterId, OperatorTerm[] memory terms, uint256 untilEpoch) internal {
        for (uint256 i; i < terms.length && terms[i].untilEpoch <= untilEpoch; ++i) {
            if (_termCosts[clusterId][i].isSettled) continue;
            (uint256 finalDown,,) = _operatorDue(clusterId, terms[i].untilEpoch);
            _termCosts[clusterId][i] = TermCost({isSettled: true, untilEndUsd6: uint128(finalDown)});
        }
    }

    // ------------------------------------------------------------------ prices

    /// @inheritdoc IWaterfall
    function paysAvailableOnly(ClusterId clusterId) external view returns (bool) {
        return _costs[clusterId].availableOnly;
    }

    /// @inheritdoc IWaterfall
    function operatorDueUsd6(ClusterId clusterId) external view returns (uint256 finalDown, uint256 dueUp) {
        (finalDown, dueUp,) = _operatorDue(clusterId, NEVER);
    }

    /// @param untilEpoch Only epochs before it count: the end of a term, or NEVER.
    /// @return finalDown Cost of the resolved epochs, rounded down.
    /// @return dueUp That cost plus the maximum for the time since, rounded up. Equal to `finalDown` once `ended`.
    /// @return ended Whether the last epoch of the term or of a retired cluster is resolved, so that no more cost can
    ///         accrue.
    function _operatorDue(ClusterId clusterId, uint32 untilEpoch)
        internal
        view
        returns (uint256 finalDown, uint256 dueUp, bool ended)
    {
        Costs memory costs = _costs[clusterId];
        uint256 lastEpoch;
        {
            uint32 firstEpoch;
            (firstEpoch, lastEpoch) = REGISTRY.epochRange(clusterId);
            if (firstEpoch == 0) return (0, 0, false);
            // Before `_open`, no specification is cached.
            if (costs.gpuCount == 0) (costs.baseEpoch, costs.specEpoch) = (firstEpoch - 1, NEVER);
        }
        if (lastEpoch == 0 || lastEpoch >= untilEpoch) lastEpoch = untilEpoch - 1;
        uint256 resolved = Math.min(ORACLE.resolvedEpoch(clusterId), lastEpoch);
        ended = resolved == lastEpoch;
        uint256 accruesTo = Math.min(block.timestamp, Epochs.endOf(lastEpoch));
        // Until `untilEpoch` is counted, this is the newest reading.
        MeterReading memory meters = ORACLE.readingBefore(clusterId, untilEpoch);
        (uint256 finalCost, uint256 maximumSince) = _cost(clusterId, costs, resolved, meters, accruesTo);
        finalDown = finalCost / OperatingCost.SCALE;
        dueUp = ended ? finalDown : Math.ceilDiv(finalCost + maximumSince, OperatingCost.SCALE);
    }

    /// @dev Walks back from the newest specification to the checkpoint, and prices each period by the specification
    ///      then in force. The result does not depend on the timing of any call.
    /// @param meters What was counted in all epochs up to `resolved`. It is overwritten.
    /// @return finalCost Cost of the epochs up to `resolved`, in 1/OperatingCost.SCALE.
    /// @return maximumSince Maximum cost from the end of `resolved` to `accruesTo`, in the same unit.
    function _cost(
        ClusterId clusterId,
        Costs memory costs,
        uint256 resolved,
        MeterReading memory meters,
        uint256 accruesTo
    ) private view returns (uint256 finalCost, uint256 maximumSince) {
        finalCost = costs.baseCost;
        uint256 baseEnd = Epochs.endOf(costs.baseEpoch);
        uint256 resolvedEnd = Epochs.endOf(resolved);
        uint256 end = Math.max(accruesTo, resolvedEnd);
        while (end > baseEnd) {
            (OperatingCost.Terms memory terms, uint256 start) =
                _termsAt(clusterId, costs, Epochs.epochAt(end - 1));
            start = Math.max(Epochs.startOf(start), baseEnd);
            if (end > resolvedEnd) {
                uint256 from = Math.max(start, resolvedEnd);
                maximumSince += OperatingCost.maximum(terms, end - from);
                end = from;
            }
            if (end > start) {
                finalCost += _actual(clusterId, costs, terms, start, end, meters);
                end = start;
            }
        }
    }

    /// @dev The cost from `start`, the checkpoint or the start of a specification, to `end`, where `meters` were read.
    ///      Sets the energy and available time of `meters` back to `start`.
    function _actual(
        ClusterId clusterId,
        Costs memory costs,
        OperatingCost.Terms memory terms,
        uint256 start,
        uint256 end,
        MeterReading memory meters
    ) private view returns (uint256) {
        (uint256 energyWh, uint256 gpuSeconds) = (meters.energyWh, meters.availableGpuSeconds);
        if (start == Epochs.endOf(costs.baseEpoch)) {
            (meters.energyWh, meters.availableGpuSeconds) =
            (costs.baseEnergyWh, costs.baseAvailableGpuSeconds);
        } else {
            MeterReading memory before = ORACLE.readingBefore(clusterId, uint32(Epochs.epochAt(start)));
            (meters.energyWh, meters.availableGpuSeconds) = (before.energyWh, before.availableGpuSeconds);
        }
        energyWh -= meters.energyWh;
        gpuSeconds = costs.availableOnly ? gpuSeconds - meters.availableGpuSeconds : type(uint256).max;
        return OperatingCost.actual(terms, (end - start) / Epochs.EPOCH_SECONDS, energyWh, gpuSeconds);
    }

    /// @dev The cost terms in force in `epoch`, and their first epoch.
    function _termsAt(ClusterId clusterId, Costs memory costs, uint256 epoch)
        private
        view
        returns (OperatingCost.Terms memory terms, uint32 specEpoch)
    {
        specEpoch = _specEpochAt(clusterId, epoch);
        if (specEpoch == costs.specEpoch) {
            // Costs begins with the fields of Terms, so in memory it can be read as one.
            assembly ("memory-safe") {
                terms := costs
            }
            return (terms, specEpoch);
        }
        (ClusterSpec memory spec,) = REGISTRY.specAt(clusterId, specEpoch);
        return (_termsOf(spec), specEpoch);
    }

    // ------------------------------------------------------------------ other contracts
    // Each external call takes over 100 bytes of code, so those that recur are written once.

    function _statusOf(ClusterId clusterId) internal view returns (ClusterStatus) {
        return REGISTRY.statusOf(clusterId);
    }

    function _operatorTerms(ClusterId clusterId) internal view returns (OperatorTerm[] memory) {
        return REGISTRY.operatorTerms(clusterId);
    }

    function _specEpochAt(ClusterId clusterId, uint256 epoch) private view returns (uint32) {
        return REGISTRY.specEpochAt(clusterId, epoch);
    }

    /// @dev Execution delays are ignored. Cluster roles never have one.
    function _callerHas(uint64 roleId) internal view returns (bool isMember) {
        // slither-disable-next-line unused-return
        (isMember,) = IAuthority(authority()).hasRole(roleId, msg.sender);
    }
}
