// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";

/// @notice Holds one borrower's collateral in one cluster. It approves its creator, and has no functions: it cannot sign,
///         pledge, vote or name a payee. Anyone can claim its income for it.
contract LoanWallet {
    using SafeERC20 for IERC20;

    constructor(IERC20 share, IERC20 stablecoin) {
        share.forceApprove(msg.sender, type(uint256).max);
        stablecoin.forceApprove(msg.sender, type(uint256).max);
    }
}
