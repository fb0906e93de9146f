// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {vm} from "../Vm.sol";
import {only, PrepaymentsFixture} from "./PrepaymentsFixture.sol";

/// @notice Makes random calls to Prepayments, and keeps its own books of what each call paid.
contract PrepaymentsHandler is PrepaymentsFixture {
    struct Entry {
        uint256 amountUsd6;
        uint256 startsAt;
        uint256 endsAt;
        address refundTo;
        uint256 releasedUsd6;
        uint256 refundedUsd6;
    }

    Entry[] private _entries;
    /// @dev The end of the cluster's last hour, once it is retired.
    uint256 private _stopsAt;

    constructor() {
        _buildPrepayments();
        _warp(START + 1 hours);
        deposit(1, 1, 0, true);
    }

    function deposit(uint256 amount, uint256 length, uint256 delay, bool isRefundable) public {
        if (_stopsAt != 0 || _entries.length == 8) return;
        amount = _bound(amount, 100e6, amount % 2 == 0 ? 101e6 : 1e17);
        length = _bound(length, 1, length % 4 == 0 ? 2 hours : 900 days);
        uint256 endsAt = time + _bound(delay, 1, length + 100 days);
        address refundTo = isRefundable ? ALICE : address(0);
        _entries.push(Entry(amount, endsAt - length, endsAt, refundTo, 0, 0));
        require(_deposit(amount, endsAt - length, endsAt, refundTo) == _entries.length);
    }

    function wait(uint256 duration, bool isShort) external {
        _warp(time + duration % (isShort ? 1 hours : 60 days));
    }

    function retire(uint256 chance) external {
        if (_stopsAt != 0 || chance % 8 != 7) return;
        _retire();
        _stopsAt = (time / 1 hours + 1) * 1 hours;
    }

    /// @dev The batch can repeat a number, and name prepayments with nothing due.
    function release(uint8[3] calldata picks) external {
        uint256[] memory numbers = new uint256[](picks.length);
        uint256 expectedUsd6 = 0;
        for (uint256 i = 0; i < picks.length; ++i) {
            numbers[i] = _bound(picks[i], 1, _entries.length);
            Entry storage entry = _entries[numbers[i] - 1];
            expectedUsd6 += _earned(entry) - entry.releasedUsd6;
            entry.releasedUsd6 = _earned(entry);
        }
        require(prepayments.release(CLUSTER, numbers) == expectedUsd6, "released another amount");
    }

    function refund(uint256 number) public {
        number = _bound(number, 1, _entries.length);
        Entry storage entry = _entries[number - 1];
        uint256 expectedUsd6 = _stopsAt == 0 ? 0 : entry.amountUsd6 - _earned(entry) - entry.refundedUsd6;
        uint256 before = usd.balanceOf(entry.refundTo);
        try prepayments.refund(CLUSTER, number) {} catch {}
        require(usd.balanceOf(entry.refundTo) == before + expectedUsd6, "refunded another amount");
        entry.refundedUsd6 += expectedUsd6;
    }

    function redirect(uint256 number) external {
        number = _bound(number, 1, _entries.length);
        Entry storage entry = _entries[number - 1];
        if (entry.refundTo == address(0)) return;
        vm.prank(entry.refundTo);
        entry.refundTo = entry.refundTo == ALICE ? BOB : ALICE;
        prepayments.redirectRefund(CLUSTER, number, entry.refundTo);
    }

    function checkMoney() external view {
        uint256 depositedUsd6 = 0;
        uint256 releasedUsd6 = 0;
        for (uint256 i = 0; i < _entries.length; ++i) {
            depositedUsd6 += _entries[i].amountUsd6;
            releasedUsd6 += _entries[i].releasedUsd6;
        }
        uint256 refundedUsd6 = usd.balanceOf(ALICE) + usd.balanceOf(BOB);
        require(_received() == releasedUsd6, "the Waterfall got another amount");
        require(
            depositedUsd6 == usd.balanceOf(address(prepayments)) + releasedUsd6 + refundedUsd6,
            "not conserved"
        );
    }

    /// @dev Leaves the state as it was, so the search goes on.
    function checkDrains() external {
        uint256 snapshot = vm.snapshotState();
        _warp(time + 1001 days);
        for (uint256 number = 1; number <= _entries.length; ++number) {
            prepayments.release(CLUSTER, only(number));
            refund(number);
        }
        require(usd.balanceOf(address(prepayments)) == 0, "money is left behind");
        vm.revertToStateAndDelete(snapshot);
    }

    function _earned(Entry storage entry) private view returns (uint256) {
        if (_stopsAt != 0 && entry.refundTo == address(0)) return entry.amountUsd6;
        uint256 until = Math.max(entry.startsAt, Math.min(_stopsAt == 0 ? time : _stopsAt, entry.endsAt));
        return entry.amountUsd6 * (until - entry.startsAt) / (entry.endsAt - entry.startsAt);
    }
}
