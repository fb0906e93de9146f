// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {IERC20Metadata} from "@openzeppelin/contracts/token/ERC20/extensions/IERC20Metadata.sol";
import {IAuthority} from "../../access/interfaces/IAuthority.sol";
import {IHoldingRules} from "../../compliance/interfaces/IHoldingRules.sol";
import {IMoveRefusals} from "../../compliance/interfaces/IMoveRefusals.sol";
import {IClusterRegistry} from "../../registry/interfaces/IClusterRegistry.sol";
import {ClusterId} from "../../types/ClusterId.sol";
import {ICapitalBook} from "./ICapitalBook.sol";
import {IClusterShareNotices} from "./IClusterShareNotices.sol";
import {IERC7246} from "./IERC7246.sol";
import {IERC7943Fungible} from "./IERC7943Fungible.sol";

/// @notice The contracts that a share works with, fixed at its construction.
/// @param identities The holding rules.
/// @param waterfall The only account that funds.
/// @param stablecoin The token for income; it must have 6 decimals.
/// @param enforcement The only account that freezes, moves by order and recovers: the Enforcement contract.
/// @param desk The only account that acts for a holder who signed: the HolderDesk contract.
/// @param capital Notified before a balance changes on closed books.
struct ShareSystem {
    IAuthority authority;
    IClusterRegistry registry;
    IHoldingRules identities;
    address waterfall;
    IERC20Metadata stablecoin;
    address enforcement;
    address desk;
    ICapitalBook capital;
}

/// @notice The stream at one second, exactly. With `scale` = 2^72 and all amounts in 10⁻⁶ dollars,
///         fundedUsd6 × scale = Σ claimed × scale + Σ earned + indexRemainder + unstreamed + fundingRemainder,
///         where Σ runs over all accounts that ever held (see `accountState`) and all interests in their income (see
///         `interestState`), and every term is in 1/scale.
/// @param fundedUsd6 Total paid in.
/// @param index Income of one share unit since the start, in 2⁻⁷² × 10⁻⁶ dollars.
/// @param indexRemainder Streamed, but too little to move the index: carried to the next change of supply or rate.
/// @param unstreamed Still to stream, in 2⁻⁷² × 10⁻⁶ dollars.
/// @param fundingRemainder Too little to move a rate: carried to the next funding, in 2⁻⁷² × 10⁻⁶ dollars.
/// @param ratePerSecond The current rate for all holders together, in 2⁻⁵² × 10⁻⁶ dollars per second.
struct StreamState {
    uint256 fundedUsd6;
    uint256 index;
    uint256 indexRemainder;
    uint256 unstreamed;
    uint256 fundingRemainder;
    uint256 ratePerSecond;
}

/// @notice One holder at one second, exactly.
/// @param balance Shares held, in the smallest unit.
/// @param encumbered Of those, shares pledged or offered.
/// @param frozen Shares frozen by order; may exceed the balance. 2^64 − 1 freezes all shares and the income.
/// @param assigned Of the encumbered shares, those whose income goes to somebody else.
/// @param claimedUsd6 Paid out so far, without assigned income.
/// @param earned Earned and not paid out, in 2⁻⁷² × 10⁻⁶ dollars: the fraction of a unit is kept.
/// @param payee Where claims go; the holder itself unless they chose another.
struct AccountState {
    uint256 balance;
    uint256 encumbered;
    uint256 frozen;
    uint256 assigned;
    uint256 claimedUsd6;
    uint256 earned;
    address payee;
}

/// @notice The shares that one owner has pledged to one taker.
/// @param amount Shares encumbered.
/// @param assigned Of those, shares whose income goes to `payee`.
/// @param expiresAt Unix second from which the taker can deliver no more and anyone may release; 2^40 − 1 is never.
/// @param payee Receives the assigned income; the zero address while nothing is assigned.
struct Encumbrance {
    uint64 amount;
    uint64 assigned;
    uint40 expiresAt;
    address payee;
}

/// @title ClusterShare
/// @notice A fraction of one GPU cluster: an ERC-20 (with ERC-2612 permits and ERC-5805 votes) whose holders earn
///         the cluster's net income by the second, in stablecoin, for as long as they hold.
///
///         **The stream.** Each funding streams evenly from its arrival to an end at least STREAM_SECONDS later,
///         rounded up to a multiple of BOUNDARY_SECONDS. The rate is the sum over the live fundings. A new funding does
///         not change the amount or end of earlier ones. A holder earns rate × balance / supply each second. Transfers
///         and claims settle only the accounts involved and write no global state. Their gas is bounded however long
///         the share was idle. The stream's clock stops while the supply is zero.
///
///         **Claims** are pull payments. Anyone can trigger one; the money goes to the holder or the holder's payee.
///
///         **Encumbrance** (ERC-7246). An owner can pledge shares to a taker with ENCUMBRANCER_ROLE, and keeps holding
///         them, earning and voting. The taker releases them, or delivers them to an eligible receiver with
///         `transferFrom`. It can deliver while it has the role, until the expiry that the owner set. The owner can
///         assign the income of encumbered shares. The assignment is irrevocable while they are encumbered.
///
///         **Orders** (ERC-7943). Enforcement freezes shares, moves frozen shares and recovers lost wallets. Available
///         = max(0, balance − encumbered − frozen). A freeze has priority over encumbrances: where they overlap, it
///         reduces the deliverable amounts, newest first. A holder who is completely frozen (2^64 − 1) keeps earning
///         but cannot claim; nor can the payees of that holder's assigned income. An order that takes more than the
///         unencumbered shares reduces encumbrances, newest first, without calling the takers.
///
///         **The end.** After the cluster is retired, the books are closed. Shares then move only by delivery or order.
///         Earned income stays claimable without a deadline, and live fundings stream to their end.
///
/// @dev Assumes that the stablecoin has 6 decimals, and that balances change only by transfers, by the stated amount.
///      Incoming amounts are measured by balance difference and rejected if short. A claim transfers last. Blacklisting
///      a holder blocks only that holder's claims. Every move calls `IHoldingRules.beforeMove`, whose errors bubble up
///      unchanged.
interface IClusterShare is IERC20, IERC7943Fungible, IERC7246, IClusterShareNotices, IMoveRefusals {
    /// @notice Issue shares to eligible accounts, up to the authorised number, while the cluster is in Funding. Caller:
    ///         the cluster's ISSUER.
    function issue(address[] calldata accounts, uint256[] calldata amounts) external;

