// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ClusterFigures} from "../../types/ClusterFigures.sol";
import {ClusterId} from "../../types/ClusterId.sol";
import {ReportHeader} from "./IMetricsOracle.sol";

/// @notice The operator of a reporter. Three slots, the last one partly used.
/// @param signer The key that its reports are signed with; zero if it is not registered.
/// @param exitAt Unix second from which the bond may be withdrawn; 0 unless an exit was requested.
/// @param nextSigner The key that takes over; zero if none is scheduled.
/// @param nextSignerAt Unix second from which that key can take over.
/// @param bondUsd6 The bond at stake, in 10⁻⁶ dollars.
struct Reporter {
    address signer;
    uint40 exitAt;
    address nextSigner;
    uint40 nextSignerAt;
    uint64 bondUsd6;
}

/// @notice A report as one reporter signed it: the arguments of `MetricsOracle.postReport`.
/// @param signature 65 bytes (r, s, v).
struct SignedReport {
    ReportHeader header;
    ClusterFigures[] figures;
    bytes signature;
}

/// @title ReporterRegistry
/// @notice Records the reporters' operators, signing keys and bonds.
/// @dev An operator registers a signing key with a proof of possession and a bond. The ORACLE_ADMIN_ROLE schedules a
///      set of operators. After CHANGE_DELAY_SECONDS anyone can activate it, which passes the keys to the
///      MetricsOracle. Operators rotate their keys with the same delay. The very first set has no delay.
///
///      Possession is proved by the key's signature over `Possession(address operator,address signer)` in the EIP-712
///      domain ("Rackstream ReporterRegistry", "1", chain id, this contract).
///
///      An honest reporter signs at most one report per cluster, epoch and round. Signing two forfeits the bond: half
///      goes to the account that proves it, half to the treasury. All payouts are pull payments.
interface IReporterRegistry {
    event ReporterRegistered(address indexed operator, address indexed signer, uint256 bondUsd6);
    event BondAdded(address indexed operator, uint256 amountUsd6, uint256 bondUsd6);
    /// @notice `nextSigner` takes over once somebody activates it, from `dueAt` on.
    event SignerScheduled(address indexed operator, address indexed nextSigner, uint40 dueAt);
    event SignerChanged(address indexed operator, address indexed previousSigner, address indexed newSigner);
    /// @notice The set of `operators` replaces the present one once somebody activates it, from `dueAt` on.
    event SetScheduled(address[] operators, uint40 dueAt);
    event SetWithdrawn(uint40 dueAt);
    event SetActivated(address[] operators);
    event ExitRequested(address indexed operator, uint40 exitAt);
    event BondWithdrawn(address indexed operator, uint256 amountUsd6);
    /// @notice `signer` signed two reports of `clusterId` in one round of `epoch`.
    event EquivocationProved(
        address indexed operator,
        address indexed signer,
        address indexed challenger,
        ClusterId clusterId,
        uint32 epoch,
        uint32 round,
        uint256 forfeitedUsd6,
        uint256 rewardUsd6
    );
    /// @notice `signer` signed metrics that were wrong by its own fault, as the Disputes contract found.
    event Penalised(
        address indexed operator,
        address indexed signer,
        address indexed challenger,
        uint256 forfeitedUsd6,
        uint256 rewardUsd6
    );
    event Paid(address indexed account, uint256 amountUsd6);

    error ReporterRegistry_UnsupportedStablecoin(address stablecoin, uint8 decimals, uint8 supported);
    error ReporterRegistry_ZeroAddress();
    error ReporterRegistry_AlreadyRegistered(address operator, address signer);
    error ReporterRegistry_NotRegistered(address operator);
    /// @notice `signer` is or was the key of `operator`.
    error ReporterRegistry_SignerTaken(address signer, address operator);
    /// @notice The proof of possession is signed by `recovered` (zero: no valid signature), not by `signer`.
    error ReporterRegistry_NotPossessed(address signer, address recovered);
    error ReporterRegistry_BondTooSmall(address operator, uint256 bondUsd6, uint256 minimumUsd6);
    error ReporterRegistry_BondTooLarge(uint256 bondUsd6, uint256 limitUsd6);
    /// @notice Only `receivedUsd6` of `amountUsd6` arrived.
    error ReporterRegistry_Short(uint256 amountUsd6, uint256 receivedUsd6);
    error ReporterRegistry_OperatorCount(uint256 count, uint256 minimum, uint256 maximum);
    error ReporterRegistry_Duplicate(address operator);
    /// @notice The operator asked for its bond back and cannot be in a set.
    error ReporterRegistry_Exiting(address operator, uint256 exitAt);
    /// @notice A set is scheduled for `dueAt` already.
    error ReporterRegistry_SetPending(uint256 dueAt);
    error ReporterRegistry_NoSetPending();
    error ReporterRegistry_NothingDue(uint256 time);
    /// @notice The operator is in the present set or in the scheduled one.
    error ReporterRegistry_InSet(address operator);
    error ReporterRegistry_NotExited(address operator, uint256 exitAt);
    /// @notice `index` is not below the number of metrics in the report.
    error ReporterRegistry_NoSuchFigures(uint256 index, uint256 count);
    error ReporterRegistry_DifferentRounds();
    error ReporterRegistry_DifferentClusters(ClusterId first, ClusterId second);
    error ReporterRegistry_SameReport(bytes32 digest);
    /// @notice The two signatures are by `first` and `second` (zero: no valid signature).
    error ReporterRegistry_DifferentSigners(address first, address second);
    error ReporterRegistry_UnknownSigner(address signer);
    /// @notice The operator has no bond that could be lost.
    error ReporterRegistry_NoBond(address operator);
    error ReporterRegistry_NothingOwed(address account);

