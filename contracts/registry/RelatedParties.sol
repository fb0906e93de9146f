// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Authorised} from "../access/Authorised.sol";
import {Powers} from "../access/Powers.sol";
import {IAuthority} from "../access/interfaces/IAuthority.sol";
import {Epochs} from "../libraries/Epochs.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {ClusterStatus, IClusterRegistry} from "./interfaces/IClusterRegistry.sol";
import {IRelatedParties, Relation} from "./interfaces/IRelatedParties.sol";

/// @notice See IRelatedParties.
contract RelatedParties is IRelatedParties, Authorised {
    IClusterRegistry public immutable REGISTRY;

    /// @inheritdoc IRelatedParties
    mapping(ClusterId clusterId => mapping(address account => bool)) public keepsVote;

    mapping(ClusterId clusterId => mapping(address account => Relation)) private _relations;

    constructor(IAuthority authority_, IClusterRegistry registry) Authorised(authority_) {
        REGISTRY = registry;
    }

    /// @inheritdoc IRelatedParties
    function declare(ClusterId clusterId, address account, uint32 fromEpoch, bytes32 documentHash) external {
        if (account == address(0)) revert RelatedParties_ZeroAddress();
        if (REGISTRY.statusOf(clusterId) == ClusterStatus.None) {
            revert RelatedParties_UnknownCluster(clusterId);
        }
        bool takesVote = msg.sender == account || _holds(Powers.over(Powers.ISSUER, clusterId));
        if (!takesVote && !_holds(Powers.REGISTRAR_ROLE)) {
            revert RelatedParties_NotADeclarer(msg.sender, clusterId, account);
        }
        uint32 present = uint32(Epochs.epochAt(block.timestamp));
        if (fromEpoch > present) revert RelatedParties_InTheFuture(fromEpoch, present);
        Relation storage relation = _relations[clusterId][account];
        bool isOngoing = relation.isDeclared && relation.toEpoch == 0;
        // An ongoing relation must not get a later start, and an ended one must not be overwritten.
        if (isOngoing && fromEpoch >= relation.fromEpoch) {
            bool isConfirmation = takesVote && keepsVote[clusterId][account];
            if (!isConfirmation) revert RelatedParties_NotEarlier(fromEpoch, relation.fromEpoch);
            fromEpoch = relation.fromEpoch;
        } else if (relation.toEpoch != 0 && fromEpoch <= relation.toEpoch) {
            revert RelatedParties_Overlap(fromEpoch, relation.toEpoch + 1);
        }
        if (takesVote || !isOngoing) keepsVote[clusterId][account] = !takesVote;
        _relations[clusterId][account] = Relation({isDeclared: true, fromEpoch: fromEpoch, toEpoch: 0});
        emit RelationDeclared(clusterId, account, msg.sender, fromEpoch, documentHash);
    }

    /// @dev Ignores the registrar's execution delay, which only `restricted` functions honour. A declaration moves no
    ///      money and grants no rights, so it need not wait.
    function _holds(uint64 role) private view returns (bool isMember) {
        // slither-disable-next-line unused-return
        (isMember,) = IAuthority(authority()).hasRole(role, msg.sender);
    }

    /// @inheritdoc IRelatedParties
    function end(ClusterId clusterId, address account, bytes32 documentHash) external restricted {
        Relation storage relation = _relations[clusterId][account];
        if (!relation.isDeclared || relation.toEpoch != 0) {
            revert RelatedParties_NotRelated(clusterId, account);
        }
        uint32 toEpoch = uint32(Epochs.epochAt(block.timestamp));
        relation.toEpoch = toEpoch;
        emit RelationEnded(clusterId, account, toEpoch, documentHash);
    }

    /// @inheritdoc IRelatedParties
    function relationOf(ClusterId clusterId, address account) external view returns (Relation memory) {
        return _relations[clusterId][account];
    }

    /// @inheritdoc IRelatedParties
    function isRelatedIn(ClusterId clusterId, address account, uint32 epoch) external view returns (bool) {
        Relation storage relation = _relations[clusterId][account];
        return relation.isDeclared && relation.fromEpoch <= epoch
            && (relation.toEpoch == 0 || epoch <= relation.toEpoch);
    }
}