    /// @notice Destroy `amount` of the caller's available shares. The supply must stay zero or at least MIN_SUPPLY.
    function burn(uint256 amount) external;

    /// @notice Take `amountUsd6` of stablecoin from the Waterfall, who has approved it, and stream it.
    function fund(uint256 amountUsd6) external;

    /// @notice Pay the caller's whole units of earned income to the caller's payee.
    /// @return amountUsd6 The amount paid; never zero (NothingToClaim instead).
    function claim() external returns (uint256 amountUsd6);

    /// @notice Pay `owner`'s income to the owner or the owner's payee. Anyone can call.
    function claimFor(address owner) external returns (uint256 amountUsd6);

    /// @notice Pay `payee` the whole units of income that `owner` assigned to it. If `payee` was recovered, pay its
    ///         replacement. Reverts while `owner` or the recipient is completely frozen. Anyone can call.
    function claimAssigned(address owner, address payee) external returns (uint256 amountUsd6);

    /// @notice Send the caller's future claims to `payee`. The zero address or the caller's own address resets it to
    ///         the caller.
    function setPayee(address payee) external;

    /// @notice Like `encumber`, with an expiry (a Unix second). An existing encumbrance keeps its expiry if that is
    ///         later. Plain `encumber` keeps an existing expiry, and otherwise never expires. Both first release an
    ///         expired encumbrance.
    function encumberUntil(address taker, uint256 amount, uint40 expiresAt) external;

    /// @notice Release `owner`'s expired encumbrance to `taker`. Anyone can call.
    function releaseExpired(address owner, address taker) external;

    /// @notice Assign to `payee` the future income of `units` more of the shares that the caller encumbered to `taker`.
    ///         The assignment shrinks or ends only with the encumbrance. Reverts if the caller is completely frozen.
    function assignIncome(address taker, uint256 units, address payee) external;

    /// @notice Move all that `lost` has to `replacement`: balance, frozen amount, encumbrances with their assigned
    ///         income, income with its fraction, votes. Payee, delegate and allowances of `lost` are cleared. `lost`
    ///         must be completely frozen; `replacement` must be able to receive and have no encumbrances. Caller:
    ///         Enforcement.
    function recover(address lost, address replacement) external;

    /// @notice Close the books of a retired cluster. Anyone can call.
    function closeBooks() external;

    /// @notice Pay `owner`'s income to `recipient`, as `owner` has signed. Caller: the HolderDesk.
    function claimTo(address owner, address recipient) external returns (uint256 amountUsd6);

    /// @notice Set an allowance as `owner` has signed. Caller: the HolderDesk.
    function approveFor(address owner, address spender, uint256 amount) external;

    /// @notice Delegate votes as `owner` has signed. Caller: the HolderDesk.
    function delegateFor(address owner, address delegatee) external;

    /// @notice Encumber, and assign the income of `units` (0 for none), as `owner` has signed. Caller: the HolderDesk.
    function encumberFor(
        address owner,
        address taker,
        uint256 amount,
        uint40 expiresAt,
        uint256 units,
        address payee
    ) external;

    /// @notice Income of `owner` that a claim would pay now, in whole 10⁻⁶ dollars, rounded down. Assigned income is
    ///         not in it. A holder that is completely frozen cannot take it out.
    function claimableUsd6(address owner) external view returns (uint256);

    /// @notice Income of `owner` since the start: claimed and claimable, rounded down.
    function earnedUsd6(address owner) external view returns (uint256);

    /// @notice Income paid out to `owner` or their payee so far.
    function claimedUsd6(address owner) external view returns (uint256);

    function payeeOf(address owner) external view returns (address);
    function accountState(address owner) external view returns (AccountState memory);
    function streamState() external view returns (StreamState memory);

    /// @notice The end times of the live fundings (stream time, in seconds) and the rate that ends at each, in 2⁻⁵² ×
    ///         10⁻⁶ dollars per second. At most seven, soonest first.
    function streamEnds() external view returns (uint256[] memory endsAt, uint256[] memory ratesPerSecond);

    /// @notice What `owner` encumbered to `taker`; zeros if nothing.
    function encumbranceOf(address owner, address taker) external view returns (Encumbrance memory);

    /// @notice The takers of `owner`'s encumbrances, oldest first; at most MAX_TAKERS.
    function takersOf(address owner) external view returns (address[] memory);

    /// @notice `payee`'s interest in `owner`'s income.
    /// @return units Shares whose income goes to `payee` now.
    /// @return earned Earned and not paid, in 2⁻⁷² × 10⁻⁶ dollars.
    /// @return claimed Paid so far, in 10⁻⁶ dollars.
    function interestState(address owner, address payee)
        external
        view
        returns (uint256 units, uint256 earned, uint256 claimed);

    /// @notice The wallet that replaced `lost`; the zero address if `lost` was not recovered.
    function successorOf(address lost) external view returns (address);

    function booksClosed() external view returns (bool);
    function clusterId() external view returns (ClusterId);
}
