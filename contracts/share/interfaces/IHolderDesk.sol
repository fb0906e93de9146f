// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ClusterId} from "../../types/ClusterId.sol";

/// @notice A holder's signed request to claim through a relayer. This struct and the three below are EIP-712 types of
///         the same names, with ClusterId as uint32, in the domain ("Rackstream HolderDesk", "1", chain id, this
///         contract).
/// @param recipient Who is paid; the zero address stands for the holder's payee in each share.
/// @param nonce Any 32 bytes that the owner has not used. Nonces are single-use and unordered.
/// @param deadline Last Unix second at which the signature is valid.
struct ClaimAuthorization {
    address owner;
    address recipient;
    ClusterId[] clusterIds;
    bytes32 nonce;
    uint256 deadline;
}

/// @param expiresAt Unix second until which the encumbrance lasts; 2^40 − 1 for as long as the taker wants.
/// @param assignedUnits Shares of `amount` whose income is assigned to `payee`; 0 for none.
struct EncumbranceAuthorization {
    address owner;
    ClusterId clusterId;
    address taker;
    uint256 amount;
    uint40 expiresAt;
    uint256 assignedUnits;
    address payee;
    bytes32 nonce;
    uint256 deadline;
}

struct AllowanceAuthorization {
    address owner;
    ClusterId clusterId;
    address spender;
    uint256 amount;
    bytes32 nonce;
    uint256 deadline;
}

struct DelegationAuthorization {
    address owner;
    ClusterId[] clusterIds;
    address delegatee;
    bytes32 nonce;
    uint256 deadline;
}

/// @title HolderDesk
/// @notice Lets holders act without paying gas, or in many clusters at once. It accepts signatures of EOAs and of smart
///         accounts (ERC-1271). Anyone can submit a signed request, but nobody can alter it. Shares trust this contract
///         to verify the signatures, and grant it no other rights. A wallet's signatures are void in a cluster where it
///         was recovered.
///
///         **Claims** in a batch are independent: a failed one pays nothing and does not stop the others. Each gets
///         exactly CLAIM_GAS, so the submitter cannot starve one of gas, and no claim can use up the others' gas. A
///         signed claim that would pay nothing reverts and can be submitted again.
/// @dev Every signed request reverts with:
///      - HolderDesk_Expired after its deadline.
///      - HolderDesk_NonceUsed if its nonce was used or cancelled.
///      - HolderDesk_BadSignature unless its owner signed it.
///      - ClusterRegistry_UnknownCluster or HolderDesk_NoShare if one of its clusters has no share.
///      - HolderDesk_OwnerRecovered if the owner was recovered in one of them.
interface IHolderDesk {
    event AuthorizationUsed(address indexed owner, bytes32 indexed nonce);
    event AuthorizationCancelled(address indexed owner, bytes32 indexed nonce);
    /// @notice One claim of a batch failed, and the others continued. `reason` is its revert data, up to 256 bytes. Not
    ///         emitted if there was nothing to claim.
    event ClaimSkipped(ClusterId indexed clusterId, address indexed owner, bytes reason);

    error HolderDesk_NoShare(ClusterId clusterId);
    error HolderDesk_Expired(uint256 deadline, uint256 now_);
    error HolderDesk_NonceUsed(address owner, bytes32 nonce);
    error HolderDesk_BadSignature(address owner);
    error HolderDesk_TooManyClusters(uint256 count, uint256 limit);
    /// @notice All that `owner` had in the cluster was recovered to `successor`.
    error HolderDesk_OwnerRecovered(ClusterId clusterId, address owner, address successor);
    /// @notice Stablecoin sent to `recipient`, a share or this contract, would be lost.
    error HolderDesk_InvalidRecipient(address recipient);
    error HolderDesk_NothingToClaim(address owner);
    /// @notice Only `gasLeft` remains before a claim, but `limit` is required.
    error HolderDesk_TooLittleGas(uint256 gasLeft, uint256 limit);

    /// @notice Pay `owner`'s income of many clusters to their payees.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - HolderDesk_TooManyClusters above MAX_CLUSTERS (64).
    ///      - ClusterRegistry_UnknownCluster or HolderDesk_NoShare if any cluster has no share.
    ///      - HolderDesk_TooLittleGas if a claim could not get CLAIM_GAS.
    /// @param owner The holder, whose consent is not needed.
    /// @param clusterIds In any order, which the result follows.
    /// @return amountsUsd6 The amount paid for each cluster, in 10⁻⁶ dollars, rounded down; 0 if nothing could be paid.
    function claimMany(address owner, ClusterId[] calldata clusterIds)
        external
        returns (uint256[] memory amountsUsd6);

