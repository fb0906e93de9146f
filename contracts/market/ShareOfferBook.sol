// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IClusterRegistry} from "../registry/interfaces/IClusterRegistry.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {IShareOfferBook} from "./interfaces/IOfferBook.sol";
import {OfferBook} from "./OfferBook.sol";

/// @notice The views of a Vehicle and of its Auction that the markets read.
interface IAuctioned {
    function auction() external view returns (address);
    function stage() external view returns (uint256);
}

/// @notice See IShareOfferBook.
abstract contract ShareOfferBook is IShareOfferBook, OfferBook {
    /// @dev Ten times what either view needs. A caller who starves it keeps too little gas to post or take an offer.
    uint256 private constant VIEW_GAS = 100_000;

    IClusterRegistry public immutable REGISTRY;

    constructor(IClusterRegistry registry) {
        REGISTRY = registry;
    }

    /// @inheritdoc IShareOfferBook
    function isLapsed(bytes32 offerId) public view returns (bool) {
        Entry storage entry = _entries[offerId];
        return entry.auction != address(0) && entry.auctionStage != _stageOf(entry.auction);
    }

    function _noteAuctionStage(bytes32 offerId, ClusterId clusterId) internal {
        address auction = address(uint160(_ask(REGISTRY.issuerOf(clusterId), IAuctioned.auction.selector)));
        if (auction == address(0)) return;
        Entry storage entry = _entries[offerId];
        (entry.auction, entry.auctionStage) = (auction, _stageOf(auction));
    }

    function _checkNotLapsed(bytes32 offerId) internal view {
        if (isLapsed(offerId)) revert OfferBook_AuctionSince(offerId);
    }

    function _stageOf(address auction) private view returns (uint24) {
        return uint24(_ask(auction, IAuctioned.stage.selector));
    }

    /// @dev Zero without an answer: an issuer need not be a Vehicle.
    function _ask(address target, bytes4 selector) private view returns (uint256) {
        // slither-disable-next-line low-level-calls
        (bool ok, bytes memory answer) = target.staticcall{gas: VIEW_GAS}(abi.encodePacked(selector));
        return ok ? uint256(bytes32(answer)) : 0;
    }
}
