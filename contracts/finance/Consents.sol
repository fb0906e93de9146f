// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Authorised} from "../access/Authorised.sol";
import {IAuthority} from "../access/interfaces/IAuthority.sol";
import {Powers} from "../access/Powers.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {Consent, IVehicle, Office} from "./IVehicle.sol";

/// @notice Records the consents of a cluster's offices. See IVehicle.
/// @dev Each consent is stored by office, with the account that gave it. It stops counting when that account loses the
///      office, so nothing has to be deleted.
abstract contract Consents is IVehicle, Authorised {
    /// @notice How long a consent or an objection counts, in seconds.
    uint256 public constant CONSENT_SECONDS = 120 days;

    /// @notice Notice period of calls that holders or lenders may want to contest, in seconds.
    uint256 public constant NOTICE_SECONDS = 14 days;

    /// @notice How long the others wait for a sponsor who says nothing, in seconds.
    uint256 public constant SILENCE_SECONDS = 90 days;

    mapping(bytes32 callId => mapping(Office office => Consent)) private _consents;

    // ------------------------------------------------------------------ given by the Vehicle

    /// @dev Refuse a call that the Vehicle never makes.
    function _checkCall(address target, bytes calldata data) internal view virtual;

    /// @dev Whether a call needs notice even if all offices agree.
    function _needsNotice(address target, bytes calldata data) internal view virtual returns (bool);

    function _clusterId() internal view virtual returns (ClusterId);

    function _sponsor() internal view virtual returns (address);

    /// @dev See IVehicle.leadAgent.
    function _leadAgent() internal view virtual returns (address agent, bool isInDefault);

    // ------------------------------------------------------------------ consents

    /// @inheritdoc IVehicle
    function consent(address target, bytes calldata data, bool agreed) external {
        _checkCall(target, data);
        bool isOffice = false;
        for (uint256 i = 0; i <= uint256(type(Office).max); ++i) {
            Office office = Office(i);
            if (!_holds(msg.sender, office)) continue;
            isOffice = true;
            bytes32 callId = _callId(target, data);
            _consents[callId][office] =
                Consent({account: msg.sender, givenAt: uint40(block.timestamp), agreed: agreed});
            emit ConsentChanged(callId, office, msg.sender, agreed, target, data);
        }
        if (!isOffice) revert Vehicle_NotAnOffice(msg.sender);
    }

    /// @dev Spend the consents to a call, or refuse it.
    function _spendConsents(address target, bytes calldata data) internal returns (bytes32 callId) {
        _checkCall(target, data);
        uint256 ready = readyAt(target, data);
        if (block.timestamp < ready) revert Vehicle_NoticeRunning(ready);
        callId = _callId(target, data);
        for (uint256 i = 0; i <= uint256(type(Office).max); ++i) {
            delete _consents[callId][Office(i)];
        }
    }

    /// @inheritdoc IVehicle
    function readyAt(address target, bytes calldata data) public view returns (uint256) {
        uint256 lastAt = _agreedAt(target, data, Office.Trustee);
        (address agent, bool isInDefault) = _leadAgent();
        if (agent != address(0)) lastAt = Math.max(lastAt, _agreedAt(target, data, Office.LeadAgent));

        uint256 withoutSponsor = lastAt + (isInDefault ? NOTICE_SECONDS : SILENCE_SECONDS);
        Consent memory ofSponsor = consentOf(target, data, Office.Sponsor);
        if (!ofSponsor.agreed) {
            if (ofSponsor.givenAt != 0 && !isInDefault) revert Vehicle_ConsentMissing(Office.Sponsor);
            return withoutSponsor;
        }
        uint256 notice = _needsNotice(target, data) ? NOTICE_SECONDS : 0;
        // A sponsor who agrees late makes nobody wait longer.
        return Math.min(withoutSponsor, Math.max(lastAt, ofSponsor.givenAt) + notice);
    }

    function _agreedAt(address target, bytes calldata data, Office office) private view returns (uint256) {
        Consent memory given = consentOf(target, data, office);
        if (!given.agreed) revert Vehicle_ConsentMissing(office);
        return given.givenAt;
    }

    /// @inheritdoc IVehicle
    function consentOf(address target, bytes calldata data, Office office)
        public
        view
        returns (Consent memory given)
    {
        given = _consents[_callId(target, data)][office];
        if (given.givenAt + CONSENT_SECONDS <= block.timestamp || !_holds(given.account, office)) {
            delete given;
        }
    }

    function _holds(address account, Office office) private view returns (bool isMember) {
        if (office == Office.Sponsor) return account == _sponsor();
        if (office == Office.Trustee) {
            // Cluster roles never have an execution delay.
            // slither-disable-next-line unused-return
            (isMember,) = IAuthority(authority()).hasRole(Powers.over(Powers.TRUSTEE, _clusterId()), account);
            return isMember;
        }
        // slither-disable-next-line unused-return
        (address agent,) = _leadAgent();
        return agent != address(0) && account == agent;
    }

    function _callId(address target, bytes calldata data) private pure returns (bytes32) {
        return keccak256(abi.encode(target, data));
    }
}
