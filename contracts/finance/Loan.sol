// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";

/// @notice The inputs of a loan's debt service, apart from its table. Two slots.
/// @param lentUsd6 Principal lent so far, repaid or not.
/// @param principalUsd6 Of that, what bears interest.
/// @param prepaidUsd6 Repaid outside the Waterfall.
/// @param accruedAt Unix second until which `interest` counts.
/// @param interest All interest so far, in 1/INTEREST_SCALE of 10⁻⁶ dollars, so that it is exact.
/// @param startsAt When the table starts.
struct Loan {
    uint64 lentUsd6;
    uint64 principalUsd6;
    uint64 prepaidUsd6;
    uint40 accruedAt;
    uint16 rateBps;
    bool isSwept;
    uint128 interest;
    uint40 startsAt;
    uint40 lendUntil;
    uint32 graceSeconds;
}

using LoanLib for Loan global;

/// @notice The arithmetic of a loan. It never reverts for a timestamp below 2^40.
library LoanLib {
    using Math for uint256;

    uint256 internal constant PERIOD_SECONDS = 30 days;
    uint256 internal constant BPS = 10_000;
    uint256 internal constant INTEREST_SCALE = BPS * 365 days;

    /// @dev Bits of a point of the table.
    uint256 internal constant POINT_BITS = 16;

    function interestAt(Loan memory loan, uint256 timestamp) internal pure returns (uint256 scaled) {
        uint256 duration = timestamp.saturatingSub(loan.accruedAt);
        return loan.interest + uint256(loan.principalUsd6) * loan.rateBps * duration;
    }

    function interestUp(Loan memory loan, uint256 timestamp) internal pure returns (uint256) {
        return interestAt(loan, timestamp).ceilDiv(INTEREST_SCALE);
    }

    /// @notice Principal that the table allows `elapsed` seconds after its start.
    /// @param points The points at both ends of the period, in 1/BPS, the earlier one in the lowest bits.
    function scheduledDown(Loan memory loan, uint256 points, uint256 elapsed)
        internal
        pure
        returns (uint256)
    {
        uint256 into = elapsed % PERIOD_SECONDS;
        uint256 scaled = uint16(points) * (PERIOD_SECONDS - into) + uint16(points >> POINT_BITS) * into;
        return loan.lentUsd6 * scaled / (BPS * PERIOD_SECONDS);
    }

    /// @notice What has fallen due until `timestamp` if `allowedUsd6` may stay outstanding.
    function dueUp(Loan memory loan, uint256 allowedUsd6, uint256 timestamp) internal pure returns (uint256) {
        uint256 incurred = interestUp(loan, timestamp) + loan.lentUsd6;
        return incurred.saturatingSub(allowedUsd6 + loan.prepaidUsd6);
    }
}