    /// @notice Register the caller as an operator.
    /// @dev Caller: anyone. Its key counts only once it is in an activated set.
    ///      Reverts with:
    ///      - ReporterRegistry_AlreadyRegistered until the caller has withdrawn its earlier bond.
    ///      - ReporterRegistry_SignerTaken or ReporterRegistry_NotPossessed if the key is another operator's, or the
    ///        proof fails.
    ///      - ReporterRegistry_BondTooSmall below MINIMUM_BOND_USD6.
    ///      - ReporterRegistry_BondTooLarge or ReporterRegistry_Short, as `addBond` does.
    /// @param signer The signing key. It must never have belonged to another operator.
    /// @param possession 65 bytes (r, s, v) of that key; see the contract's notes.
    /// @param bondUsd6 In 10⁻⁶ dollars; taken from the caller, who has approved it.
    function register(address signer, bytes calldata possession, uint256 bondUsd6) external;

    /// @notice Add to the caller's bond.
    /// @dev Caller: a registered operator. The money comes back only with the whole bond, by `withdrawBond`.
    ///      Reverts with:
    ///      - ReporterRegistry_NotRegistered for any other caller.
    ///      - ReporterRegistry_BondTooLarge if the bond would exceed 2^64 − 1.
    ///      - ReporterRegistry_Short unless exactly the amount arrives.
    /// @param amountUsd6 In 10⁻⁶ dollars; taken from the caller, who has approved it.
    function addBond(uint256 amountUsd6) external;

    /// @notice Rotate the caller's key. If the caller is in no set, this applies at once. Otherwise `activate` applies
    ///         it after CHANGE_DELAY_SECONDS. A later call replaces an earlier one.
    /// @dev Caller: a registered operator.
    ///      Reverts with:
    ///      - ReporterRegistry_NotRegistered for any other caller.
    ///      - ReporterRegistry_SignerTaken or ReporterRegistry_NotPossessed if the key is another operator's, or the
    ///        proof fails.
    /// @param nextSigner The new key. The old key's signatures can still cost the bond.
    /// @param possession 65 bytes (r, s, v) of the new key, over `possessionDigest`.
    function scheduleSigner(address nextSigner, bytes calldata possession) external;

    /// @notice Schedule the next set, 1 to 31 distinct operators with their bonds.
    /// @dev Caller: the ORACLE_ADMIN_ROLE.
    ///      Reverts with:
    ///      - AccessManagedUnauthorized for any other caller.
    ///      - ReporterRegistry_SetPending while another set is scheduled.
    ///      - ReporterRegistry_OperatorCount or ReporterRegistry_Duplicate for an invalid list.
    ///      - ReporterRegistry_NotRegistered, ReporterRegistry_Exiting or ReporterRegistry_BondTooSmall for an unfit
    ///        member.
    /// @param operators The whole set: the accounts that registered, not their signing keys.
    function scheduleSet(address[] calldata operators) external;

    /// @notice Withdraw the scheduled set.
    /// @dev Caller: the ORACLE_ADMIN_ROLE, until the set is activated.
    ///      Reverts with:
    ///      - AccessManagedUnauthorized for any other caller.
    ///      - ReporterRegistry_NoSetPending if none is scheduled.
    function withdrawSet() external;

