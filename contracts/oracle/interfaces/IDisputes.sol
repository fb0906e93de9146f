// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ClusterFigures} from "../../types/ClusterFigures.sol";
import {ClusterId} from "../../types/ClusterId.sol";
import {GpuRecord} from "../../types/GpuRecord.sol";
import {Sample} from "../../types/Sample.sol";
import {SignedReport} from "./IReporterRegistry.sol";

/// @notice The state of a dispute.
/// @param None Nobody disputed the metrics.
/// @param Open A challenger has posted a bond; the arbiter must rule.
/// @param Refuted The metrics were proved wrong on chain; the arbiter must supply the right ones.
/// @param Settled The metrics to count are decided.
enum DisputeState {
    None,
    Open,
    Refuted,
    Settled
}

/// @notice The dispute of one cluster's metrics in one epoch. Three slots.
/// @param challenger The account that disputes the metrics and receives any reward.
/// @param deadlineAt Unix second from which the arbiter can no longer rule.
/// @param state The state of the dispute.
/// @param blamed Whether the signers are at fault for wrong metrics. Set when the dispute is settled.
/// @param bonded Whether the dispute holds the challenger's bond.
/// @param late Whether the metrics came after their grace period, so that they have no energy.
/// @param root The report that the metrics were posted with.
/// @param figures The metrics that are disputed, as they would have been counted.
struct Dispute {
    address challenger;
    uint40 deadlineAt;
    DisputeState state;
    bool blamed;
    bool bonded;
    bool late;
    bytes32 root;
    ClusterFigures figures;
}

/// @notice Two samples with Merkle proofs, showing that one GPU drew more energy than was reported for the whole
///         cluster.
/// @param sampleRoot Root of the cluster's samples of the epoch.
/// @param figuresProof From the metrics' leaf to the report's root, as for `MetricsOracle.verifyFigures`.
/// @param gpu The GPU as it is registered.
/// @param gpuProof From its leaf to the `gpuSetRoot` of the specification in force.
/// @param first The earlier sample, in the epoch.
/// @param firstProof From its leaf to `sampleRoot`.
/// @param second The later sample, in the epoch.
/// @param secondProof From its leaf to `sampleRoot`.
struct EnergyEvidence {
    bytes32 sampleRoot;
    bytes32[] figuresProof;
    GpuRecord gpu;
    bytes32[] gpuProof;
    Sample first;
    bytes32[] firstProof;
    Sample second;
    bytes32[] secondProof;
}

/// @title Disputes
/// @notice Handles disputes over Posted metrics. Disputed metrics are not counted until the dispute is settled.
/// @dev Within the dispute window anyone can
///      - `challenge` metrics with a bond of CHALLENGE_BOND_USD6 and a statement, for the arbiter to decide, or
///      - refute them with evidence that is checked on chain. This needs no bond, and also works on metrics that are
///        already challenged.
///
///      The ARBITER_ROLE has ARBITRATION_SECONDS to rule. If it upholds the metrics, the challenger's bond goes to the
///      treasury. If it replaces them, the bond is returned, and the arbiter decides whether the signers are to blame.
///      Refuted metrics cannot be upheld, and their signers are always to blame. Without a ruling the bond is returned;
///      challenged metrics count as posted, and refuted ones as an epoch without samples.
///
///      Each signer who is to blame loses PENALTY_USD6 of its bond in the ReporterRegistry, half to the challenger and
///      half to the treasury. All payouts are pull payments. Disputes never delay the holders' stream.
interface IDisputes {
    /// @notice `challenger` says that `figures` are wrong, and why. The arbiter has until `deadlineAt`.
    event Challenged(
        ClusterId indexed clusterId,
        uint32 indexed epoch,
        address indexed challenger,
        bytes32 root,
        ClusterFigures figures,
        uint40 deadlineAt,
        string statement
    );
    /// @notice `challenger` has shown that `figures` are wrong. The arbiter has until `deadlineAt`.
    event Refuted(
        ClusterId indexed clusterId,
        uint32 indexed epoch,
        address indexed challenger,
        bytes32 root,
        ClusterFigures figures,
        uint40 deadlineAt
    );
    /// @notice `counted` replaces `figures`. `byArbiter` is false if the deadline passed without a ruling.
    event DisputeSettled(
        ClusterId indexed clusterId,
        uint32 indexed epoch,
        ClusterFigures figures,
        ClusterFigures counted,
        bool blamed,
        bool byArbiter
    );
    /// @notice `signer` paid for the metrics that it signed.
    event SignerPenalised(
        ClusterId indexed clusterId, uint32 indexed epoch, address indexed signer, uint256 amountUsd6
    );
    event Paid(address indexed account, uint256 amountUsd6);

