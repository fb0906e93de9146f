// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {OpenStream} from "./OpenStream.sol";
import {StreamScene} from "./StreamScene.sol";
import {both, prover} from "./Theorems.sol";

/// @notice What time, a funding and a change of the supply do to a stream.
/// @dev A theorem's claims are joined into one, so that each path puts one question to the solver.
contract StreamTheorems is StreamScene {
    OpenStream private stream = _newStream();

    // ------------------------------------------------------------------ time

    /// @notice What streams within a period is the sum over the rates, all of it in index × supply + remainder.
    /// @custom:ranges the invariant; supply ≥ 10^6; no end passed
    function check_advance__within_a_period__is_the_definition(Scene calldata scene, bool isOdd, uint40 to)
        external
    {
        uint256 last = _lastBoundary(isOdd);
        _advance(scene, last, to, Passage(0, last, 0));
    }

    /// @notice As within a period; the rate that has ended streamed until its end, and no longer.
    /// @custom:ranges the invariant; supply ≥ 10^6; one end passed
    function check_advance__past_one_end__is_the_definition(Scene calldata scene, bool isOdd, uint40 to)
        external
    {
        uint256 last = _lastBoundary(isOdd);
        _advance(scene, last, to, Passage(1, last + 2, 1));
    }

    /// @notice As past one end, for each of two rates that have ended. A third streams on.
    /// @custom:ranges the invariant; supply ≥ 10^6; about 30 days without a call
    function check_advance__for_a_month__is_the_definition(Scene calldata scene, bool isOdd, uint40 to)
        external
    {
        uint256 last = _lastBoundary(isOdd);
        _advance(scene, last, to, Passage(1, _midnight(last, 30), 2));
    }

    /// @notice As for a month, when both rates have ended: the list is empty, and nothing is left.
    /// @custom:ranges the invariant; supply ≥ 10^6; about 30 years without a call
    function check_advance__past_all_ends__is_the_definition(Scene calldata scene, bool isOdd, uint40 to)
        external
    {
        uint256 last = _lastBoundary(isOdd);
        _advance(scene, last, to, Passage(2, _midnight(last, 11_000), 2));
    }

    // ------------------------------------------------------------------ fundings

    /// @notice A funding at a boundary is one rate for 24 hours and a carried remainder, together exactly what was paid.
    /// @custom:ranges the invariant; supply ≥ 10^6; any amount that may still be funded; no rate is live
    function check_fund__into_an_empty_list__is_streamed_whole(
        Scene calldata scene,
        bool isOdd,
        uint64 amountUsd6
    ) external {
        uint256 last = _lastBoundary(isOdd);
        _fund(scene, last, _ends(last, LIVE), Funding(amountUsd6, 1, last + BOUNDARIES_PER_DAY));
    }

    /// @notice The same between two boundaries, for 24 to 28 hours. Its end becomes the first.
    /// @custom:ranges as for an empty list, with two later ends
    function check_fund__before_all_ends__is_streamed_whole(
        Scene calldata scene,
        bool isOdd,
        uint64 amountUsd6
    ) external {
        uint256 last = _lastBoundary(isOdd);
        _fund(scene, last, _ends(last, 2), Funding(amountUsd6, 1, last + BOUNDARIES_PER_DAY + 1));
    }

    /// @notice The same for 31 days, until the midnight after them. Its end is linked in between two others.
    /// @custom:ranges as for an empty list, with four ends
    function check_fund__between_two_ends__is_streamed_whole(
        Scene calldata scene,
        bool isOdd,
        uint64 amountUsd6
    ) external {
        uint256 last = _lastBoundary(isOdd);
        _fund(scene, last, _ends(last, 0), Funding(amountUsd6, 31, _midnight(last, 32)));
    }

    /// @notice The same for 9 days. Its rate is added to an earlier one with the same end.
    /// @custom:ranges as between two ends
    function check_fund__with_a_known_end__is_streamed_whole(
        Scene calldata scene,
        bool isOdd,
        uint64 amountUsd6
    ) external {
        uint256 last = _lastBoundary(isOdd);
        _fund(scene, last, _ends(last, 0), Funding(amountUsd6, 9, _midnight(last, 10)));
    }

    /// @notice The same for the most days. Its end becomes the last.
    /// @custom:ranges as between two ends
    function check_fund__after_all_ends__is_streamed_whole(
        Scene calldata scene,
        bool isOdd,
        uint64 amountUsd6
    ) external {
        uint256 last = _lastBoundary(isOdd);
        _fund(scene, last, _ends(last, 0), Funding(amountUsd6, 92, _midnight(last, 93)));
    }

    // ------------------------------------------------------------------ the supply

    /// @notice A new supply takes nothing from what the old one earned: index and remainder are those of the advance.
    /// @custom:ranges the invariant; supply ≥ 10^6 before, any 64 bits after; one end passed
    function check_setSupply__of_holders__keeps_what_streamed(
        Scene calldata scene,
        bool isOdd,
        uint64 supply,
        uint40 to
    ) external {
        uint256 last = _lastBoundary(isOdd);
        prover.assume(scene.from <= to);
        prover.assume(to / BOUNDARY == last + 2);
        prover.assume(scene.supply >= MIN_SUPPLY);
        uint256[] memory ends = _ends(last, 1);
        _open(stream, scene, last, ends);
        OpenStream.State memory before = _state(scene, last, ends);
        prover.warp(uint256(to) + scene.clockOffset);
        uint256 index = stream.currentIndex();
        stream.setSupply(supply);
        OpenStream.State memory later = stream.stateAt(_ends(last, 2));
        bool holds = both(_holds(scene, later), later.flow.supply == supply);
        unchecked {
            uint256 total = (_streamed(before, to, last + 2) << 20) + scene.remainder;
            uint256 growth = uint256(later.index.index) - scene.index;
            holds = both(holds, later.index.remainder < scene.supply);
            holds = both(holds, growth * scene.supply + later.index.remainder == total);
        }
        holds = both(holds, later.index.index == index);
        assert(holds);
    }

    /// @notice Without a supply nothing streams: money that waited goes on where it stood, its ends as much later.
    /// @custom:ranges the invariant; supply 0 before, ≥ 10^6 after; money waiting; any wait of less than 2^32 seconds in all
    function check_setSupply__after_none__goes_on_where_it_stood(
        Scene calldata scene,
        bool isOdd,
        uint64 supply,
        uint32 waited
    ) external {
        uint256 last = _lastBoundary(isOdd);
        prover.assume(scene.supply == 0);
        prover.assume(supply >= MIN_SUPPLY);
        prover.assume(uint256(scene.clockOffset) + waited < 2 ** 32);
        uint256[] memory ends = _ends(last, 0);
        _open(stream, scene, last, ends);
        prover.warp(uint256(scene.from) + scene.clockOffset + waited);
        uint256 index = stream.currentIndex();
        stream.setSupply(supply);
        OpenStream.State memory later = stream.stateAt(ends);
        bool holds = both(_holds(scene, later), index == scene.index);
        holds = both(holds, later.index.index == scene.index);
        holds = both(holds, later.index.remainder == scene.remainder);
        holds = both(holds, later.flow.checkpointAt == scene.from);
        holds = both(holds, later.flow.clockOffset == uint256(scene.clockOffset) + waited);
        for (uint256 i; i < LIVE; ++i) {
            holds = both(holds, later.rates[i] == scene.rates[i]);
        }
        assert(holds);
    }

    // ------------------------------------------------------------------ how

    /// @param end The boundary at which it must end.
    struct Funding {
        uint256 amountUsd6;
        uint256 dayCount;
        uint256 end;
    }

    /// @param skipped How many of the scene's first ends are not in the list.
    /// @param reached The last boundary that is not after the later time.
    /// @param passed How many of the list's ends are not after it.
    struct Passage {
        uint256 skipped;
        uint256 reached;
        uint256 passed;
    }

    function _advance(Scene calldata scene, uint256 last, uint40 to, Passage memory passage) private {
        prover.assume(scene.from <= to);
        prover.assume(to / BOUNDARY == passage.reached);
        prover.assume(scene.supply >= MIN_SUPPLY);
        uint256[] memory ends = _ends(last, passage.skipped);
        _open(stream, scene, last, ends);
        prover.warp(uint256(to) + scene.clockOffset);
        stream.poke();
        OpenStream.State memory later = stream.stateAt(_ends(last, passage.skipped + passage.passed));
        bool holds = _holds(scene, later);
        uint256 total = _streamed(_state(scene, last, ends), to, passage.reached);
        unchecked {
            total = (total << 20) + scene.remainder;
            uint256 growth = uint256(later.index.index) - scene.index;
            holds = both(holds, later.index.index >= scene.index);
            holds = both(holds, later.index.remainder < scene.supply);
            holds = both(holds, growth * scene.supply + later.index.remainder == total);
        }
        for (uint256 i; i < later.ends.length; ++i) {
            holds = both(holds, later.rates[i] == scene.rates[passage.passed + i]);
        }
        assert(both(holds, later.flow.checkpointAt == to));
    }

    /// @dev At the second of the checkpoint: the theorems on time say what was before.
    function _fund(Scene calldata scene, uint256 last, uint256[] memory ends, Funding memory funding)
        private
    {
        _open(stream, scene, last, ends);
        prover.assume(_endsAt(scene.from, funding));
        prover.assume(scene.supply >= MIN_SUPPLY);
        prover.assume(funding.amountUsd6 != 0);
        prover.assume(funding.amountUsd6 <= MAX_FUNDED - scene.fundedUsd6);
        prover.warp(uint256(scene.from) + scene.clockOffset);
        uint256 endsAt = stream.fund(funding.amountUsd6, funding.dayCount);
        OpenStream.State memory later = stream.stateAt(_with(ends, funding.end));
        bool holds = both(_holds(scene, later), endsAt == funding.end * BOUNDARY);
        (uint256 rate, bool areOthersKept) = _addedRate(_state(scene, last, ends), later, funding.end);
        unchecked {
            uint256 duration = funding.end * BOUNDARY - scene.from;
            holds = both(holds, both(areOthersKept, later.flow.fundingRemainder < duration));
            rate = rate * duration + later.flow.fundingRemainder;
            holds = both(holds, rate == (funding.amountUsd6 << 52) + scene.fundingRemainder);
            uint256 growth = uint256(later.index.index) - scene.index;
            holds = both(holds, growth * scene.supply + later.index.remainder == scene.remainder);
        }
        assert(both(holds, later.index.fundedUsd6 == scene.fundedUsd6 + funding.amountUsd6));
    }

    /// @dev The rule: after its days, rounded up to four hours for one day, and to midnight for more. As an equation of
    ///      a quotient, which halmos then knows.
    function _endsAt(uint256 from, Funding memory funding) private pure returns (bool) {
        uint256 grid = funding.dayCount == 1 ? BOUNDARY : STREAM;
        return (from + funding.dayCount * STREAM + grid - 1) / grid == funding.end * BOUNDARY / grid;
    }

    /// @dev `ends` and `end`, ascending and each once.
    function _with(uint256[] memory ends, uint256 end) private pure returns (uint256[] memory all) {
        uint256 place;
        while (place < ends.length && ends[place] < end) ++place;
        if (place < ends.length && ends[place] == end) return ends;
        all = new uint256[](ends.length + 1);
        all[place] = end;
        for (uint256 i; i < ends.length; ++i) {
            all[i < place ? i : i + 1] = ends[i];
        }
    }

    /// @return rate By how much the rate that ends at `end` has grown.
    /// @return areOthersKept Whether every other rate is the same.
    function _addedRate(OpenStream.State memory before, OpenStream.State memory later, uint256 end)
        private
        pure
        returns (uint256 rate, bool areOthersKept)
    {
        areOthersKept = true;
        uint256 known;
        for (uint256 i; i < later.ends.length; ++i) {
            uint256 earlier;
            if (known < before.ends.length && before.ends[known] == later.ends[i]) {
                earlier = before.rates[known++];
            }
            unchecked {
                if (later.ends[i] == end) rate = later.rates[i] - earlier;
                else areOthersKept = both(areOthersKept, later.rates[i] == earlier);
            }
        }
    }
}
