// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IVehicle, Office} from "../../../contracts/finance/IVehicle.sol";
import {vm} from "../Vm.sol";
import {OwnersFixture} from "./OwnersFixture.sol";

/// @notice For the tests of the 18 faults of release 0.4.0 (`test_fault`) and their relatives. Each attack fails.
abstract contract PromisesFixture is OwnersFixture {
    function _offices(address target, bytes memory data) internal {
        _consent(SPONSOR, target, data);
        _consent(TRUSTEE, target, data);
    }

    function _expectMissing(Office office, address target, bytes memory data) internal {
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_ConsentMissing.selector, office));
        vehicle.act(target, data);
    }
}
