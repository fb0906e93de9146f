// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ITranche} from "../revenue/interfaces/ITranche.sol";

/// @notice The terms of a loan, set once.
/// @param principalUsd6 The most that is lent, in 10⁻⁶ dollars; at most the facility's own limit.
/// @param rateBps Simple interest a year of 365 days, in 1/10,000; at most the facility's own limit.
/// @param lendUntil Unix second from which nobody can lend any more.
/// @param graceSeconds How long a payment can be late before the loan is in default: 60 to 120 days.
/// @param payee Receives the money that is lent: the Offering's payee, whose successors take its place. To refinance, a
///        more senior facility that `isRepaying`.
/// @param agent Who acts for the lenders; see `IFacility.agent`. `open` ignores it since release 0.5.0.
struct LoanTerms {
    uint64 principalUsd6;
    uint16 rateBps;
    uint40 lendUntil;
    uint32 graceSeconds;
    address payee;
    address agent;
}

/// @title Facility
/// @notice A loan to a cluster, and a tranche of its Waterfall.
interface IFacility is ITranche {
    /// @notice Set the terms of the loan. Possible again only if lending ended and nobody lent.
    /// @dev Caller: the cluster's Vehicle.
    ///      Reverts with:
    ///      - Facility_NotTheVehicle for any other caller.
    ///      - Facility_AlreadyOpen while lending is open, and once money was lent.
    ///      - Facility_TermOutOfRange or Facility_TablePointTooHigh if the terms or the table break a limit.
    ///      - Facility_NotATranche if the Waterfall does not serve this facility.
    ///      - Facility_ZeroAddress or Facility_InvalidPayee for a payee that LoanTerms does not allow. A facility whose
    ///        symbol starts with "REFI" can only refinance.
    /// @param terms The principal is at least a dollar, and `lendUntil` within MAX_LENDING_SECONDS from now.
    /// @param table Principal that may be outstanding at the end of each 30-day period, in 1/10,000 of what was lent: 1
    ///        to 120 points that never rise, the last one 0. No period needs more than PAYMENT_LIMIT_BPS, with interest.
    function open(LoanTerms calldata terms, uint16[] calldata table) external;

    /// @notice Book what the Waterfall has assigned, then take at most `amountUsd6` of stablecoin from the caller, who
    ///         has approved it, and no more than is owed. While lending is open, only interest is taken, unless the
    ///         caller is the Vehicle or the cluster is retired.
    /// @dev Caller: anyone.
    ///      Reverts with:
    ///      - Facility_Short unless exactly the amount taken arrives.
    /// @param amountUsd6 In 10⁻⁶ dollars. It covers interest first, then principal.
    /// @return takenUsd6 In 10⁻⁶ dollars; 0 if nothing is owed.
    function repay(uint256 amountUsd6) external returns (uint256 takenUsd6);

    /// @notice The Vehicle that the facility obeys.
    function vehicle() external view returns (address);

    /// @notice The lender with the most vault shares. It acts for all. Zero if nobody lent, or while that wallet
    ///         is *blocked*: `canSend` of the cluster's share is false for it, because it was recovered.
    function agent() external view returns (address);

    /// @notice Whether payments are late beyond the grace period. Undistributed income does not count, so distribute
    ///         before acting on a default.
    function isInDefault() external view returns (bool);

    /// @notice Whether a cash sweep is ordered.
    function isSwept() external view returns (bool);

    /// @notice Whether lending has ended and money is owed. Only then can the loan be refinanced.
    function isRepaying() external view returns (bool);

    /// @notice The facility that this loan repays; the zero address if it pays for hardware.
    function refinances() external view returns (address);

    /// @notice Whether `account` is not blocked, and is the agent, or has more than a quarter of the vault shares while
    ///         payments are `waitSeconds` later than the grace period allows. After a year, any share will do.
    /// @param account The lender that wants to open an auction. For the agent, the default itself is not checked here.
    /// @param waitSeconds How long only the agent can enforce. The Auction passes its LENDER_WAIT_SECONDS.
    function mayEnforce(address account, uint256 waitSeconds) external view returns (bool);

    /// @notice Principal and interest owed now, less all that the Waterfall has assigned, booked or not. In
    ///         10⁻⁶ dollars, rounded up.
    function debtUsd6() external view returns (uint256);

    /// @notice Principal lent so far, repaid or not, in 10⁻⁶ dollars.
    function lentUsd6() external view returns (uint256);
}