    /// @notice Pay the signer's income of many clusters to the recipient that they signed for.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - the errors of every signed request, and those of `claimMany`.
    ///      - HolderDesk_InvalidRecipient for this contract, or the share of one of the clusters.
    ///      - HolderDesk_NothingToClaim if no cluster pays anything.
    /// @param authorization It names no amount: all that is claimable is paid.
    /// @param signature The owner's, over the request's digest: 65 bytes (r, s, v), or by ERC-1271 if the owner has
    ///        code.
    /// @return amountsUsd6 As for `claimMany`.
    function claimWithAuthorization(ClaimAuthorization calldata authorization, bytes calldata signature)
        external
        returns (uint256[] memory amountsUsd6);

    /// @notice Encumber the signer's shares and assign their income, like the share's `encumberUntil` and
    ///         `assignIncome`.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - the errors of every signed request, and those of `IClusterShare.encumberFor`.
    /// @param authorization Its amounts are in the share's smallest unit.
    /// @param signature The owner's, over the request's digest: 65 bytes (r, s, v), or by ERC-1271 if the owner has
    ///        code.
    function encumberWithAuthorization(
        EncumbranceAuthorization calldata authorization,
        bytes calldata signature
    ) external;

    /// @notice Set an allowance of the signer, as `approve` of the share.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - the errors of every signed request, and those of `IClusterShare.approveFor`.
    /// @param authorization Its amount, in the share's smallest unit, replaces the spender's allowance.
    /// @param signature The owner's, over the request's digest: 65 bytes (r, s, v), or by ERC-1271 if the owner has
    ///        code.
    function approveWithAuthorization(AllowanceAuthorization calldata authorization, bytes calldata signature)
        external;

    /// @notice Delegate the signer's votes in many clusters, as `delegate` of the share.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - the errors of every signed request.
    ///      - HolderDesk_TooManyClusters above MAX_CLUSTERS (64).
    /// @param authorization It takes effect in all its clusters, or in none.
    /// @param signature The owner's, over the request's digest: 65 bytes (r, s, v), or by ERC-1271 if the owner has
    ///        code.
    function delegateWithAuthorization(
        DelegationAuthorization calldata authorization,
        bytes calldata signature
    ) external;

    /// @notice Make the caller's `nonce` void.
    /// @dev Caller: anyone, for itself.
    ///      Reverts with:
    ///      - HolderDesk_NonceUsed if it was already used or cancelled.
    /// @param nonce All four kinds of request share one owner's nonces.
    function cancelAuthorization(bytes32 nonce) external;

    /// @notice Whether a request has spent the nonce, or its owner has cancelled it.
    /// @param owner The signer, not the account that submits.
    /// @param nonce All four kinds of request share one owner's nonces.
    function isNonceUsed(address owner, bytes32 nonce) external view returns (bool);

    /// @notice The EIP-712 digest that an owner signs for `claimWithAuthorization`.
    /// @param authorization Hashed as it is, without checking its nonce or deadline.
    function claimDigest(ClaimAuthorization calldata authorization) external view returns (bytes32);

    /// @notice The EIP-712 digest that an owner signs for `encumberWithAuthorization`.
    /// @param authorization Hashed as it is, without checking its nonce or deadline.
    function encumbranceDigest(EncumbranceAuthorization calldata authorization)
        external
        view
        returns (bytes32);

    /// @notice The EIP-712 digest that an owner signs for `approveWithAuthorization`.
    /// @param authorization Hashed as it is, without checking its nonce or deadline.
    function allowanceDigest(AllowanceAuthorization calldata authorization) external view returns (bytes32);

    /// @notice The EIP-712 digest that an owner signs for `delegateWithAuthorization`.
    /// @param authorization Hashed as it is, without checking its nonce or deadline.
    function delegationDigest(DelegationAuthorization calldata authorization) external view returns (bytes32);

    /// @notice Why `amount` of a cluster's shares cannot go from `from` to `to` by `transfer` now, in words that a
    ///         wallet can show; empty if and only if they can.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param from The wallet that would call `transfer`. Allowances are not considered.
    /// @param to The receiving wallet.
    /// @param amount In the share's smallest unit.
    function whyNot(ClusterId clusterId, address from, address to, uint256 amount)
        external
        view
        returns (string memory reason);
}
