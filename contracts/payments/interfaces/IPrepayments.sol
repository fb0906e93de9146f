// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ClusterId} from "../../types/ClusterId.sol";

/// @notice Revenue that was paid in advance for the Unix seconds [startsAt, endsAt). Amounts are in 10⁻⁶ dollars.
/// @param releasedUsd6 Paid to the Waterfall so far.
/// @param refundTo Gets the unearned rest if the cluster retires. With the zero address, the cluster gets it.
/// @param refundedUsd6 Paid to `refundTo`.
/// @param ref The payer's reference, such as the hash of an invoice number.
struct Prepayment {
    uint64 amountUsd6;
    uint64 releasedUsd6;
    uint40 startsAt;
    uint40 endsAt;
    address refundTo;
    uint64 refundedUsd6;
    address payer;
    uint40 depositedAt;
    bytes32 ref;
}

/// @title IPrepayments
/// @notice Holds a cluster's prepaid revenue, and releases it to the Waterfall evenly over its period. The contract has
///         no owner, and nobody can cancel a prepayment. Outages and suspensions do not stop it; only retirement does.
/// @dev Each cluster's prepayments are numbered from 1. Apart from tokens that were sent here directly, which are lost:
///      balance = Σ (amountUsd6 − releasedUsd6 − refundedUsd6). This assumes that the stablecoin does not rebase.
interface IPrepayments {
    /// @notice `payer` made a cluster's prepayment `number`.
    event PrepaymentDeposited(
        ClusterId indexed clusterId, uint256 indexed number, address indexed payer, Prepayment prepayment
    );

    /// @notice The Waterfall was paid `amountUsd6` of a prepayment, `totalUsd6` so far.
    event PrepaymentReleased(
        ClusterId indexed clusterId, uint256 indexed number, uint256 amountUsd6, uint256 totalUsd6
    );

    /// @notice `payee` was paid the unearned rest of a prepayment.
    event PrepaymentRefunded(
        ClusterId indexed clusterId, uint256 indexed number, address indexed payee, uint256 amountUsd6
    );

    /// @notice A prepayment's refund now goes to `refundTo`.
    event RefundRedirected(ClusterId indexed clusterId, uint256 indexed number, address indexed refundTo);

    /// @notice The cluster is unknown, has never been live, or is retired.
    error Prepayments_NotEarning(ClusterId clusterId);

    /// @notice The amount is below `minUsd6` or above `maxUsd6`.
    error Prepayments_AmountOutOfRange(uint256 amountUsd6, uint256 minUsd6, uint256 maxUsd6);

    /// @notice The period is empty or over, is longer than `maxSeconds`, or ends more than `maxSeconds` from now.
    error Prepayments_InvalidPeriod(uint256 startsAt, uint256 endsAt, uint256 maxSeconds);

    /// @notice A refund to this address would be lost.
    error Prepayments_InvalidRefundAddress(address refundTo);

    /// @notice The caller has already used this reference, for the cluster's prepayment `number`.
    error Prepayments_AlreadyPaid(bytes32 ref, uint256 number);

    /// @notice The stablecoin delivered less than the amount.
    error Prepayments_PaymentShort(uint256 amountUsd6, uint256 receivedUsd6);

    /// @notice `number` is zero, or above the cluster's `count` of prepayments.
    error Prepayments_UnknownPrepayment(uint256 number, uint256 count);

    /// @notice The cluster is not retired, or the prepayment is not refundable, fully earned or already refunded.
    error Prepayments_NothingToRefund(ClusterId clusterId, uint256 number);

    /// @notice Only `refundTo` can redirect its refund.
    error Prepayments_NotTheRefundAddress(address caller, address refundTo);

