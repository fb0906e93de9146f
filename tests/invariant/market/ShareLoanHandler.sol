// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {LoanOffer, ShareLoan} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {Vice} from "../../../contracts/mocks/HostileUsd.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {vm} from "../Vm.sol";
import {LoanWorld} from "./LoanWorld.sol";

/// @notice Random use of ShareLoans. Calls are also tried where they should fail, and must succeed exactly when the rules
///         allow them. The numbers are those of the invariants in the README.
contract ShareLoanHandler is LoanWorld {
    /// @dev What a call should do to one account.
    /// @param collected The part of both payments that comes from the loan wallet.
    /// @param kept A sale's surplus that waits in the loan wallet.
    struct Effect {
        bool allowed;
        uint256 toLender;
        uint256 toHolder;
        uint256 collected;
        uint256 kept;
    }

    address private immutable TEST = msg.sender;

    mapping(bytes4 selector => mapping(bool done => uint256)) public calls;

    constructor() {
        for (uint256 i; i < 4; i += 2) {
            Account storage account = _focus(i);
            _open(1100);
            _callLoan();
            (account.shares, account.exactDebt) = (600 * SHARE, LOAN * SCALE);
        }
    }

    // ------------------------------------------------------------------ lending and repaying

    function borrow(uint256 seed) external {
        Account storage account = _select(seed);
        LoanOffer memory offer = _credit();
        (offer.maker, offer.limitUsd6PerShare) = (_lender(), uint64(5e6 + _below(20e6)));
        (offer.rateBps, offer.noticeDays) = (uint16(_below(10_001)), uint8(7 + _below(3)));
        if (!_attempt(offer.maker, abi.encodeCall(loans.post, (offer)), !_isRetired())) return;
        _setStale(_chance(10));
        address caller = _chance(8) ? account.borrower : account.successor;
        uint64 shares = uint64(_below(1 + share.balanceOf(caller)));
        uint256 unfrozen = Math.saturatingSub(account.shares + shares, share.getFrozenTokens(wallet));
        uint256 limit = Math.saturatingSub(unfrozen, _least(account)) * offer.limitUsd6PerShare / SHARE;
        uint256 debt = _owed(account);
        uint64 amount = uint64(_chance(2) ? limit + _below(2) : debt + _below(1 + limit / 2));

        Effect memory effect = Effect(false, debt, Math.saturatingSub(amount, debt), 0, 0);
        effect.allowed = caller == _holder(account) && _isOpen() && !oracle.isStale(cluster) && _hasWallet()
            && Math.max(1, debt) <= amount && amount <= Math.min(limit, offer.amountUsd6)
            && share.canTransfer(caller, wallet, shares) && _canPay(caller) && _canPay(offer.maker);
        bytes memory data = abi.encodeCall(loans.borrow, (offer, account.borrower, shares, amount));
        if (!_act(account, caller, data, offer.maker, effect)) return;
        require(loans.left(_id(offer)) == offer.amountUsd6 - amount, "1: other dollars are left");
        require(_stored(account).lender == offer.maker, "13: another lender");
        require(_stored(account).leastHolding == _least(account), "13: another least holding");
        require(_stored(account).rateBps == offer.rateBps, "14: another rate");
        account.shares += shares;
        account.exactDebt = amount * SCALE;
    }

    function collect(uint256 seed) external {
        _collect(_select(seed));
    }

    function forgive(uint256 seed) external {
        Account storage account = _select(seed);
        (address caller, uint256 most) = (_lenderOf(account), _below(2 + _owed(account) / 4));
        Effect memory effect = Effect(false, Math.min(most, _owed(account)), 0, 0, 0);
        effect.allowed = effect.toLender != 0 && caller == _stored(account).lender;
        _act(
            account, caller, abi.encodeCall(loans.forgive, (cluster, account.borrower, most)), caller, effect
        );
    }

    function repay(uint256 seed) external {
        Account storage account = _select(seed);
        _repay(account, _chance(4) ? _lender() : CY, _below(2 + _owed(account) * 9 / 8));
    }

    function release(uint256 seed) external {
        _release(_select(seed));
    }

    function releaseTo(uint256 seed) external {
        Account storage account = _select(seed);
        address caller = _chance(4) ? account.borrower : account.successor;
        (Effect memory effect, uint256 shares) = (_collecting(account), _below(300 * SHARE));
        effect.allowed = caller == _holder(account) && effect.toLender == _owed(account) && _hasWallet()
            && shares != 0 && shares <= account.shares && share.canTransfer(wallet, CY, shares);
        bytes memory data = abi.encodeCall(loans.releaseTo, (cluster, account.borrower, CY, shares));
        if (_act(account, caller, data, CY, effect)) account.shares -= shares;
    }

    function assign(uint256 seed) external {
        Account storage account = _select(seed);
        (address caller, address next) = (_lenderOf(account), _chance(4) ? wallet : _lender());
        bool allowed = caller == _stored(account).lender && next != wallet;
        if (!_attempt(caller, abi.encodeCall(loans.assign, (cluster, account.borrower, next)), allowed)) {
            return;
        }
        require(_stored(account).lender == next, "18: another lender");
    }

    function payOwed(uint256) external {
        _payOwed(MIRA);
        _payOwed(OPERATOR);
    }

    // ------------------------------------------------------------------ selling

    function callOrWithdraw(uint256 seed) external {
        Account storage account = _select(seed);
        ShareLoan memory loan = _stored(account);
        (address caller, bool isCalled) = (_lenderOf(account), loan.noticeEndsAt != 0);
        if (_chance(4)) {
            bytes memory withdrawal = abi.encodeCall(loans.withdrawCall, (cluster, account.borrower));
            _attempt(caller, withdrawal, caller == loan.lender && isCalled);
            return;
        }
        bytes memory data = abi.encodeCall(loans.callLoan, (cluster, account.borrower));
        if (!_attempt(caller, data, caller == loan.lender && !isCalled)) return;
        require(
            _stored(account).noticeEndsAt == time + uint256(loan.noticeDays) * 1 days, "16: another notice"
        );
    }

    /// @dev Tries on several days in a row.
    function lower(uint256 seed) external {
        Account storage account = _select(seed);
        for (uint256 tries = 1 + _below(10); tries != 0; --tries) {
            _warp(time + 1 days - (_chance(8) ? 1 : 0));
            ShareLoan memory loan = _stored(account);
            uint256 floor = _floor(_owed(account), Math.max(1, account.shares), loan.leastHolding);
            uint256 fromAt = loan.lowerFromAt + (_least(account) > loan.leastHolding ? 30 days : 0);
            uint256 price = Math.max(Math.ceilDiv(uint256(loan.auctionUsd6PerShare) * 4, 5), floor);
            bool allowed = loan.noticeEndsAt != 0 && time >= fromAt && price < loan.auctionUsd6PerShare
                && account.shares != 0 && share.getFrozenTokens(wallet) == 0 && _isOpen() && !_isRetired()
                && _canPay(address(loans));
            if (!_attempt(CY, abi.encodeCall(loans.lower, (cluster, account.borrower)), allowed)) continue;
            require(time >= loan.noticeEndsAt + 1 days, "16: lowered too early");
            loan = _stored(account);
            require(
                loan.auctionUsd6PerShare == price && loan.lowerFromAt == time + 1 days, "16: another step"
            );
        }
    }

    function setPrice(uint256 seed) external {
        Account storage account = _select(seed);
        address caller = _chance(4) ? account.borrower : account.successor;
        uint64 price = uint64(_chance(5) ? 0 : _below(60e6));
        uint256 duration = _below(33) * 1 days;
        _attempt(
            caller,
            abi.encodeCall(loans.setPrice, (cluster, account.borrower, price, uint40(time + duration))),
            caller == _holder(account) && _owed(account) != 0
                && (price == 0 || (duration != 0 && duration <= 30 days))
        );
    }

    function buy(uint256 seed) external {
        Account storage account = _select(seed);
        Effect memory effect = _collecting(account);
        uint256 debt = _owed(account) - effect.toLender;
        (uint256 price, uint256 shares) = _terms(account, debt);
        uint256 most = _chance(4) ? type(uint256).max : _below(300 * SHARE);
        shares = Math.min(shares, most);
        uint256 amount = Math.ceilDiv(shares * price, SHARE);
        uint256 surplus = Math.saturatingSub(amount, debt);
        effect.kept = _isPayable(account) ? 0 : surplus;
        effect.toLender += amount - surplus;
        effect.toHolder += surplus - effect.kept;
        effect.allowed = shares != 0 && share.canTransfer(wallet, CY, shares) && _canPay(CY)
            && amount <= usd.balanceOf(CY) && (effect.kept == 0 || _canPay(wallet));
        uint256 before = share.balanceOf(CY);
        bytes memory data = abi.encodeCall(loans.buy, (cluster, account.borrower, most, price));
        if (!_act(account, CY, data, CY, effect)) return;
        account.shares -= shares;
        require(share.balanceOf(CY) == before + shares, "15: the buyer got other shares");
        if (_owed(account) == 0) return;
        uint256 floor = _floor(_owed(account), _unfrozen(account), _stored(account).leastHolding);
        require(floor <= price, "17: the rest does not cover the debt");
    }

    // ------------------------------------------------------------------ checks

    function check() external view {
        for (uint256 i; i < 4; ++i) {
            Account storage account = accounts[i];
            (ClusterId id, address borrower) = (account.clusterId, account.borrower);
            (ShareLoan memory loan, uint256 debt) = (_stored(account), _owed(account));
            require(loans.debtUsd6(id, borrower) == debt, "14: another debt");
            ShareLoan memory none;
            bool isEmpty = keccak256(abi.encode(loan)) == keccak256(abi.encode(none));
            require(isEmpty == (debt == 0), "14: a loan without debt");
            require(account.share.balanceOf(account.wallet) == account.shares, "15: shares left the wallet");
            require(loan.auctionUsd6PerShare <= 6 * loan.limitUsd6PerShare, "16: above the start");
            (uint256 price, uint256 shares) = loans.saleOf(id, borrower);
            (uint256 expectedPrice, uint256 expectedShares) = _terms(account, debt);
            require(price == expectedPrice && shares == expectedShares, "16, 17: other terms of sale");
            require(loans.holderOf(id, borrower) == _holder(account), "18: another holder");
            uint256 received = account.arrived + account.share.claimedUsd6(account.wallet)
                + capital.capitalPaidUsd6(id, account.wallet);
            require(received == account.paidOut + usd.balanceOf(account.wallet), "18: dollars went elsewhere");
        }
        uint256 owed = loans.owedUsd6(MIRA) + loans.owedUsd6(OPERATOR);
        require(usd.balanceOf(address(loans)) == owed + gifts, "19: it holds something else");
    }

    /// @dev Does nothing for the fuzzer's senders.
    function drain() external {
        if (msg.sender != TEST) return;
        usd.setVice(Vice.None);
        usd.blacklist(address(0));
        for (uint256 i; i < 4; ++i) {
            _lift(_focus(i));
            Account storage account = _focus(i);
            _repay(account, CY, type(uint256).max);
            _release(account);
            _collect(account);
            uint256 left = usd.balanceOf(wallet) + share.claimableUsd6(wallet);
            require(left + capital.claimableCapitalUsd6(cluster, wallet) == 0, "20: dollars are locked");
            require(share.balanceOf(wallet) == 0 || share.booksClosed(), "20: shares are locked");
        }
        _payOwed(MIRA);
        _payOwed(OPERATOR);
        require(usd.balanceOf(address(loans)) == gifts, "20: repayments are locked");
    }

    function _collect(Account storage account) private {
        Effect memory effect = _collecting(account);
        effect.allowed = effect.collected != 0;
        _act(account, CY, abi.encodeCall(loans.collect, (cluster, account.borrower)), CY, effect);
    }

    function _repay(Account storage account, address payer, uint256 most) private {
        uint256 amount = Math.min(most, _owed(account));
        bytes memory data = abi.encodeCall(loans.repay, (cluster, account.borrower, most));
        bool allowed = amount != 0 && _canPay(payer);
        _act(account, payer, data, payer, Effect(allowed, amount, 0, 0, 0));
    }

    function _release(Account storage account) private {
        Effect memory effect = _collecting(account);
        (uint256 shares, uint256 before) = (_unfrozen(account), share.balanceOf(account.successor));
        effect.allowed = effect.toLender == _owed(account) && shares != 0 && _hasWallet()
            && share.canTransfer(wallet, account.successor, shares);
        if (!_act(account, CY, abi.encodeCall(loans.release, (cluster, account.borrower)), CY, effect)) {
            return;
        }
        account.shares -= shares;
        require(share.balanceOf(account.successor) == before + shares, "15: the holder got other shares");
    }

    function _payOwed(address lender) private {
        uint256 before = _wealth(lender);
        _attempt(CY, abi.encodeCall(loans.payOwed, (lender)), loans.owedUsd6(lender) != 0 && _canPay(lender));
        require(_wealth(lender) == before, "19: somebody else was paid");
    }

    function _collecting(Account storage account) private view returns (Effect memory effect) {
        (effect.toLender, effect.toHolder) = _collectable(account);
        effect.collected = effect.toLender + effect.toHolder;
    }

    /// @dev Make a call that moves dollars, and check everybody's gain. `payer` pays what does not come from the wallet.
    function _act(
        Account storage account,
        address caller,
        bytes memory data,
        address payer,
        Effect memory effect
    ) private returns (bool) {
        address[6] memory people = [ADA, BEN, CY, HEIR, MIRA, OPERATOR];
        uint256[6] memory expected;
        address lender = _stored(account).lender;
        for (uint256 i; effect.allowed && i < 6; ++i) {
            expected[i] = _wealth(people[i]);
            if (people[i] == lender) expected[i] += effect.toLender;
            if (people[i] == account.successor) expected[i] += effect.toHolder;
            if (people[i] == payer) {
                expected[i] -= effect.toLender + effect.toHolder + effect.kept - effect.collected;
            }
        }
        if (!_attempt(caller, data, effect.allowed)) return false;
        for (uint256 i; i < 6; ++i) {
            require(_wealth(people[i]) == expected[i], "18: somebody gained another amount");
        }
        account.exactDebt = Math.saturatingSub(account.exactDebt, effect.toLender * SCALE);
        account.arrived += effect.kept;
        account.paidOut += effect.collected;
        return true;
    }

    function _attempt(address caller, bytes memory data, bool allowed) private returns (bool done) {
        vm.prank(caller);
        (done,) = address(loans).call(data);
        require(done == allowed, done ? "a forbidden call succeeded" : "an allowed call failed");
        ++calls[bytes4(data)][done];
    }

    function _stored(Account storage account) private view returns (ShareLoan memory) {
        return loans.loanOf(account.clusterId, account.borrower);
    }

    function _lender() private returns (address) {
        return _chance(3) ? OPERATOR : MIRA;
    }

    /// @dev Mostly the right one.
    function _lenderOf(Account storage account) private returns (address) {
        return _owed(account) == 0 || _chance(3) ? _lender() : _stored(account).lender;
    }

    function _wealth(address person) private view returns (uint256) {
        return usd.balanceOf(person) + loans.owedUsd6(person);
    }
}
