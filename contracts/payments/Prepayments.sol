// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {InflowPausable} from "../access/InflowPausable.sol";
import {Epochs} from "../libraries/Epochs.sol";
import {Parameters} from "../libraries/Parameters.sol";
import {IClusterRegistry} from "../registry/interfaces/IClusterRegistry.sol";
import {IncomeKind, IRevenueSink} from "../revenue/interfaces/IRevenueSink.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {IPrepayments, Prepayment} from "./interfaces/IPrepayments.sol";

/// @notice See IPrepayments.
contract Prepayments is IPrepayments, ReentrancyGuardTransient {
    using SafeERC20 for IERC20;

    /// @notice The smallest prepayment, in 10⁻⁶ dollars. Keepers have to follow each one.
    uint256 public constant MIN_USD6 = 100e6;

    /// @notice The largest prepayment, in 10⁻⁶ dollars: the Waterfall's limit on a cluster's lifetime income.
    uint256 public constant MAX_USD6 = Parameters.MAX_CLUSTER_USD6;

    /// @notice The longest period, and how far ahead a period can end, in seconds.
    uint256 public constant MAX_SECONDS = 6 * 366 days;

    IClusterRegistry public immutable REGISTRY;
    IRevenueSink public immutable WATERFALL;
    IERC20 public immutable STABLECOIN;

    /// @inheritdoc IPrepayments
    mapping(ClusterId clusterId => mapping(address payer => mapping(bytes32 ref => uint256))) public numberOf;

    mapping(ClusterId clusterId => Prepayment[]) private _prepayments;

    constructor(IClusterRegistry registry, IRevenueSink waterfall, IERC20 stablecoin) {
        (REGISTRY, WATERFALL, STABLECOIN) = (registry, waterfall, stablecoin);
        // The Waterfall takes money only from its caller.
        stablecoin.forceApprove(address(waterfall), type(uint256).max);
    }

    // ------------------------------------------------------------------ in

    /// @inheritdoc IPrepayments
    function deposit(
        ClusterId clusterId,
        uint256 amountUsd6,
        uint40 startsAt,
        uint40 endsAt,
        address refundTo,
        bytes32 ref
    ) external nonReentrant returns (uint256 number) {
        number = numberOf[clusterId][msg.sender][ref];
        if (number != 0) revert Prepayments_AlreadyPaid(ref, number);
        if (amountUsd6 < MIN_USD6 || amountUsd6 > MAX_USD6) {
            revert Prepayments_AmountOutOfRange(amountUsd6, MIN_USD6, MAX_USD6);
        }
        _checkPeriod(startsAt, endsAt);
        _checkRefundAddress(refundTo);
        _checkInflow(clusterId);

        Prepayment memory prepayment = Prepayment({
            amountUsd6: uint64(amountUsd6),
            releasedUsd6: 0,
            startsAt: startsAt,
            endsAt: endsAt,
            refundTo: refundTo,
            refundedUsd6: 0,
            payer: msg.sender,
            depositedAt: uint40(block.timestamp),
            ref: ref
        });
        _prepayments[clusterId].push(prepayment);
        number = _prepayments[clusterId].length;
        numberOf[clusterId][msg.sender][ref] = number;
        emit PrepaymentDeposited(clusterId, number, msg.sender, prepayment);
        _collect(amountUsd6);
    }

    function _checkPeriod(uint256 startsAt, uint256 endsAt) private view {
        bool hasTimeLeft = endsAt > Math.max(startsAt, block.timestamp);
        bool isTooLong = endsAt > Math.min(startsAt, block.timestamp) + MAX_SECONDS;
        if (!hasTimeLeft || isTooLong) revert Prepayments_InvalidPeriod(startsAt, endsAt, MAX_SECONDS);
    }

    /// @dev These are the likely mistakes. None of the three can pass on a plain transfer.
    function _checkRefundAddress(address refundTo) private view {
        if (refundTo == address(this) || refundTo == address(WATERFALL) || refundTo == address(STABLECOIN)) {
            revert Prepayments_InvalidRefundAddress(refundTo);
        }
    }

    /// @dev A cluster that never goes live could neither earn the money nor retire.
    function _checkInflow(ClusterId clusterId) private view {
        (uint32 firstEpoch, uint32 lastEpoch) = REGISTRY.epochRange(clusterId);
        if (firstEpoch == 0 || lastEpoch != 0) revert Prepayments_NotEarning(clusterId);
        uint256 pausedUntil = InflowPausable(address(WATERFALL)).inflowPausedUntil();
        if (block.timestamp < pausedUntil) revert InflowPausable.InflowPausable_Paused(pausedUntil);
    }

    /// @dev Other prepayments must never make up for a short payment.
    function _collect(uint256 amountUsd6) private {
        uint256 before = STABLECOIN.balanceOf(address(this));
        STABLECOIN.safeTransferFrom(msg.sender, address(this), amountUsd6);
        uint256 receivedUsd6 = Math.saturatingSub(STABLECOIN.balanceOf(address(this)), before);
        if (receivedUsd6 < amountUsd6) revert Prepayments_PaymentShort(amountUsd6, receivedUsd6);
    }

    // ------------------------------------------------------------------ out

    /// @inheritdoc IPrepayments
    function release(ClusterId clusterId, uint256[] calldata numbers)
        external
        nonReentrant
        returns (uint256 totalUsd6)
    {
        uint256 stopsAt = _stopsAt(clusterId);
        for (uint256 i = 0; i < numbers.length; ++i) {
            totalUsd6 += _release(clusterId, numbers[i], stopsAt);
        }
    }

    function _release(ClusterId clusterId, uint256 number, uint256 stopsAt)
        private
        returns (uint256 amountUsd6)
    {
        Prepayment storage prepayment = _existing(clusterId, number);
        (amountUsd6,) = _due(prepayment, stopsAt);
        if (amountUsd6 == 0) return 0;
        uint256 releasedUsd6 = prepayment.releasedUsd6 + amountUsd6;
        prepayment.releasedUsd6 = uint64(releasedUsd6);
        emit PrepaymentReleased(clusterId, number, amountUsd6, releasedUsd6);
        bytes32 ref = bytes32(number << 128 | releasedUsd6);
        // The kind is not Lease, because nothing proves that GPUs were delivered for this money.
        // slither-disable-next-line unused-return
        WATERFALL.receiveIncome(clusterId, amountUsd6, IncomeKind.Other, ref);
    }

    /// @inheritdoc IPrepayments
    function refund(ClusterId clusterId, uint256 number) external nonReentrant returns (uint256 amountUsd6) {
        Prepayment storage prepayment = _existing(clusterId, number);
        (, amountUsd6) = _due(prepayment, _stopsAt(clusterId));
        if (amountUsd6 == 0) revert Prepayments_NothingToRefund(clusterId, number);
        prepayment.refundedUsd6 += uint64(amountUsd6);
        emit PrepaymentRefunded(clusterId, number, prepayment.refundTo, amountUsd6);
        STABLECOIN.safeTransfer(prepayment.refundTo, amountUsd6);
    }

    /// @inheritdoc IPrepayments
    function redirectRefund(ClusterId clusterId, uint256 number, address refundTo) external nonReentrant {
        Prepayment storage prepayment = _existing(clusterId, number);
        if (msg.sender != prepayment.refundTo) {
            revert Prepayments_NotTheRefundAddress(msg.sender, prepayment.refundTo);
        }
        // With the zero address, money that was already refunded would become due to the cluster.
        if (refundTo == address(0)) revert Prepayments_InvalidRefundAddress(refundTo);
        _checkRefundAddress(refundTo);
        prepayment.refundTo = refundTo;
        emit RefundRedirected(clusterId, number, refundTo);
    }

    // ------------------------------------------------------------------ views

    /// @inheritdoc IPrepayments
    function due(ClusterId clusterId, uint256 number)
        external
        view
        returns (uint256 releaseUsd6, uint256 refundUsd6)
    {
        return _due(_existing(clusterId, number), _stopsAt(clusterId));
    }

    /// @inheritdoc IPrepayments
    function prepaymentCount(ClusterId clusterId) external view returns (uint256) {
        return _prepayments[clusterId].length;
    }

    /// @inheritdoc IPrepayments
    function prepayments(ClusterId clusterId, uint256 skipped, uint256 limit)
        external
        view
        returns (Prepayment[] memory page)
    {
        Prepayment[] storage all = _prepayments[clusterId];
        page = new Prepayment[](Math.min(limit, Math.saturatingSub(all.length, skipped)));
        for (uint256 i = 0; i < page.length; ++i) {
            page[i] = all[skipped + i];
        }
    }

    function _existing(ClusterId clusterId, uint256 number) private view returns (Prepayment storage) {
        Prepayment[] storage all = _prepayments[clusterId];
        if (number == 0 || number > all.length) revert Prepayments_UnknownPrepayment(number, all.length);
        return all[number - 1];
    }

    /// @dev The end of a retired cluster's last hour, or 0 if the cluster is not retired.
    function _stopsAt(ClusterId clusterId) private view returns (uint256) {
        // slither-disable-next-line unused-return
        (, uint32 lastEpoch) = REGISTRY.epochRange(clusterId);
        return lastEpoch == 0 ? 0 : Epochs.endOf(lastEpoch);
    }

    function _due(Prepayment storage prepayment, uint256 stopsAt)
        private
        view
        returns (uint256 releaseUsd6, uint256 refundUsd6)
    {
        if (stopsAt == 0) return (_earnedDown(prepayment, block.timestamp) - prepayment.releasedUsd6, 0);
        // The last hour ends after the retirement, so the cluster never keeps less than was released before.
        uint256 keptUsd6 =
            prepayment.refundTo == address(0) ? prepayment.amountUsd6 : _earnedDown(prepayment, stopsAt);
        releaseUsd6 = keptUsd6 - prepayment.releasedUsd6;
        refundUsd6 = prepayment.amountUsd6 - keptUsd6 - prepayment.refundedUsd6;
    }

    function _earnedDown(Prepayment storage prepayment, uint256 time) private view returns (uint256) {
        if (time >= prepayment.endsAt) return prepayment.amountUsd6;
        uint256 elapsed = Math.saturatingSub(time, prepayment.startsAt);
        return prepayment.amountUsd6 * elapsed / (prepayment.endsAt - prepayment.startsAt);
    }
}
