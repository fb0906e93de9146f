// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {ClusterShare} from "../../../contracts/share/ClusterShare.sol";
import {AccountState, StreamState} from "../../../contracts/share/interfaces/IClusterShare.sol";
import {IClusterShareNotices} from "../../../contracts/share/interfaces/IClusterShareNotices.sol";
import {vm} from "../Vm.sol";
import {ShareFixture} from "./ShareFixture.sol";

/// @notice Fundings of 1 to 92 days, against a model that keeps every funding and pays every holder at every step.
contract LongFundingsTest is ShareFixture {
    struct Funding {
        uint256 amountUsd6;
        uint256 start;
        uint256 end;
    }

    uint256 private constant HOLDERS = 3;
    uint256 private constant LIMIT_USD6 = 1e18;

    ClusterShare private share;
    Funding[] private fundings;
    uint256 private streamTime;
    uint256 private stoppedSeconds;
    uint256 private fundedUsd6;
    bool private isClosed;
    uint256[HOLDERS] private balances;
    /// @dev In 1/SCALE.
    uint256[HOLDERS] private incomes;

    function setUp() external {
        _open();
        share = _newShare();
        streamTime = time;
        _mint(0, 1e6);
    }

    /// forge-config: default.fuzz.runs = 40
    function test_stream__any_history__pays_what_the_model_pays(uint256 seed) external {
        for (uint256 i; i < 60; ++i) {
            this.step(uint256(keccak256(abi.encode(seed, i))));
        }
        if (_supply() == 0) _mint(0, 1e6);
        _wait(93 days);
        _check();
        require(share.streamState().unstreamed == 0, "something streams on");
        for (uint256 i; i < HOLDERS; ++i) {
            _claim(i);
        }
        require(usd.balanceOf(address(share)) <= HOLDERS, "money stays in the share");
    }

    function test_stream__every_possible_end_is_live__pays_what_the_model_pays() external {
        _mint(1, 2e6);
        for (uint256 i; i < 7; ++i) {
            _wait(i == 0 ? 24 hours - time % 1 days + 3 hours : i == 6 ? 2 hours : 4 hours);
            _pay(1e9, 1);
            for (uint256 dayCount = 92; dayCount > 1; --dayCount) {
                if (i == 0 || dayCount == 92) _pay(1e6 + dayCount, dayCount);
            }
        }
        (uint256[] memory ends,) = share.streamEnds();
        require(ends.length >= 97 && ends.length <= 99, "not all ends");
        for (uint256 i; i < 6; ++i) {
            _wait(17 days + 5 hours);
            _move(0, 1, 1e5);
            _check();
        }
    }

    function test_stream__the_largest_amount_on_the_smallest_supply__fits() external {
        _wait(1 days - time % 1 days + 1);
        _pay(LIMIT_USD6, 92);
        _wait(40 days);
        _check();
        _wait(53 days);
        require(share.claimFor(_holder(0)) == LIMIT_USD6 - 1, "not everything but the carry");
    }

    function test_stream__zero_supply_for_a_year__resumes_where_it_stopped() external {
        _pay(3100e6, 31);
        _wait(10 days);
        _burn(0);
        bytes32 before = keccak256(abi.encode(share.streamState()));
        _wait(365 days);
        require(keccak256(abi.encode(share.streamState())) == before, "the clock ran");
        _mint(1, 1e6);
        _wait(10 days);
        _check();
        require(share.claimableUsd6(_holder(1)) - share.claimableUsd6(_holder(0)) <= 1, "another rate");
    }

    function test_fund__no_days_or_too_many__reverts() external {
        for (uint256 dayCount; dayCount < 94; dayCount += 93) {
            vm.expectRevert(
                abi.encodeWithSelector(
                    IClusterShareNotices.ClusterShare_DaysOutOfRange.selector, dayCount, 92
                )
            );
            share.fund(1, dayCount);
        }
    }

    /// @dev External, so that the memory is freed.
    function step(uint256 random) external {
        (uint256 kind, uint256 who) = (random % 20, (random >> 8) % HOLDERS);
        random >>= 16;
        if (kind < 3) _wait(random % 30 hours);
        else if (kind < 5) _wait(random % 25 days);
        else if (kind < 6) _waitForAnEnd(random);
        else if (kind < 8) _pay(_amount(random), 1);
        else if (kind < 11) _pay(_amount(random), 1 + (random >> 128) % 92);
        else if (kind < 12) _payDust(random);
        else if (kind < 14) _claim(who);
        else if (isClosed) _wait(1);
        else if (kind < 17) _move(who, (random >> 128) % HOLDERS, random % (balances[who] + 1));
        else if (kind < 18) _mint(who, 1e6 + random % 10 ** ((random >> 128) % 17));
        else if (kind < 19) _burnAll();
        else if (random % 4 == 0 && _supply() != 0) _closeBooks();
        _check();
    }

    // ------------------------------------------------------------------ acts, on both

    function _wait(uint256 secondCount) private {
        _warp(time + secondCount);
        uint256 supply = _supply();
        if (supply == 0) {
            stoppedSeconds += secondCount;
            return;
        }
        uint256 streamed = _streamed(streamTime + secondCount) - _streamed(streamTime);
        streamTime += secondCount;
        for (uint256 i; i < HOLDERS; ++i) {
            incomes[i] += streamed * balances[i] / supply;
        }
    }

    /// @dev Until an end, or a second before or after it.
    function _waitForAnEnd(uint256 random) private {
        if (fundings.length == 0) return;
        uint256 until = fundings[random % fundings.length].end + (random >> 128) % 3 - 1;
        if (until > streamTime) _wait(until - streamTime);
    }

    function _pay(uint256 amountUsd6, uint256 dayCount) private {
        if (_supply() == 0 || fundedUsd6 + amountUsd6 > LIMIT_USD6) return;
        uint256 end = streamTime + dayCount * 1 days;
        uint256 grid = dayCount == 1 ? 4 hours : 1 days;
        if (end % grid != 0) end += grid - end % grid;
        fundings.push(Funding(amountUsd6, streamTime, end));
        fundedUsd6 += amountUsd6;

        uint256 index = share.streamState().index;
        (uint256[] memory ends, uint256[] memory rates) = share.streamEnds();
        _fund(share, amountUsd6, dayCount);
        require(share.streamState().index == index, "a funding paid at once");
        (uint256[] memory newEnds, uint256[] memory newRates) = share.streamEnds();
        uint256 i;
        for (uint256 j; j < newEnds.length; ++j) {
            if (newEnds[j] != end) {
                require(newEnds[j] == ends[i] && newRates[j] == rates[i++], "another changed");
            } else if (i < ends.length && ends[i] == end) {
                require(newRates[j] > rates[i++], "nothing was added");
            }
        }
        require(i == ends.length, "an end was lost");
    }

    function _payDust(uint256 random) private {
        for (uint256 i; i < 14; ++i) {
            _pay(1, 1 + (random >> 8 * i) % 24);
        }
    }

    function _claim(uint256 who) private {
        if (share.claimableUsd6(_holder(who)) != 0) share.claimFor(_holder(who));
    }

    function _move(uint256 from, uint256 to, uint256 amount) private {
        _transfer(share, _holder(from), _holder(to), amount);
        balances[from] -= amount;
        balances[to] += amount;
    }

    function _mint(uint256 who, uint256 amount) private {
        // The clock skips a time without supply if no money waits.
        if (_supply() == 0 && _streamed(streamTime) == fundedUsd6 * SCALE) streamTime += stoppedSeconds;
        stoppedSeconds = 0;
        _issue(share, _holder(who), amount);
        balances[who] += amount;
    }

    function _burn(uint256 who) private {
        vm.prank(_holder(who));
        share.burn(balances[who]);
        balances[who] = 0;
    }

    function _burnAll() private {
        for (uint256 i = 1; i < HOLDERS; ++i) {
            _move(i, 0, balances[i]);
        }
        _burn(0);
    }

    function _closeBooks() private {
        cluster.retire();
        share.closeBooks();
        isClosed = true;
    }

    // ------------------------------------------------------------------ the model

    function _check() private view {
        StreamState memory stream = share.streamState();
        uint256 sum = stream.indexRemainder + stream.unstreamed + stream.fundingRemainder;
        for (uint256 i; i < HOLDERS; ++i) {
            AccountState memory account = share.accountState(_holder(i));
            uint256 income = account.claimedUsd6 * SCALE + account.earned;
            require(account.claimedUsd6 == usd.balanceOf(_holder(i)), "paid something else");
            require(_distance(income, incomes[i]) < SCALE / 100, "another income than the model's");
            sum += income;
        }
        require(sum == fundedUsd6 * SCALE, "the sum is not exact");
        uint256 unstreamed = fundedUsd6 * SCALE - _streamed(streamTime);
        require(_distance(stream.unstreamed, unstreamed) < SCALE / 1e6, "another amount is left");
        require(share.booksClosed() == isClosed, "the books changed");

        (uint256[] memory ends, uint256[] memory rates) = share.streamEnds();
        uint256 rate;
        for (uint256 i; i < ends.length; ++i) {
            require(ends[i] > (i == 0 ? streamTime : ends[i - 1]) && rates[i] != 0, "a wrong end");
            rate += rates[i];
        }
        require(ends.length <= 99 && rate == stream.ratePerSecond, "the ends are not the rate");
    }

    /// @dev By all fundings up to `until`, in 1/SCALE.
    function _streamed(uint256 until) private view returns (uint256 streamed) {
        for (uint256 i; i < fundings.length; ++i) {
            Funding memory funding = fundings[i];
            uint256 elapsed = (until < funding.end ? until : funding.end) - funding.start;
            streamed += funding.amountUsd6 * SCALE * elapsed / (funding.end - funding.start);
        }
    }

    function _amount(uint256 random) private pure returns (uint256) {
        return 1 + random % 10 ** ((random >> 64) % 18);
    }

    function _supply() private view returns (uint256) {
        return balances[0] + balances[1] + balances[2];
    }

    function _holder(uint256 who) private pure returns (address) {
        return address(uint160(0xF1 + who));
    }

    function _distance(uint256 a, uint256 b) private pure returns (uint256) {
        return a > b ? a - b : b - a;
    }
}