    error Disputes_UnsupportedStablecoin(address stablecoin, uint8 decimals, uint8 supported);
    error Disputes_ZeroAddress();
    error Disputes_StatementLength(uint256 length, uint256 minimum, uint256 maximum);
    /// @notice These metrics were already disputed. They can be disputed only once.
    error Disputes_Disputed(ClusterId clusterId, uint32 epoch, DisputeState state);
    /// @notice The dispute does not exist or is already settled.
    error Disputes_NotOpen(ClusterId clusterId, uint32 epoch, DisputeState state);
    /// @notice The dispute is about the report with root `disputed`.
    error Disputes_OtherReport(bytes32 root, bytes32 disputed);
    /// @notice The root does not bind these metrics to this proof.
    error Disputes_NotBound(bytes32 root, ClusterFigures figures);
    /// @notice The proof shows no difference from the posted metrics.
    error Disputes_SameFigures(ClusterFigures figures);
    /// @notice The energy that is counted is no more than the hardware can draw.
    error Disputes_WithinHardware(uint256 energyWh, uint256 limitWh);
    /// @notice The GPU is not under the cluster's `gpuSetRoot`.
    error Disputes_NotRegistered(bytes32 gpuId, bytes32 gpuSetRoot);
    /// @notice The sample is not under the cluster's sample root.
    error Disputes_NotASample(bytes32 gpuId, uint64 atMs);
    /// @notice Both samples must be from the GPU, in time order, in service, and within the epoch [startMs, endMs).
    error Disputes_SamplesMisfit(uint64 firstMs, uint64 secondMs, uint256 startMs, uint256 endMs);
    /// @notice The posted energy is at least what the samples show, or the epoch's energy has lapsed.
    error Disputes_EnergyAgrees(uint256 energyWh, uint256 shownWh);
    error Disputes_DeadlineOver(uint256 deadlineAt);
    error Disputes_DeadlineNotOver(uint256 deadlineAt);
    /// @notice These metrics were refuted on chain and cannot be upheld.
    error Disputes_Refuted(ClusterFigures figures);
    /// @notice The ruling's `field` is `value`, more than the registered hardware can do in an hour.
    error Disputes_BeyondHardware(string field, uint256 value, uint256 limit);
    /// @notice Signers cannot be blamed for metrics that are upheld.
    error Disputes_NothingToBlame(ClusterFigures figures);
    error Disputes_NotBlamed(ClusterId clusterId, uint32 epoch);
    /// @notice `index` is not below the number of metrics in the report.
    error Disputes_NoSuchFigures(uint256 index, uint256 count);
    /// @notice The signed report is not the disputed one, or has different metrics at `index`.
    error Disputes_OtherFigures(uint256 index, ClusterFigures disputed);
    error Disputes_BadSignature();
    error Disputes_PenalisedBefore(address signer);
    /// @notice Of the bond of `amountUsd6` only `receivedUsd6` came in.
    error Disputes_Short(uint256 amountUsd6, uint256 receivedUsd6);
    error Disputes_NothingOwed(address account);

    /// @notice Challenge Posted metrics. The caller must have approved the bond, CHALLENGE_BOND_USD6.
    /// @dev Caller: anyone, within the dispute window.
    ///      Reverts with:
    ///      - Disputes_StatementLength for an empty or overlong statement.
    ///      - Disputes_Disputed if these metrics were disputed before.
    ///      - the errors of `IMetricsOracle.hold`.
    ///      - Disputes_Short unless exactly the bond arrives.
    /// @param root The report that they were posted with.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param epoch The hour that the metrics describe: Unix time / 3,600.
    /// @param statement What is wrong and where the evidence is, 1 to 1,000 bytes.
    function challenge(bytes32 root, ClusterId clusterId, uint32 epoch, string calldata statement) external;

    /// @notice Prove that the report's root commits to different metrics for the cluster than the posted ones.
    /// @dev Caller: anyone. The caller gets the reward, and an earlier challenger only its bond.
    ///      Every refutation reverts with the errors of `IMetricsOracle.hold` if it opens the dispute, and with
    ///      Disputes_Disputed if the metrics are already refuted or settled. After a challenge, it reverts with
    ///      Disputes_OtherReport for another root, and with Disputes_DeadlineOver from the deadline on.
    ///      Reverts with:
    ///      - Disputes_NotBound if the proof fails.
    ///      - Disputes_SameFigures if `bound` is what was posted, or is of another cluster.
    /// @param root The report that the metrics were posted with.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param epoch The hour that the metrics describe: Unix time / 3,600.
    /// @param bound The metrics in the report's leaf.
    /// @param sampleRoot The root of the cluster's samples in the same leaf.
    /// @param proof From that leaf to `root`.
    function refuteByRoot(
        bytes32 root,
        ClusterId clusterId,
        uint32 epoch,
        ClusterFigures bound,
        bytes32 sampleRoot,
        bytes32[] calldata proof
    ) external;