    /// @notice Apply the scheduled set and the key rotations that are due. If a member of the new set has since lost
    ///         its bond, the set is not activated, but keys still rotate. The member must then top up the bond, or the
    ///         set must be withdrawn and rescheduled.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - ReporterRegistry_NothingDue if neither a set nor a member's key is due.
    ///      - ReporterRegistry_BondTooSmall if a member of the due set lacks its bond, and no key rotates.
    function activate() external;

    /// @notice Start the withdrawal of the caller's bond. The bond stays at stake for EXIT_SECONDS.
    /// @dev Caller: a registered operator. The request cannot be taken back.
    ///      Reverts with:
    ///      - ReporterRegistry_NotRegistered for any other caller.
    ///      - ReporterRegistry_InSet while it is in the present or the scheduled set.
    ///      - ReporterRegistry_Exiting on a second call.
    function requestExit() external;

    /// @notice Take the bond out, once the exit is over. The caller may register again.
    /// @dev Caller: a registered operator.
    ///      Reverts with:
    ///      - ReporterRegistry_NotRegistered for any other caller.
    ///      - ReporterRegistry_NotExited until EXIT_SECONDS after `requestExit`.
    /// @return amountUsd6 What penalties have left of the bond, in 10⁻⁶ dollars. It can be zero.
    function withdrawBond() external returns (uint256 amountUsd6);

    /// @notice Prove that a reporter signed two reports of one cluster in one round of an epoch. Its whole bond is
    ///         forfeited; the caller is owed half of it, rounded down.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - ReporterRegistry_DifferentRounds unless reporter set, epoch and round are equal.
    ///      - ReporterRegistry_NoSuchFigures or ReporterRegistry_DifferentClusters unless both indexes point to one
    ///        cluster.
    ///      - ReporterRegistry_SameReport or ReporterRegistry_DifferentSigners unless one key signed two different
    ///        digests.
    ///      - ReporterRegistry_UnknownSigner or ReporterRegistry_NoBond if no bond stands behind that key.
    /// @param first A report with the reporter's signature. It need not have been posted.
    /// @param second The conflicting report. Any difference counts, even in another cluster's metrics.
    /// @param firstIndex Where the cluster is in `first.figures`.
    /// @param secondIndex Where it is in `second.figures`.
    function proveEquivocation(
        SignedReport calldata first,
        SignedReport calldata second,
        uint256 firstIndex,
        uint256 secondIndex
    ) external;

    /// @notice Take up to `amountUsd6` from the bond of whoever holds or held `signer`; `challenger` is owed half of
    ///         it, rounded down, the treasury the rest.
    /// @dev Caller: the Disputes contract.
    ///      Reverts with:
    ///      - AccessManagedUnauthorized for any other caller.
    ///      - ReporterRegistry_UnknownSigner or ReporterRegistry_NoBond if there is nothing to take.
    /// @param signer The address of a key that signs reports.
    /// @param amountUsd6 In 10⁻⁶ dollars.
    /// @param challenger Collects its reward through `pay`.
    /// @return forfeitedUsd6 `amountUsd6`, or the rest of the bond if that is less.
    function penalise(address signer, uint256 amountUsd6, address challenger)
        external
        returns (uint256 forfeitedUsd6);

    /// @notice Pay `account` the amount owed to it.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - ReporterRegistry_NothingOwed if `owedUsd6` is zero.
    /// @param account A challenger with a reward, or the treasury.
    /// @return amountUsd6 The amount paid, in 10⁻⁶ dollars.
    function pay(address account) external returns (uint256 amountUsd6);

    /// @notice An operator's entry; all zero if it is not registered.
    /// @param operator The account that calls `register` and owns the bond.
    function reporter(address operator) external view returns (Reporter memory);

    /// @notice The operator that registered `signer`, now or in the past; zero if none did.
    /// @param signer The address of a key that signs reports.
    function operatorOf(address signer) external view returns (address);

    /// @notice The operators in force, in the order of the oracle's reporters.
    function operators() external view returns (address[] memory);

    /// @notice The set that is scheduled, and the Unix second from which it may be activated; none and 0 if there is
    ///         none.
    function scheduledSet() external view returns (address[] memory operators, uint256 dueAt);

    /// @notice The amount that `pay` would send to `account`, in 10⁻⁶ dollars.
    /// @param account A challenger with a reward, or the treasury.
    function owedUsd6(address account) external view returns (uint256);

    /// @notice The EIP-712 digest that a key signs to prove that it belongs to `operator`.
    /// @param operator The account that calls `register` and owns the bond.
    /// @param signer The address of a key that signs reports.
    function possessionDigest(address operator, address signer) external view returns (bytes32);
}
