// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";

/// @notice Payments that the stablecoin may refuse without stopping the caller. Each returns whether it was made.
/// @dev Only a revert proves that nothing moved. `trySafeTransfer` also reports a malformed answer as a failure, and the
///      amount could then be paid twice.
library RefusablePayment {
    function trySend(IERC20 token, address to, uint256 amount) internal returns (bool) {
        return _try(token, abi.encodeCall(IERC20.transfer, (to, amount)));
    }

    function tryMove(IERC20 token, address from, address to, uint256 amount) internal returns (bool) {
        return _try(token, abi.encodeCall(IERC20.transferFrom, (from, to, amount)));
    }

    function _try(IERC20 token, bytes memory data) private returns (bool) {
        (bool sent, bytes memory answer) = address(token).call(data);
        if (sent && answer.length != 0 && uint256(bytes32(answer)) != 1) {
            revert SafeERC20.SafeERC20FailedOperation(address(token));
        }
        return sent;
    }
}