    /// @notice Take `amountUsd6` from the caller, as the cluster's revenue for the Unix seconds [startsAt, endsAt).
    /// @dev Caller: anyone who has approved the amount, once for each cluster and `ref`. If the period has begun, its
    ///      past part is due at once.
    ///      Reverts with:
    ///      - Prepayments_AlreadyPaid if the caller has used `ref` in this cluster.
    ///      - Prepayments_AmountOutOfRange or Prepayments_InvalidPeriod if an argument is outside its range.
    ///      - Prepayments_InvalidRefundAddress for this contract, the Waterfall or the stablecoin.
    ///      - Prepayments_NotEarning unless the cluster is Live or Suspended.
    ///      - InflowPausable_Paused while the Waterfall's inflow is paused.
    ///      - Prepayments_PaymentShort if too little arrives.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param amountUsd6 In 10⁻⁶ dollars, from MIN_USD6 ($100) to MAX_USD6.
    /// @param startsAt Can be in the past.
    /// @param endsAt Later than both `startsAt` and now, by at most MAX_SECONDS.
    /// @param refundTo Gets the unearned rest if the cluster retires. With the zero address, the cluster gets it.
    /// @param ref The payer's reference, such as the hash of an invoice number.
    /// @return number The prepayment's number within the cluster.
    function deposit(
        ClusterId clusterId,
        uint256 amountUsd6,
        uint40 startsAt,
        uint40 endsAt,
        address refundTo,
        bytes32 ref
    ) external returns (uint256 number);

    /// @notice Pay the Waterfall what is due of these prepayments. The timing of releases changes no prepayment's total.
    /// @dev Caller: anyone. A prepayment with nothing due is skipped, so nobody can make a batch fail by releasing first.
    ///      If the Waterfall refuses income, as during a pause, the call reverts and the money stays due.
    ///      Each prepayment is a separate income of the kind Other. The upper 128 bits of that income's reference are
    ///      the prepayment's number, and the lower 128 its `releasedUsd6` afterwards. They identify the payer and the
    ///      time that the income pays for.
    ///      Reverts with:
    ///      - Prepayments_UnknownPrepayment if any number does not exist.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param numbers In any order. A repeated one is paid once.
    /// @return totalUsd6 The sum released, in 10⁻⁶ dollars. Each prepayment's earned part is rounded down.
    function release(ClusterId clusterId, uint256[] calldata numbers) external returns (uint256 totalUsd6);

    /// @notice Pay `refundTo` the part for the time after the retired cluster's last hour, rounded up.
    /// @dev Caller: anyone. It works during a pause, and before or after the last release.
    ///      Reverts with:
    ///      - Prepayments_UnknownPrepayment if the number does not exist.
    ///      - Prepayments_NothingToRefund if `due` shows no refund.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param number As `deposit` returned it: 1 to `prepaymentCount`.
    /// @return amountUsd6 The amount paid, in 10⁻⁶ dollars.
    function refund(ClusterId clusterId, uint256 number) external returns (uint256 amountUsd6);

    /// @notice Pass the right to a refund to another address.
    /// @dev Caller: the prepayment's `refundTo`. Nobody else can replace it, even if its key is lost.
    ///      Reverts with:
    ///      - Prepayments_NotTheRefundAddress for any other caller.
    ///      - Prepayments_UnknownPrepayment if the number does not exist.
    ///      - Prepayments_InvalidRefundAddress for zero, this contract, the Waterfall or the stablecoin.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param number As `deposit` returned it: 1 to `prepaymentCount`.
    /// @param refundTo Takes over at once. Only it can redirect the refund again.
    function redirectRefund(ClusterId clusterId, uint256 number, address refundTo) external;

    /// @notice What `release` and `refund` would pay now, in 10⁻⁶ dollars. Once the cluster is retired, they add up to
    ///         all that is left.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param number As `deposit` returned it: 1 to `prepaymentCount`.
    function due(ClusterId clusterId, uint256 number)
        external
        view
        returns (uint256 releaseUsd6, uint256 refundUsd6);

    /// @notice The number of prepayments that a cluster has ever received.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    function prepaymentCount(ClusterId clusterId) external view returns (uint256);

    /// @notice Up to `limit` of a cluster's prepayments, in order, after the first `skipped`.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param skipped The page starts with number `skipped` + 1, and is empty if there is no such prepayment.
    /// @param limit Can exceed what is left; the page is then shorter.
    function prepayments(ClusterId clusterId, uint256 skipped, uint256 limit)
        external
        view
        returns (Prepayment[] memory page);

    /// @notice The number of the prepayment that `payer` made with `ref`, or 0 if there is none.
    /// @param clusterId The cluster's id in the ClusterRegistry.
    /// @param payer The caller of `deposit`.
    /// @param ref The payer's reference, such as the hash of an invoice number.
    function numberOf(ClusterId clusterId, address payer, bytes32 ref) external view returns (uint256);
}
