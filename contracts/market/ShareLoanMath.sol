// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {ShareLoan} from "./interfaces/IShareLoans.sol";

/// @notice The arithmetic of a loan against shares: interest, and the prices of its collateral.
library ShareLoanMath {
    uint256 internal constant UNITS_PER_SHARE = 1e6;
    uint256 internal constant BPS = 10_000;

    /// @dev Units of `ShareLoan.interest` in 10⁻⁶ dollars.
    uint256 private constant INTEREST_SCALE = BPS * 365 days;

    function debtUp(ShareLoan storage loan) internal view returns (uint256) {
        return loan.principalUsd6 + Math.ceilDiv(_interest(loan), INTEREST_SCALE);
    }

    /// @dev Books a payment of at most the debt: whole units of interest first, then principal, and last the unit that
    ///      the fraction of interest was rounded up to. Until then the fraction is carried.
    function pay(ShareLoan storage loan, uint256 amountUsd6)
        internal
        returns (uint256 interestUsd6, uint256 principalUsd6)
    {
        uint256 interest = _interest(loan);
        principalUsd6 =
            Math.min(Math.saturatingSub(amountUsd6, interest / INTEREST_SCALE), loan.principalUsd6);
        interestUsd6 = amountUsd6 - principalUsd6;
        loan.principalUsd6 -= uint64(principalUsd6);
        // Principal, rate and time have 64, 14 and 40 bits.
        loan.interest = uint128(Math.saturatingSub(interest, interestUsd6 * INTEREST_SCALE));
        loan.countedAt = uint40(block.timestamp);
    }

    /// @dev The price at which the saleable part of `held` repays the debt. `held` is not zero.
    function floorUp(ShareLoan storage loan, uint256 held) internal view returns (uint256) {
        uint256 least = loan.leastHolding;
        return Math.ceilDiv(debtUp(loan) * UNITS_PER_SHARE, held > least ? held - least : held);
    }

    /// @dev The most of `held` that may be sold at this price.
    function sharesUp(ShareLoan storage loan, uint256 held, uint256 priceUsd6PerShare)
        internal
        view
        returns (uint256)
    {
        uint256 least = loan.leastHolding;
        uint256 shares = Math.ceilDiv(debtUp(loan) * UNITS_PER_SHARE, priceUsd6PerShare) + least;
        return shares + least > held ? held : shares;
    }

    function _interest(ShareLoan storage loan) private view returns (uint256) {
        return loan.interest + (block.timestamp - loan.countedAt) * loan.principalUsd6 * loan.rateBps;
    }
}