    /// @notice Show that more energy was posted than the contracted GPUs can draw:
    ///         energyWh × 3,600 > (contractedGpuSeconds + 1) × gpuMaxPowerWatts.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - Disputes_WithinHardware if the inequality does not hold.
    ///      - the errors of every refutation; see `refuteByRoot`.
    /// @param root The report that the metrics were posted with.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param epoch The hour that the metrics describe: Unix time / 3,600.
    function refuteByHardware(bytes32 root, ClusterId clusterId, uint32 epoch) external;

    /// @notice Prove that the posted energy is less than one GPU drew between two samples, capped at the hardware's
    ///         maximum:
    ///         energyWh < ⌊min(Δ mJ, contractedGpuSeconds × 1,000 × gpuMaxPowerWatts) / 3,600,000⌋.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - Disputes_NotRegistered, Disputes_NotASample or Disputes_NotBound if a Merkle proof fails.
    ///      - Disputes_SamplesMisfit unless both samples are of the GPU, in order, in service and in the epoch.
    ///      - Disputes_EnergyAgrees if the inequality does not hold, or the metrics were late.
    ///      - the errors of every refutation; see `refuteByRoot`.
    /// @param root The report that the metrics were posted with.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param epoch The hour that the metrics describe: Unix time / 3,600.
    /// @param evidence The GPU and its two samples, with their proofs.
    function refuteByEnergy(bytes32 root, ClusterId clusterId, uint32 epoch, EnergyEvidence calldata evidence)
        external;

    /// @notice Decide which metrics count, before the deadline.
    /// @dev Caller: the ARBITER_ROLE.
    ///      Reverts with:
    ///      - AccessManagedUnauthorized for any other caller.
    ///      - Disputes_NotOpen unless the dispute is Open or Refuted.
    ///      - Disputes_DeadlineOver from `deadlineAt` on.
    ///      - Disputes_Refuted or Disputes_NothingToBlame if it upholds refuted metrics, or upholds and blames.
    ///      - Disputes_BeyondHardware, or the errors of `IMetricsOracle.settle`, for impossible replacements.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param epoch The hour that the metrics describe: Unix time / 3,600.
    /// @param counted The posted metrics, or coherent replacements for the same cluster. Replacements cannot exceed the
    ///        registered hardware's energy and contracted time for an hour. Late energy is ignored.
    /// @param blamed Whether the signers are to blame. Must be false if the metrics are upheld.
    function rule(ClusterId clusterId, uint32 epoch, ClusterFigures counted, bool blamed) external;

    /// @notice Settle a dispute that the arbiter left undecided.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - Disputes_NotOpen unless the dispute is Open or Refuted.
    ///      - Disputes_DeadlineNotOver before `deadlineAt`.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param epoch The hour that the metrics describe: Unix time / 3,600.
    function lapse(ClusterId clusterId, uint32 epoch) external;

    /// @notice Take PENALTY_USD6, or the rest of the bond, from a signer who is to blame. Once per signer and dispute.
    /// @dev Caller: anyone. The reward goes to the challenger, not to the caller.
    ///      Reverts with:
    ///      - Disputes_NotBlamed unless the dispute was settled with blame.
    ///      - Disputes_NoSuchFigures or Disputes_OtherFigures unless the report has the disputed root and metrics.
    ///      - Disputes_BadSignature if no signer can be recovered.
    ///      - Disputes_PenalisedBefore on a second call for this signer.
    ///      - the errors of `IReporterRegistry.penalise`.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param epoch The hour that the metrics describe: Unix time / 3,600.
    /// @param signed The disputed report with that signer's signature.
    /// @param index The cluster's index in the report's metrics.
    function penalise(ClusterId clusterId, uint32 epoch, SignedReport calldata signed, uint256 index) external;

    /// @notice Pay `account` the amount owed to it. Rewards are paid by the ReporterRegistry.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - Disputes_NothingOwed if `owedUsd6` is zero.
    /// @param account A challenger whose bond was returned, or the treasury.
    /// @return amountUsd6 The amount paid, in 10⁻⁶ dollars.
    function pay(address account) external returns (uint256 amountUsd6);

    /// @notice The dispute of a cluster's metrics in an epoch; all zero if there was none.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param epoch The hour that the metrics describe: Unix time / 3,600.
    function dispute(ClusterId clusterId, uint32 epoch) external view returns (Dispute memory);

    /// @notice The amount that `pay` would send to `account`, in 10⁻⁶ dollars.
    /// @param account A challenger whose bond was returned, or the treasury.
    function owedUsd6(address account) external view returns (uint256);
}
