// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC721Errors} from "@openzeppelin/contracts/interfaces/draft-IERC6093.sol";
import {InflowPausable} from "../../../contracts/access/InflowPausable.sol";
import {Powers} from "../../../contracts/access/Powers.sol";
import {ILeases, Lease, LeaseOffer} from "../../../contracts/market/interfaces/ILeases.sol";
import {IOfferBook} from "../../../contracts/market/interfaces/IOfferBook.sol";
import {Vice} from "../../../contracts/mocks/HostileUsd.sol";
import {ClusterStatus} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {vm} from "../Vm.sol";
import {MarketFixture} from "./MarketFixture.sol";

/// @notice Offers of GPUs, renting, notices and resale.
contract RentingTest is MarketFixture {
    function setUp() external {
        _deploy();
    }

    function test_rent__lessee_without_attestation__pays_in_full_and_holds_the_token() external {
        LeaseOffer memory offer = _capacity();
        bytes32 offerId = keccak256(abi.encode(offer));
        vm.expectEmit(address(leases));
        emit ILeases.OfferPosted(offerId, cluster, OPERATOR, offer, "H100", "eu-north-1");
        _post(offer);
        vm.expectEmit(address(leases));
        emit ILeases.Rented(1, cluster, MIRA, offerId, 40, PRICE, FIRST, FIRST + 720, 24);
        require(_rent(offer, 40, FIRST, FIRST + 720) == 1 && leases.ownerOf(1) == MIRA, "another token");
        require(!identities.canReceive(MIRA) && _spent(MIRA) == 63_360e6, "another payment");
        Lease memory expected = Lease(cluster, 40, PRICE, FIRST, FIRST + 720, FIRST, 1000, false);
        require(keccak256(abi.encode(leases.lease(1))) == keccak256(abi.encode(expected)), "other terms");
        _expect(IERC721Errors.ERC721NonexistentToken.selector, abi.encode(2));
        leases.lease(2);
    }

    function test_post__bad_terms__refused_with_the_limits() external {
        LeaseOffer memory offer = _capacity();
        offer.fromEpoch = FIRST - 100;
        offer.endFeeBps = 10_001;
        _expectRange("endFeeBps", 10_001, 0, 10_000);
        _post(offer);
        offer.minHours = 2001;
        _expectRange("minHours", 2001, 1, 2000);
        _post(offer);
        offer.untilEpoch = FIRST;
        _expectRange("untilEpoch", FIRST, FIRST + 1, FIRST + 43_800);
        _post(offer);
        offer.priceUsd6PerGpuHour = 0;
        _expectRange("priceUsd6PerGpuHour", 0, 1, type(uint32).max);
        _post(offer);
        offer.gpus = 65;
        _expectRange("gpus", 65, 1, 64);
        _post(offer);
        offer.maker = MIRA;
        _expectNoOperator(MIRA);
        _post(offer);
    }

    function test_rent__outside_the_offer__refused_with_the_limits() external {
        LeaseOffer memory offer = _post(_capacity());
        _expectRange("gpus", 0, 1, 2048);
        _rent(offer, 0, FIRST, FIRST + 24);
        _expectRange("untilEpoch", FIRST + 23, FIRST + 24, FIRST + 2000);
        _rent(offer, 1, FIRST, FIRST + 23);
        _expectRange("fromEpoch", type(uint32).max, FIRST, FIRST + 1976);
        _rent(offer, 1, type(uint32).max, 0);
        _warpTo(FIRST);
        _expectRange("fromEpoch", FIRST, FIRST + 1, FIRST + 1976);
        _rent(offer, 1, FIRST, FIRST + 24);
    }

    function test_rent__taken_twice_reserved_expired_or_cancelled__refused() external {
        LeaseOffer memory offer = _capacity();
        offer.taker = MIRA;
        _rent(_post(offer), 40, FIRST, FIRST + 24);
        vm.expectPartialRevert(IOfferBook.OfferBook_NotEnoughLeft.selector);
        _rent(offer, 40, FIRST, FIRST + 24);
        vm.expectPartialRevert(IOfferBook.OfferBook_NotTheTaker.selector);
        leases.rent(offer, 1, FIRST, FIRST + 24);
        _warp(offer.expiresAt);
        vm.expectPartialRevert(IOfferBook.OfferBook_Expired.selector);
        _rent(offer, 1, FIRST + 24, FIRST + 48);
        vm.expectPartialRevert(IOfferBook.OfferBook_NotTheMaker.selector);
        leases.cancel(offer);
        vm.prank(OPERATOR);
        leases.cancel(offer);
        vm.expectPartialRevert(IOfferBook.OfferBook_NotOpen.selector);
        _rent(offer, 1, FIRST + 24, FIRST + 48);
    }

    function test_rent__paused_stale_suspended_or_retired__refused() external {
        LeaseOffer memory offer = _post(_capacity());
        waterfall.pauseInflow(1);
        _expect(InflowPausable.InflowPausable_Paused.selector, abi.encode(time + 1));
        _rent(offer, 1, FIRST + 24, FIRST + 48);
        _warp(time + 1);
        _rent(offer, 1, FIRST + 24, FIRST + 48);
        _warpTo(FIRST + 4);
        _expect(ILeases.Leases_Stale.selector, abi.encode(cluster));
        _rent(offer, 1, FIRST + 24, FIRST + 48);
        registry.suspend(cluster);
        _expect(ILeases.Leases_NotLive.selector, abi.encode(cluster, ClusterStatus.Suspended));
        _rent(offer, 1, FIRST + 24, FIRST + 48);
        registry.retire(cluster);
        _expect(ILeases.Leases_NotLive.selector, abi.encode(cluster, ClusterStatus.Retired));
        _post(_capacity());
    }

    function test_rent__stablecoin_takes_a_fee__refused() external {
        LeaseOffer memory offer = _post(_capacity());
        _rent(offer, 1, FIRST, FIRST + 100);
        usd.setVice(Vice.Fee);
        _expect(ILeases.Leases_PaymentShort.selector, abi.encode(220e6, 217_800_000));
        _rent(offer, 1, FIRST, FIRST + 100);
    }

    function test_rent__largest_lease__is_placed_and_settled_exactly() external {
        _found(1_000_000);
        LeaseOffer memory offer = _capacity();
        (offer.gpus, offer.priceUsd6PerGpuHour, offer.untilEpoch) =
        (1_000_000, type(uint32).max, FIRST + 43_800);
        _rent(_post(offer), 2048, FIRST, FIRST + 43_800);
        _place(_gpus(1, 2048), new bytes(255));
        _warpTo(FIRST + 43_800);
        _settle(1, FIRST, FIRST + 43_800, 1024 * 43_800 * 3600);
        uint256 half = 1024 * 43_800 * (2 ** 32 - 1);
        require(_spent(MIRA) == half && leases.passRent(cluster) == half, "not half each");
    }

    function test_place__gpu_replaced_in_mid_lease__acts_from_the_next_hour() external {
        _rent(_post(_capacity()), 2, FIRST + 10, FIRST + 40);
        vm.expectEmit(address(leases));
        emit ILeases.Placed(1, cluster, FIRST + 10, _gpus(1, 2), "a.example");
        _place(_gpus(1, 2), "a.example");
        _warpTo(FIRST + 38);
        vm.expectEmit(address(leases));
        emit ILeases.Placed(1, cluster, FIRST + 39, _gpus(2, 2), "b.example");
        _place(_gpus(2, 2), "b.example");
        _warpTo(FIRST + 39);
        _expectOver(FIRST + 40);
        _place(_gpus(1, 2), "");
    }

    function test_place__bad_arguments__refused() external {
        _rent(_post(_capacity()), 2, FIRST, FIRST + 24);
        _expectRange("gpuIds.length", 3, 0, 2);
        _place(_gpus(1, 3), "");
        _expectRange("host.length", 256, 0, 255);
        _place(_gpus(1, 2), new bytes(256));
        bytes32[] memory twice = _gpus(7, 2);
        twice[1] = twice[0];
        _expect(ILeases.Leases_GpusNotAscending.selector, abi.encode(1, 7));
        _place(twice, "");
    }

    function test_announceCurtailment__only_by_the_operator_before_the_hour() external {
        _expectNoOperator(address(this));
        leases.announceCurtailment(cluster, FIRST, FIRST + 2, 32);
        _expectRange("fromEpoch", FIRST - 1, FIRST, FIRST + 43_799);
        _announce(FIRST - 1, FIRST + 2, 32);
        _expectRange("untilEpoch", FIRST, FIRST + 1, FIRST + 43_800);
        _announce(FIRST, FIRST, 32);
        _expectRange("gpus", 65, 0, 64);
        _announce(FIRST, FIRST + 2, 65);
        vm.expectEmit(address(leases));
        emit ILeases.CurtailmentAnnounced(cluster, FIRST, FIRST + 2, 32);
        _announce(FIRST, FIRST + 2, 32);
    }

    function test_setKey__after_a_resale__only_by_the_buyer_until_the_last_hour() external {
        _rent(_post(_capacity()), 2, FIRST, FIRST + 24);
        _warpTo(FIRST + 23);
        _transfer(MIRA, BEN, 1);
        _expect(ILeases.Leases_NotTheHolder.selector, abi.encode(1, MIRA, BEN));
        _setKey(MIRA, "key");
        _expectRange("sshKey.length", 2049, 0, 2048);
        _setKey(BEN, new bytes(2049));
        vm.expectEmit(address(leases));
        emit ILeases.KeySet(1, cluster, BEN, "key");
        _setKey(BEN, "key");
        _warpTo(FIRST + 24);
        _expectOver(FIRST + 24);
        _setKey(BEN, "key");
    }

    function test_transfer__by_a_stranger_to_the_contract_or_too_late__refused() external {
        _rent(_post(_capacity()), 2, FIRST, FIRST + 24);
        _expect(IERC721Errors.ERC721InsufficientApproval.selector, abi.encode(this, 1));
        leases.transferFrom(MIRA, BEN, 1);
        _expect(IERC721Errors.ERC721InvalidReceiver.selector, abi.encode(leases));
        _transfer(MIRA, address(leases), 1);
        _warpTo(FIRST + 24);
        _expectOver(FIRST + 24);
        _transfer(MIRA, BEN, 1);
    }

    function test_attack__seller_ends_a_listed_lease__the_purchase_fails() external {
        _rent(_post(_capacity()), 16, FIRST + 1000, FIRST + 1720);
        vm.prank(MIRA);
        leases.approve(address(this), 1);
        _end(MIRA, 1);
        _expectOver(FIRST + 1000);
        leases.transferFrom(MIRA, BEN, 1);
        _expectOver(FIRST + 1000);
        _setKey(MIRA, "key");
    }

    function test_attack__operator_rents_to_a_friend_for_a_cent__dismissal_stops_it() external {
        LeaseOffer memory offer = _capacity();
        offer.priceUsd6PerGpuHour = 10_000;
        _rent(_post(offer), 32, FIRST, FIRST + 2000);
        authority.revokeRole(Powers.over(Powers.OPERATOR, cluster), OPERATOR);
        _expectNoOperator(OPERATOR);
        _rent(offer, 32, FIRST, FIRST + 2000);
        _expectNoOperator(OPERATOR);
        _place(_gpus(1, 32), "");
        _warpTo(FIRST + 2000);
        _settle(1, FIRST, FIRST + 2000, 32 * 2000 * 3600);
        require(_spent(MIRA) == 0 && leases.dueUsd6(cluster) == 0, "it cost more than the rent");
    }

    function _place(bytes32[] memory gpuIds, bytes memory host) private {
        vm.prank(OPERATOR);
        leases.place(1, gpuIds, host);
    }

    function _announce(uint32 from, uint32 until, uint32 gpus) private {
        vm.prank(OPERATOR);
        leases.announceCurtailment(cluster, from, until, gpus);
    }

    function _setKey(address caller, bytes memory key) private {
        vm.prank(caller);
        leases.setKey(1, key);
    }

    function _expectOver(uint32 until) private {
        _expect(ILeases.Leases_Over.selector, abi.encode(1, until));
    }

    function _expectNoOperator(address account) private {
        _expect(ILeases.Leases_NotAnOperator.selector, abi.encode(cluster, account));
    }

    function _gpus(uint256 first, uint256 count) private pure returns (bytes32[] memory ids) {
        ids = new bytes32[](count);
        for (uint256 i; i < count; ++i) {
            ids[i] = bytes32(first + i);
        }
    }
}
