// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {ClusterId} from "../types/ClusterId.sol";

/// @notice The totals that a Vehicle reads from its facilities.
interface IDebt {
    function lentUsd6() external view returns (uint256);
    function debtUsd6() external view returns (uint256);
}

/// @notice A Vehicle for tests of facilities. Anyone can set its values and make calls through it.
contract TestVehicle {
    ClusterId public immutable clusterId;
    bool public isIssuer = true;
    uint256 public sharesSoldUsd6;

    uint32 private _plannedGpus;
    uint32 private _acceptedGpus;
    uint40 private _passedAt;
    uint64 private _pricePaidUsd6;
    IDebt[] private _facilities;

    constructor(ClusterId clusterId_) {
        clusterId = clusterId_;
    }

    function setIssuer(bool isIssuer_) external {
        isIssuer = isIssuer_;
    }

    function setHardware(
        uint32 plannedGpus,
        uint32 acceptedGpus,
        uint40 passedAt,
        uint64 pricePaidUsd6,
        uint256 sharesSoldUsd6_
    ) external {
        (_plannedGpus, _acceptedGpus, _passedAt) = (plannedGpus, acceptedGpus, passedAt);
        (_pricePaidUsd6, sharesSoldUsd6) = (pricePaidUsd6, sharesSoldUsd6_);
    }

    function addFacility(IDebt facility) external {
        _facilities.push(facility);
    }

    /// @notice Call `target` with `data`; its errors come through.
    function act(address target, bytes calldata data) external returns (bytes memory answer) {
        bool done;
        (done, answer) = target.call(data);
        if (done) return answer;
        assembly ("memory-safe") {
            revert(add(answer, 0x20), mload(answer))
        }
    }

    function offering() external pure returns (address) {
        return address(0x0FFE2);
    }

    /// @notice Encoded like IVehicle's structure.
    function hardware() external view returns (uint32, uint32, uint40, uint64) {
        return (_plannedGpus, _acceptedGpus, _passedAt, _pricePaidUsd6);
    }

    /// @notice Encoded like IVehicle's structure.
    function financing() external view returns (uint256 sold, uint256 lent, uint256 debt) {
        sold = sharesSoldUsd6;
        for (uint256 i; i < _facilities.length; ++i) {
            lent += _facilities[i].lentUsd6();
            debt += _facilities[i].debtUsd6();
        }
    }
}
