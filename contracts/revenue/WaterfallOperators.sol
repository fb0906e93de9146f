// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Powers} from "../access/Powers.sol";
import {OperatorTerm} from "../registry/interfaces/IClusterRegistry.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {IWaterfall, OperatorAccount} from "./interfaces/IWaterfall.sol";
import {WaterfallCosts} from "./WaterfallCosts.sol";

/// @notice The Waterfall's part that divides the operating cost among a cluster's operators, each for its own hours.
/// @dev Only ended terms have a stored account. The operator in office has the rest of the cluster's totals.
abstract contract WaterfallOperators is WaterfallCosts {
    /// @notice How long a former operator's pay is kept for it alone, in seconds. If its key is lost, the pay waits as
    ///         long.
    uint256 public constant KEPT_SECONDS = 180 days;

    /// @dev An ended term's part of the operators' totals. `keptUntil` is 0 until it is first booked.
    struct TermAccount {
        uint64 assigned;
        uint64 paid;
        uint40 keptUntil;
    }

    mapping(ClusterId clusterId => mapping(uint256 term => TermAccount)) private _termAccounts;

    /// @dev The stored totals of all the cluster's operators, in 10⁻⁶ dollars.
    function _operatorTotals(ClusterId clusterId)
        internal
        view
        virtual
        returns (uint256 assigned, uint256 paid);

    /// @dev Divides the operators' new total among the terms. Call it before that total is stored.
    function _assignTerms(ClusterId clusterId, uint256 assignedUsd6) internal {
        OperatorTerm[] memory terms = _operatorTerms(clusterId);
        if (terms.length == 0) return;
        _settleTerms(clusterId, terms, _settledEpoch(clusterId) + 1);
        _storeAccounts(clusterId, _accounts(clusterId, terms, assignedUsd6));
    }

    /// @dev Books all that the caller can withdraw as paid. Call it before the operators' total is raised.
    function _bookWithdrawal(ClusterId clusterId) internal returns (uint256 amountUsd6) {
        bool isInOffice = _callerHas(Powers.over(Powers.OPERATOR, clusterId));
        bool isKnown = isInOffice;
        OperatorAccount[] memory accounts = operatorAccounts(clusterId);
        for (uint256 i; i < accounts.length; ++i) {
            OperatorAccount memory account = accounts[i];
            bool isOpen = isInOffice && block.timestamp >= account.keptUntil;
            if (account.operator != msg.sender && !isOpen) continue;
            isKnown = true;
            uint256 earned = Math.min(account.costUsd6, account.assignedUsd6);
            amountUsd6 += earned - account.paidUsd6;
            account.paidUsd6 = earned;
        }
        if (!isKnown) revert Authorised_MissingPower(msg.sender, Powers.OPERATOR, clusterId);
        _storeAccounts(clusterId, accounts);
    }

    function _storeAccounts(ClusterId clusterId, OperatorAccount[] memory accounts) private {
        for (uint256 i; i + 1 < accounts.length; ++i) {
            OperatorAccount memory account = accounts[i];
            _termAccounts[clusterId][i] = TermAccount({
                assigned: uint64(account.assignedUsd6),
                paid: uint64(account.paidUsd6),
                keptUntil: uint40(account.keptUntil)
            });
        }
    }

    /// @inheritdoc IWaterfall
    function operatorAccounts(ClusterId clusterId) public view returns (OperatorAccount[] memory) {
        (uint256 assignedUsd6,) = _operatorTotals(clusterId);
        return _accounts(clusterId, _operatorTerms(clusterId), assignedUsd6);
    }

    /// @dev The terms' accounts once the operators' total is `assignedUsd6`. The last account, of the one in office, has
    ///      whatever the others have not.
    function _accounts(ClusterId clusterId, OperatorTerm[] memory terms, uint256 assignedUsd6)
        private
        view
        returns (OperatorAccount[] memory accounts)
    {
        accounts = _pricedAccounts(clusterId, terms);
        OperatorAccount memory rest = accounts[terms.length];
        (rest.assignedUsd6, rest.paidUsd6) = _operatorTotals(clusterId);
        uint256 assignedBefore = rest.assignedUsd6;
        for (uint256 i; i < terms.length; ++i) {
            _takeFrom(rest, accounts[i], _termAccounts[clusterId][i]);
        }
        rest.assignedUsd6 = rest.assignedUsd6 + assignedUsd6 - assignedBefore;
        if (terms.length == 0) return accounts;
        // While nobody is in office, the running hours have no claimant, and must not come before arrears.
        uint256 firstUsd6 = REGISTRY.operatorOf(clusterId) == address(0) ? rest.paidUsd6 : rest.dueUsd6;
        for (uint256 i; i < terms.length && rest.assignedUsd6 > firstUsd6; ++i) {
            OperatorAccount memory account = accounts[i];
            uint256 more = Math.min(rest.assignedUsd6 - firstUsd6, account.dueUsd6 - account.assignedUsd6);
            if (more == 0) continue;
            rest.assignedUsd6 -= more;
            account.assignedUsd6 += more;
            account.keptUntil = block.timestamp + KEPT_SECONDS;
        }
    }

    /// @dev The accounts with their operators, costs and dues.
    function _pricedAccounts(ClusterId clusterId, OperatorTerm[] memory terms)
        private
        view
        returns (OperatorAccount[] memory accounts)
    {
        accounts = new OperatorAccount[](terms.length + 1);
        (uint256 costBefore, uint256 dueBefore) = (0, 0);
        for (uint256 i; i < accounts.length; ++i) {
            OperatorAccount memory account = accounts[i];
            uint32 untilEpoch = NEVER;
            if (i < terms.length) (account.operator, untilEpoch) = (terms[i].operator, terms[i].untilEpoch);
            TermCost storage stored = _termCosts[clusterId][i];
            uint256 cost = stored.untilEndUsd6;
            uint256 due = cost;
            if (!stored.isSettled) (cost, due,) = _operatorDue(clusterId, untilEpoch);
            (account.costUsd6, account.dueUsd6) = (cost - costBefore, due - dueBefore);
            (costBefore, dueBefore) = (cost, due);
        }
    }

    /// @dev A term that was never booked takes all of `rest`: nothing was assigned or paid since it ended.
    function _takeFrom(
        OperatorAccount memory rest,
        OperatorAccount memory account,
        TermAccount storage stored
    ) private view {
        (uint256 assigned, uint256 paid, uint256 keptUntil) = (stored.assigned, stored.paid, stored.keptUntil);
        if (keptUntil == 0) {
            (assigned, paid, keptUntil) = (rest.assignedUsd6, rest.paidUsd6, block.timestamp + KEPT_SECONDS);
        }
        assigned = Math.min(assigned, account.dueUsd6);
        (account.assignedUsd6, account.paidUsd6, account.keptUntil) = (assigned, paid, keptUntil);
        rest.assignedUsd6 -= assigned;
        rest.paidUsd6 -= paid;
    }
}
