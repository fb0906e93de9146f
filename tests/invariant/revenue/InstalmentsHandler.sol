// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IncomeKind} from "../../../contracts/revenue/interfaces/IRevenueSink.sol";
import {InstalmentPlan, WaterfallState} from "../../../contracts/revenue/interfaces/IWaterfall.sol";
import {WaterfallFixture} from "./WaterfallFixture.sol";

/// @notice Payments for any number of days, releases, refused fundings and waits, in any order. A list of all payments
///         runs beside the Waterfall, which keeps only their sum.
contract InstalmentsHandler is WaterfallFixture {
    /// @dev `count` instalments of `dailyUsd6`, a day apart.
    struct Payment {
        uint256 dailyUsd6;
        uint256 firstDueAt;
        uint256 count;
    }

    Payment[] private _payments;
    /// @dev A due time of the running plan.
    uint256 private _anchor;
    bool private _isRefused;

    constructor() {
        _open(_spec());
        senior.accrue(0, 20);
    }

    function wait(uint256 seed) external {
        uint256[4] memory limits = [uint256(2 hours), 1 days, 3 days, 45 days];
        // Whole days meet the due times exactly.
        _warp(time + (seed % 3 == 0 ? 1 days : _bound(seed >> 16, 1, limits[(seed >> 8) % 4])));
    }

    function refuse(uint256 seed) external {
        _isRefused = seed % 4 == 0;
        if (_isRefused) usd.blacklist(address(share));
        else usd.unBlacklist(address(share));
    }

    function payAtOnce(uint256 amountUsd6) external {
        _receive(_bound(amountUsd6, 1, 100e6));
    }

    function pay(uint256 amountUsd6, uint256 dayCount) external {
        amountUsd6 = _bound(amountUsd6, 1, amountUsd6 % 5 == 0 ? 100 : 5_000e6);
        dayCount = _bound(dayCount, 1, dayCount % 2 == 0 ? 4 : 92);
        waterfall.distribute(CLUSTER);
        uint256 before = _state().holdersAssigned;
        bool isRunning = _plan().heldUsd6 != 0 || time < _lastDueAt() + 1 days;
        usd.mint(address(this), amountUsd6);
        waterfall.receiveIncomeOver(CLUSTER, amountUsd6, IncomeKind.Other, 0, dayCount);

        uint256 dailyUsd6 = (_state().holdersAssigned - before) / dayCount;
        if (dayCount == 1 || dailyUsd6 == 0) return;
        if (!isRunning) _anchor = time - time % 1 hours;
        uint256 sinceDue = (time - _anchor) % 1 days;
        uint256 count = sinceDue < 1 hours ? dayCount - 1 : dayCount;
        _payments.push(Payment(dailyUsd6, time - sinceDue + 1 days, count));
    }

    /// @dev Equation 14.
    function release(bool distributes) external {
        InstalmentPlan memory before = _plan();
        if (distributes) waterfall.distribute(CLUSTER);
        else waterfall.release(CLUSTER);
        InstalmentPlan memory plan = _plan();
        if (_isRefused || time < before.releasableAt) {
            return require(plan.heldUsd6 == before.heldUsd6, "14: released twice a day, or though refused");
        }
        require(_state().holdersStreamed + plan.heldUsd6 == _state().holdersAssigned, "14: money waits");
        require(plan.heldUsd6 == _dueFrom(_expectedCursor(before.dueAt)), "14: another amount was released");
    }

    /// @dev Equation 13.
    function check() external view {
        _checkConservation();
        InstalmentPlan memory plan = _plan();
        WaterfallState memory state = _state();
        require(state.holdersStreamed + plan.heldUsd6 <= state.holdersAssigned, "13: too much is held");
        require(plan.heldUsd6 >= _dueFrom(time + 1), "13: an instalment was released early");
        require(plan.heldUsd6 == _dueFrom(plan.dueAt), "13: something else is held");
        require(plan.dailyUsd6 == plan.heldUsd6 - _dueFrom(plan.dueAt + 1), "13: another instalment is next");
        require(plan.lastDueAt == _lastDueAt(), "13: another end");
    }

    /// @dev The due time that is next after a release: past two that are due, and past all that are 31 days late.
    function _expectedCursor(uint256 dueAt) private view returns (uint256) {
        for (uint256 count = 0; dueAt <= time && _dueFrom(dueAt) != 0; dueAt += 1 days) {
            if (count >= 2 && dueAt + 31 days > time) break;
            if (_dueFrom(dueAt) != _dueFrom(dueAt + 1)) ++count;
        }
        return dueAt;
    }

    /// @dev All instalments that are due at `from` or later.
    function _dueFrom(uint256 from) private view returns (uint256 totalUsd6) {
        for (uint256 i = 0; i < _payments.length; ++i) {
            Payment storage payment = _payments[i];
            uint256 past = from > payment.firstDueAt ? (from - payment.firstDueAt + 1 days - 1) / 1 days : 0;
            if (past < payment.count) totalUsd6 += payment.dailyUsd6 * (payment.count - past);
        }
    }

    function _lastDueAt() private view returns (uint256 lastDueAt) {
        for (uint256 i = 0; i < _payments.length; ++i) {
            uint256 dueAt = _payments[i].firstDueAt + (_payments[i].count - 1) * 1 days;
            if (dueAt > lastDueAt) lastDueAt = dueAt;
        }
    }

    function _plan() private view returns (InstalmentPlan memory) {
        return waterfall.instalments(CLUSTER);
    }
}
