// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ICapitalBook} from "../../share/interfaces/ICapitalBook.sol";
import {ClusterId} from "../../types/ClusterId.sol";

/// @notice The source of a retired cluster's proceeds.
enum ProceedsKind {
    Sale,
    Insurance,
    Other
}

/// @notice A cluster's proceeds, exactly. With `scale` = 2^72 and all amounts in 10⁻⁶ dollars,
///         receivedUsd6 × scale = index × supply + remainder
///                              = paidUsd6 × scale + Σ earnedCapital(owner) + remainder,
///         where Σ runs over all accounts that have held since the books were closed.
/// @param receivedUsd6 Total paid in.
/// @param paidUsd6 Total claimed.
/// @param index Proceeds of one share unit, in 2⁻⁷² × 10⁻⁶ dollars.
/// @param remainder Too little to move the index: carried to the next deposit, in 2⁻⁷² × 10⁻⁶ dollars.
struct ProceedsState {
    uint256 receivedUsd6;
    uint256 paidUsd6;
    uint256 index;
    uint256 remainder;
}

/// @title CapitalProceeds
/// @notice Divides a retired cluster's sale and insurance proceeds among its holders, in proportion to their shares on
///         the closed books. Holders claim their part, without a deadline. Proceeds are capital, not income: they
///         bypass the waterfall and the stream, and assignments of income do not apply to them. A deposit reverts while
///         a lender is due more than the waterfall has assigned, so the lenders' part of a sale must be paid first.
///
///         A deposit credits the holders at that second. Credited capital stays with its owner if an order or a taker
///         moves the shares later. A recovered wallet's capital is paid to its replacement.
///
/// @dev Assumptions:
///      - The stablecoin has 6 decimals, and balances change only by transfers. A deposit reverts if too little
///        arrives. A claim transfers last, and a rejected transfer (a blacklisted payee) blocks only that holder's
///        claim.
///      - The share's supply is fixed once its books are closed, and it calls `settle` for both sides before a balance
///        changes. A share that breaks this harms only its own cluster: no cluster is paid more than it received.
///      - A retired cluster's tranches report all outstanding debt as due (see ITranche).
interface ICapitalProceeds is ICapitalBook {
    /// @notice `amountUsd6` arrived for the cluster's holders; `totalUsd6` arrived so far.
    event ProceedsReceived(
        ClusterId indexed clusterId,
        address indexed payer,
        ProceedsKind kind,
        bytes32 indexed reference_,
        uint256 amountUsd6,
        uint256 totalUsd6
    );
    /// @notice `amountUsd6` of `owner`'s capital was paid to `payee`; `totalUsd6` was paid so far.
    event CapitalClaimed(
        ClusterId indexed clusterId,
        address indexed owner,
        address indexed payee,
        uint256 amountUsd6,
        uint256 totalUsd6
    );

    error CapitalProceeds_UnsupportedStablecoin(address stablecoin, uint8 decimals, uint8 required);
    /// @notice The cluster is not retired.
    error CapitalProceeds_BooksOpen(ClusterId clusterId);
    /// @notice All shares were burnt before the books were closed.
    error CapitalProceeds_NoHolders(ClusterId clusterId);
    error CapitalProceeds_ZeroAmount();
    /// @notice Only `received` of `amountUsd6` arrived.
    error CapitalProceeds_Short(uint256 amountUsd6, uint256 received);
    /// @notice `amountUsd6` exceeds `limit`, the remaining capacity of the index.
    error CapitalProceeds_OverLimit(uint256 amountUsd6, uint256 limit);
    /// @notice The cluster's running costs so far exceed its income by `owedUsd6`.
    error CapitalProceeds_OperatorUnpaid(ClusterId clusterId, uint256 owedUsd6);
    /// @notice The tranches of the cluster are due `owedUsd6` more than the waterfall has assigned to them.
    error CapitalProceeds_LendersUnpaid(ClusterId clusterId, uint256 owedUsd6);
    error CapitalProceeds_NothingToClaim(ClusterId clusterId, address owner);
    /// @notice `owner` is completely frozen, or is a payee that was recovered in this cluster.
    error CapitalProceeds_Frozen(ClusterId clusterId, address owner);
    /// @notice The share's balances imply a claim of `amountUsd6`, but only `limit` of the cluster's proceeds is
    ///         unpaid.
    error CapitalProceeds_Overdrawn(uint256 amountUsd6, uint256 limit);

    /// @notice Take `amountUsd6` of stablecoin from the caller, who has approved it, as capital of the cluster's
    ///         holders. Closes the books of the retired cluster if nobody has.
    /// @dev Caller: anyone, any number of times.
    ///      Reverts with:
    ///      - CapitalProceeds_ZeroAmount for zero, and CapitalProceeds_OverLimit beyond a total of MAX_PROCEEDS_USD6.
    ///      - ClusterRegistry_UnknownCluster or CapitalProceeds_BooksOpen unless the cluster is Retired.
    ///      - CapitalProceeds_NoHolders if all shares were burnt.
    ///      - CapitalProceeds_OperatorUnpaid while income does not cover the running costs. They grow until the end of
    ///        the cluster's last hour.
    ///      - CapitalProceeds_LendersUnpaid while a tranche is due more than it was assigned.
    ///      - CapitalProceeds_Short unless exactly the amount arrives.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param amountUsd6 In 10⁻⁶ dollars. The remainder of the division is carried to the next deposit.
    /// @param kind Only for the event. All kinds are divided alike.
    /// @param reference_ Digest of the supporting document.
    function depositProceeds(ClusterId clusterId, uint256 amountUsd6, ProceedsKind kind, bytes32 reference_)
        external;

    /// @notice Pay the whole units of `owner`'s capital to the payee that the owner set in the share. For a recovered
    ///         wallet, pay the replacement's payee.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - CapitalProceeds_NothingToClaim if `claimableCapitalUsd6` is zero.
    ///      - CapitalProceeds_Frozen while either wallet is completely frozen, or the payee is a recovered wallet.
    ///      - CapitalProceeds_Overdrawn if a faulty share implies more than the cluster has left.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param owner The wallet that held the shares at a deposit, even if it was recovered since.
    /// @return amountUsd6 The amount paid, in 10⁻⁶ dollars, rounded down. The fraction is kept for the owner.
    function claimCapital(ClusterId clusterId, address owner) external returns (uint256 amountUsd6);

    /// @notice Capital of `owner` in whole 10⁻⁶ dollars, rounded down. A holder that is completely frozen cannot take
    ///         it out.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param owner The wallet that held the shares at a deposit, even if it was recovered since.
    function claimableCapitalUsd6(ClusterId clusterId, address owner) external view returns (uint256);

    /// @notice Capital of `owner` that was not paid, in 2⁻⁷² × 10⁻⁶ dollars: the fraction of a unit is kept.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param owner The wallet that held the shares at a deposit, even if it was recovered since.
    function earnedCapital(ClusterId clusterId, address owner) external view returns (uint256);

    /// @notice Capital of `owner` paid out so far, in 10⁻⁶ dollars.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param owner The wallet that held the shares at a deposit, even if it was recovered since.
    function capitalPaidUsd6(ClusterId clusterId, address owner) external view returns (uint256);

    /// @notice What a cluster's holders have received and claimed in all; zeros before the first deposit.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    function proceeds(ClusterId clusterId) external view returns (ProceedsState memory);
}
