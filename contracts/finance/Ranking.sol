// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

/// @notice Accounts in a binary heap by their balances, so that the largest is always known. Place 1 is the top, and
///         the children of place n are 2n and 2n + 1. Of equal balances, the one that was higher stays higher.
struct Ranking {
    uint256 count;
    mapping(uint256 place => address) accounts;
    mapping(address account => uint256) places;
}

using RankingLib for Ranking global;

library RankingLib {
    /// @notice Move `account` to the place for its balance. After a transfer, update the sender first.
    /// @param balanceOf Must be 0 for the zero address, which stands at every empty place.
    function update(Ranking storage self, address account, function(address) view returns (uint256) balanceOf)
        internal
    {
        mapping(uint256 => address) storage accounts = self.accounts;
        uint256 balance = balanceOf(account);
        uint256 place = self.places[account];
        if (place == 0) place = ++self.count;
        while (true) {
            uint256 next = place / 2;
            if (next == 0 || balanceOf(accounts[next]) >= balance) {
                next = 2 * place;
                if (balanceOf(accounts[next + 1]) > balanceOf(accounts[next])) ++next;
                if (balanceOf(accounts[next]) <= balance) break;
            }
            (accounts[place], self.places[accounts[next]]) = (accounts[next], place);
            place = next;
        }
        (accounts[place], self.places[account]) = (account, place);
    }
}
