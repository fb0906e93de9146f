// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC165} from "@openzeppelin/contracts/utils/introspection/IERC165.sol";

/// @title IERC7943Fungible
/// @notice ERC-7943 (Final) for fungible tokens, interface id 0x3edbb4c4. `canSend` and `canReceive` check eligibility;
///         drafts and OpenZeppelin's community contracts have a single `canTransact` instead.
interface IERC7943Fungible is IERC165 {
    /// @notice `amount` was moved by order.
    event ForcedTransfer(address indexed from, address indexed to, uint256 amount);
    /// @notice `amount` of `account`'s tokens is frozen now.
    event Frozen(address indexed account, uint256 amount);

    error ERC7943CannotSend(address account);
    error ERC7943CannotReceive(address account);
    error ERC7943CannotTransfer(address from, address to, uint256 amount);
    /// @notice `amount` is within `account`'s balance, of which `unfrozen` is not frozen.
    error ERC7943InsufficientUnfrozenBalance(address account, uint256 amount, uint256 unfrozen);

    /// @notice Move `amount` by legal order, even if `from` may not send. `to` must be able to receive it.
    function forcedTransfer(address from, address to, uint256 amount) external returns (bool result);

    /// @notice Set the frozen amount of `account`, replacing the previous one. It may exceed the balance.
    function setFrozenTokens(address account, uint256 amount) external returns (bool result);

    /// @notice Whether `account` may send at all. Like all views below, it never reverts.
    function canSend(address account) external view returns (bool allowed);

    /// @notice Whether `account` may receive at all.
    function canReceive(address account) external view returns (bool allowed);

    /// @notice The frozen amount; it may be more than the balance.
    function getFrozenTokens(address account) external view returns (uint256 amount);

    /// @notice Whether the token's rules allow this transfer now. If any of `from`'s tokens are frozen, `amount` must
    ///         not exceed the unfrozen balance. Balances, allowances and encumbrances are not otherwise checked, so an
    ///         allowed transfer can still revert.
    function canTransfer(address from, address to, uint256 amount) external view returns (bool allowed);
}
