// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ClusterId} from "../../types/ClusterId.sol";

/// @notice An account's relation to a cluster's issuer or operator.
/// @param fromEpoch First epoch of the relation; meaningless unless `isDeclared`.
/// @param toEpoch Last epoch of the relation; 0 while it is ongoing.
struct Relation {
    bool isDeclared;
    uint32 fromEpoch;
    uint32 toEpoch;
}

/// @title RelatedParties
/// @notice Lists the customers that are related to a cluster's issuer or operator, so that possible self-dealing can be
///         reported separately. Off-chain readers add up that income for each epoch. A related account has no vote in
///         the cluster's HolderGovernor, unless it `keepsVote`. The list adds no gas to payments.
///
///         The account itself, the cluster's issuer or the registrar can declare a relation, also for past epochs. Only
///         the registrar can end one, and only for future epochs, so nobody can make past income look better. The
///         events keep every declaration.
interface IRelatedParties {
    /// @notice `account` is related to the cluster from `fromEpoch` on, as `declarer` says.
    /// @param documentHash SHA-256 of the document that describes the relation; zero if there is none.
    event RelationDeclared(
        ClusterId indexed clusterId,
        address indexed account,
        address indexed declarer,
        uint32 fromEpoch,
        bytes32 documentHash
    );
    /// @notice `account` is not related to the cluster any more after `toEpoch`.
    event RelationEnded(
        ClusterId indexed clusterId, address indexed account, uint32 toEpoch, bytes32 documentHash
    );

    error RelatedParties_ZeroAddress();
    error RelatedParties_UnknownCluster(ClusterId clusterId);
    /// @notice `caller` is neither the account, nor the cluster's issuer, nor the registrar.
    error RelatedParties_NotADeclarer(address caller, ClusterId clusterId, address account);
    /// @notice An ongoing relation can only be backdated: `fromEpoch` must be before `limit`.
    error RelatedParties_NotEarlier(uint32 fromEpoch, uint32 limit);
    /// @notice A new relation must not overlap the previous one: `fromEpoch` must be at least `limit`.
    error RelatedParties_Overlap(uint32 fromEpoch, uint32 limit);
    /// @notice `fromEpoch` is after `limit`, the current epoch.
    error RelatedParties_InTheFuture(uint32 fromEpoch, uint32 limit);
    error RelatedParties_NotRelated(ClusterId clusterId, address account);

    /// @notice Declare `account` related to the cluster from `fromEpoch` on, or backdate an ongoing relation.
    /// @dev Caller: the account itself, the cluster's ISSUER or the REGISTRAR_ROLE.
    ///      Reverts with:
    ///      - RelatedParties_NotADeclarer for any other caller.
    ///      - RelatedParties_ZeroAddress or RelatedParties_UnknownCluster if there is no such account or cluster.
    ///      - RelatedParties_InTheFuture if `fromEpoch` has not begun.
    ///      - RelatedParties_NotEarlier if it neither backdates an ongoing relation nor confirms one; see `keepsVote`.
    ///      - RelatedParties_Overlap unless it starts after the last epoch of an ended relation.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param account One wallet. A relation does not extend to its owner's other wallets.
    /// @param fromEpoch Unix time / 3,600. A confirmation never moves the start to a later epoch.
    /// @param documentHash SHA-256 of the supporting document, for the event; zero if there is none.
    function declare(ClusterId clusterId, address account, uint32 fromEpoch, bytes32 documentHash) external;

    /// @notice End the relation of `account` after the current epoch.
    /// @dev Caller: the REGISTRAR_ROLE.
    ///      Reverts with:
    ///      - AccessManagedUnauthorized for any other caller.
    ///      - RelatedParties_NotRelated without an ongoing relation.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param account One wallet. A relation does not extend to its owner's other wallets.
    /// @param documentHash SHA-256 of the supporting document, for the event; zero if there is none.
    function end(ClusterId clusterId, address account, bytes32 documentHash) external;

    /// @notice Whether only the registrar has declared the newest relation. The account or the issuer can confirm it.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param account One wallet. A relation does not extend to its owner's other wallets.
    function keepsVote(ClusterId clusterId, address account) external view returns (bool);

    /// @notice The newest relation of an account; all zero if it never had one. Earlier ones are only in the events.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param account One wallet. A relation does not extend to its owner's other wallets.
    function relationOf(ClusterId clusterId, address account) external view returns (Relation memory);

    /// @notice Whether the newest relation of `account` covers `epoch`.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param account One wallet. A relation does not extend to its owner's other wallets.
    /// @param epoch Unix time / 3,600.
    function isRelatedIn(ClusterId clusterId, address account, uint32 epoch) external view returns (bool);
}
