// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Epochs} from "../libraries/Epochs.sol";
import {InstalmentPlan} from "./interfaces/IWaterfall.sol";

/// @notice One cluster's daily instalments. All payments share one hour of the day, so a day's instalments are one sum.
library Instalments {
    /// @dev A payment that comes this soon after a due time pays its first instalment at once. So the payments of one
    ///      batch begin together.
    uint256 private constant JOINING_SECONDS = 1 hours;

    /// @dev Missed instalments are caught up at this many a day, so that they do not form a lump.
    uint256 private constant CATCH_UP_COUNT = 2;

    /// @dev An instalment that is this late waits no longer. Otherwise rare calls would hold money for years.
    uint256 private constant MAX_LATE_SECONDS = 31 days;

    /// @param stepsUsd6 By how much the instalment that is due at a time exceeds the one before. Only steps after
    ///        `plan.dueAt` are read, so past ones need no clearing.
    struct Book {
        InstalmentPlan plan;
        mapping(uint256 dueAt => int256) stepsUsd6;
    }

    /// @notice Hold back `dayCount` instalments of `dailyUsd6`, except a first one that is due at once.
    /// @dev `dayCount` is at least 2, and `dailyUsd6` is not 0.
    /// @return firstDueAt When the first instalment that is held back is due.
    /// @return lastDueAt When the last one is due.
    function add(Book storage book, uint256 dailyUsd6, uint256 dayCount)
        internal
        returns (uint256 firstDueAt, uint256 lastDueAt)
    {
        InstalmentPlan storage plan = book.plan;
        // A plan lasts until its last instalment has streamed for a day.
        if (plan.heldUsd6 == 0 && block.timestamp >= plan.dueAt) {
            plan.releasableAt = plan.dueAt = uint40(Epochs.startOf(Epochs.epochAt(block.timestamp)) + 1 days);
        }
        firstDueAt = _nextDueTime(plan.dueAt);
        if (firstDueAt > block.timestamp + 1 days - JOINING_SECONDS) --dayCount;
        lastDueAt = firstDueAt + (dayCount - 1) * 1 days;

        plan.heldUsd6 += uint64(dailyUsd6 * dayCount);
        if (lastDueAt > plan.lastDueAt) plan.lastDueAt = uint40(lastDueAt);
        if (firstDueAt == plan.dueAt) plan.dailyUsd6 += uint64(dailyUsd6);
        else book.stepsUsd6[firstDueAt] += int256(dailyUsd6);
        book.stepsUsd6[lastDueAt + 1 days] -= int256(dailyUsd6);
    }

    /// @notice The plan once everything that can be released now is released. It stores nothing.
    /// @dev The loop takes one step for each day that the plan is behind.
    function afterRelease(Book storage book) internal view returns (InstalmentPlan memory plan) {
        plan = book.plan;
        if (block.timestamp < plan.releasableAt) return plan;
        uint256 count = 0;
        while (plan.heldUsd6 != 0) {
            if (plan.dailyUsd6 != 0) {
                uint256 waitSeconds = count++ < CATCH_UP_COUNT ? 0 : MAX_LATE_SECONDS;
                if (block.timestamp < plan.dueAt + waitSeconds) break;
                plan.heldUsd6 -= plan.dailyUsd6;
            }
            plan.dueAt += 1 days;
            plan.dailyUsd6 = uint64(uint256(int256(uint256(plan.dailyUsd6)) + book.stepsUsd6[plan.dueAt]));
        }
        plan.releasableAt = uint40(_nextDueTime(plan.dueAt));
    }

    /// @dev The first time after now that is `dueAt`, or whole days later.
    function _nextDueTime(uint256 dueAt) private view returns (uint256) {
        if (block.timestamp < dueAt) return dueAt;
        return block.timestamp + 1 days - (block.timestamp - dueAt) % 1 days;
    }
}
