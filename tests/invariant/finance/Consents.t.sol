// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IAccessManager} from "@openzeppelin/contracts/access/manager/IAccessManager.sol";
import {Powers} from "../../../contracts/access/Powers.sol";
import {IVehicle, Office} from "../../../contracts/finance/IVehicle.sol";
import {ClusterSpec, IClusterRegistry} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {CallKind} from "../../../contracts/finance/ICovenants.sol";
import {IFacility, LoanTerms} from "../../../contracts/finance/IFacility.sol";
import {ProceedsKind} from "../../../contracts/revenue/interfaces/ICapitalProceeds.sol";
import {vm} from "../Vm.sol";
import {FinanceFixture} from "./FinanceFixture.sol";
import {LoanStub} from "./LoanStub.sol";

/// @notice Which offices have to agree, and how long everybody else can see it before anything happens.
contract ConsentsTest is FinanceFixture {
    address private constant LENDERS = address(0x1E4D);
    address private constant HEIR = address(0x4E14);

    LoanStub private senior;
    LoanStub private junior;

    address private _target;
    bytes private _data;

    function setUp() external {
        _deploy();
        (senior, junior) = _foundIndebted();
    }

    function _change() private pure returns (bytes memory) {
        return abi.encodeCall(IVehicle.changeSponsor, (HEIR));
    }

    function _expectMissing(Office office, address target, bytes memory data) private {
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_ConsentMissing.selector, office));
        vehicle.act(target, data);
    }

    function _expectNotice(uint256 readyAt, address target, bytes memory data) private {
        require(vehicle.readyAt(target, data) == readyAt);
        _warp(readyAt - 1);
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_NoticeRunning.selector, readyAt));
        vehicle.act(target, data);
        _warp(readyAt);
        vehicle.act(target, data);
    }

    function test_act__all_agree__at_once_and_once() external {
        _consent(TRUSTEE, address(vehicle), _change());
        _consent(SPONSOR, address(vehicle), _change());
        _consent(address(governor), address(vehicle), _change());
        vehicle.act(address(vehicle), _change());
        require(vehicle.sponsor() == HEIR);
        _expectMissing(Office.Trustee, address(vehicle), _change());
    }

    function test_act__call_made__the_sponsors_consent_is_spent() external {
        bytes memory data = abi.encodeCall(related.declare, (cluster, HEIR, 0, 0));
        _decide(address(related), data);
        require(vehicle.consentOf(address(related), data, Office.Sponsor).givenAt == 0);
    }

    function test_act__without_the_trustee__is_refused() external {
        _consent(SPONSOR, address(vehicle), _change());
        _expectMissing(Office.Trustee, address(vehicle), _change());
    }

    function test_leadAgent__senior_loan_is_repaid__is_the_junior_loans_agent() external {
        senior.set(LENDERS, 1, true);
        junior.set(AGENT, 1, false);
        (address agent, bool isInDefault) = vehicle.leadAgent();
        require(agent == LENDERS && isInDefault);
        senior.set(LENDERS, 0, false);
        (agent, isInDefault) = vehicle.leadAgent();
        require(agent == AGENT && !isInDefault);
    }

    /// @dev The rules of ICovenants. The trustee decides on day 0; lenders, holders and sponsor on days 1, 2 and 3.
    ///      Letters are their decisions in that order: yes, no or silent. The loan is in default, which changes nothing.
    function test_readyAt__ordinary_call__needs_only_trustee_and_sponsor() external {
        uint64 role = Powers.over(Powers.TRANSFER_AGENT, cluster);
        _use(address(authority), abi.encodeCall(authority.revokeRole, (role, AGENT)), CallKind.Other);
        LoanTerms memory terms;
        (terms.payee, terms.agent) = (SUPPLIER, address(senior));
        _use(address(junior), abi.encodeCall(IFacility.open, (terms, new uint16[](1))), CallKind.Other);
        _expectNotAllowed(STRANGER, _data);
        _use(address(identities), abi.encodeCall(identities.withdrawRules, (address(share))), CallKind.Other);
        _ready("ynny", 0);
        _ready("yyy-", 90);
        _blocked("-yyy", Office.Trustee);
        _blocked("nyyy", Office.Trustee);
        _blocked("yyyn", Office.Sponsor);
    }

    function _needsYes(address target, bytes memory data, CallKind kind, uint256 day) private {
        _use(target, data, kind);
        _ready("yyyy", day);
        _ready("yyy-", 90);
        if (kind != CallKind.ChangeDeal) _ready("ynyy", day);
        _blocked("yy-y", Office.Holders);
        _blocked("yyny", Office.Holders);
        _blocked("yyyn", Office.Sponsor);
        _blocked("-yyy", Office.Trustee);
    }

    function test_readyAt__sale_refinancing_and_appointments__need_the_holders_yes() external {
        _needsYes(
            address(vehicle),
            abi.encodeCall(vehicle.windUp, (HEIR, 1e6, ProceedsKind.Sale, 0)),
            CallKind.WindUp,
            0
        );
        _needsYes(
            address(related),
            abi.encodeCall(related.declare, (cluster, HEIR, 0, 0)),
            CallKind.DeclareRelated,
            0
        );
        _needsYes(
            address(offering), abi.encodeCall(offering.changePayee, (cluster, HEIR)), CallKind.ChangePayee, 16
        );
        LoanTerms memory terms;
        terms.payee = address(senior);
        _needsYes(
            address(junior), abi.encodeCall(IFacility.open, (terms, new uint16[](1))), CallKind.Refinance, 0
        );
        uint64 role = Powers.over(Powers.TRANSFER_AGENT, cluster);
        _needsYes(
            address(authority),
            abi.encodeCall(authority.grantRole, (role, HEIR, 0)),
            CallKind.AppointTransferAgent,
            0
        );
    }

    function test_readyAt__worse_deal__needs_the_lenders_too() external {
        _use(
            address(registry),
            abi.encodeCall(registry.scheduleSpec, (cluster, 0, _spec())),
            CallKind.ChangeDeal
        );
        _needsYes(address(offering), abi.encodeCall(offering.postpone, (cluster, 0)), CallKind.ChangeDeal, 0);
        _blocked("y-yy", Office.LeadAgent);
        _blocked("ynyy", Office.LeadAgent);
    }

    function _holdersAlone(address target, bytes memory data, CallKind kind) private {
        _use(target, data, kind);
        _ready("nnyn", 16);
        _ready("y-y-", 16);
        _ready("yyyy", 0);
        _blocked("--n-", Office.Trustee);
        if (kind == CallKind.DismissOperator) _ready("y-ny", 0);
        else _blocked("yy-y", Office.Holders);
    }

    /// @dev If the trustee could block a new operator, the offices could dismiss the old one and cause a default.
    function test_readyAt__sponsor_and_operator__nobody_blocks_the_holders() external {
        uint64 role = Powers.over(Powers.OPERATOR, cluster);
        _holdersAlone(address(vehicle), _change(), CallKind.ReplaceSponsor);
        _holdersAlone(
            address(authority), abi.encodeCall(authority.grantRole, (role, HEIR, 0)), CallKind.AppointOperator
        );
        _holdersAlone(
            address(authority),
            abi.encodeCall(authority.revokeRole, (role, OPERATOR)),
            CallKind.DismissOperator
        );
    }

    function _ordinary() private view returns (bytes memory) {
        return abi.encodeCall(authority.revokeRole, (Powers.over(Powers.TRANSFER_AGENT, cluster), AGENT));
    }

    function test_readyAt__new_sponsor__has_its_own_ninety_days() external {
        _consent(TRUSTEE, address(authority), _ordinary());
        _consent(address(governor), address(vehicle), _change());
        _warp(START + 90 days);
        vehicle.act(address(vehicle), _change());
        require(vehicle.sponsorSince() == time);
        require(vehicle.readyAt(address(authority), _ordinary()) == time + 90 days, "passed without a say");
    }

    function _use(address target, bytes memory data, CallKind kind) private {
        (_target, _data) = (target, data);
        require(covenants.kindOf(target, data) == kind, "another kind");
    }

    function _ready(bytes4 decisions, uint256 day) private {
        uint256 snapshot = _give(decisions);
        require(vehicle.readyAt(_target, _data) == START + day * 1 days, string(bytes.concat(decisions)));
        vm.revertToState(snapshot);
    }

    function _blocked(bytes4 decisions, Office office) private {
        uint256 snapshot = _give(decisions);
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_ConsentMissing.selector, office));
        vehicle.readyAt(_target, _data);
        vm.revertToState(snapshot);
    }

    function _give(bytes4 decisions) private returns (uint256 snapshot) {
        senior.set(LENDERS, 1, true);
        snapshot = vm.snapshotState();
        address[4] memory offices = [TRUSTEE, LENDERS, address(governor), SPONSOR];
        for (uint256 i = 0; i < 4; ++i) {
            _warp(START + i * 1 days);
            if (decisions[i] == "-") continue;
            vm.prank(offices[i]);
            vehicle.consent(_target, _data, decisions[i] == "y");
        }
    }

    function test_act__holders_replace_the_sponsor__their_consent_is_spent() external {
        vm.expectEmit(address(vehicle));
        emit IVehicle.ConsentChanged(
            keccak256(abi.encode(vehicle, _change())),
            Office.Holders,
            address(governor),
            true,
            address(vehicle),
            _change()
        );
        _consent(address(governor), address(vehicle), _change());
        _expectNotice(START + 14 days, address(vehicle), _change());
        require(vehicle.sponsor() == HEIR);
        _expectMissing(Office.Trustee, address(vehicle), _change());
    }

    /// @dev Attack 8 of this folder's README.
    function test_act__silent_sponsor__the_others_go_on_after_ninety_days() external {
        _consent(TRUSTEE, address(authority), _ordinary());
        _expectNotice(START + 90 days, address(authority), _ordinary());
    }

    function test_consent__after_120_days_or_without_the_office__counts_no_longer() external {
        _consent(TRUSTEE, address(vehicle), _change());
        _consent(SPONSOR, address(vehicle), _change());
        uint256 snapshot = vm.snapshotState();
        _warp(START + 120 days - 1);
        require(vehicle.consentOf(address(vehicle), _change(), Office.Trustee).agreed);
        _warp(START + 120 days);
        _expectMissing(Office.Trustee, address(vehicle), _change());
        vm.revertToState(snapshot);

        authority.revokeRole(Powers.over(Powers.TRUSTEE, cluster), TRUSTEE);
        _expectMissing(Office.Trustee, address(vehicle), _change());
    }

    function test_consent__by_a_stranger__is_refused() external {
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_NotAnOffice.selector, STRANGER));
        vm.prank(STRANGER);
        vehicle.consent(address(vehicle), _change(), true);
        // Without debt, the lead agent is the zero address.
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_NotAnOffice.selector, address(0)));
        vm.prank(address(0));
        vehicle.consent(address(vehicle), _change(), true);
        vm.expectRevert(abi.encodeWithSelector(IVehicle.Vehicle_NeedsConsent.selector, SPONSOR));
        vm.prank(SPONSOR);
        vehicle.changeSponsor(HEIR);
    }

    function test_consent__call_that_the_vehicle_never_makes__is_refused() external {
        _expectNotAllowed(address(registry), abi.encodeCall(registry.retire, (cluster)));
        _expectNotAllowed(address(registry), abi.encodeCall(registry.goLive, (cluster)));
        _expectNotAllowed(address(share), abi.encodeCall(share.issue, (new address[](0), new uint256[](0))));
        _expectNotAllowed(
            address(waterfall), abi.encodeCall(waterfall.appendTranche, (cluster, address(senior)))
        );
        _expectNotAllowed(address(usd), abi.encodeCall(usd.transfer, (SPONSOR, 1)));
        _expectNotAllowed(
            address(authority), abi.encodeCall(IAccessManager.renounceRole, (0, address(vehicle)))
        );
        _expectNotAllowed(address(offering), abi.encodeCall(offering.recordAccepted, (cluster, GPUS)));
        _expectNotAllowed(address(vehicle), abi.encodeCall(vehicle.issue, (SPONSOR, SHARE)));
        _expectNotAllowed(address(senior), "");
        _expectNotAllowed(address(identities), abi.encodeCall(identities.applyRules, (address(share))));
        _expectNotAllowed(address(related), abi.encodeCall(related.end, (cluster, HEIR, 0)));
    }

    function _expectNotAllowed(address target, bytes memory data) private {
        vm.expectRevert(
            abi.encodeWithSelector(IVehicle.Vehicle_CallNotAllowed.selector, target, bytes4(data))
        );
        vm.prank(SPONSOR);
        vehicle.consent(target, data, true);
    }

    function test_act__each_kind_of_call__reaches_its_contract() external {
        _decide(
            address(authority),
            abi.encodeCall(IAccessManager.grantRole, (Powers.over(Powers.OPERATOR, cluster), HEIR, uint32(0)))
        );
        (bool isOperator,) = authority.hasRole(Powers.over(Powers.OPERATOR, cluster), HEIR);
        require(isOperator);
        _decide(
            address(related),
            abi.encodeCall(related.declare, (cluster, HEIR, uint32(time / 1 hours), bytes32(0)))
        );
        require(related.relationOf(cluster, HEIR).isDeclared);
        _decide(address(offering), abi.encodeCall(offering.postpone, (cluster, uint40(DELIVER_BY + 1))));
        require(offering.termsOf(cluster).deliverBy == DELIVER_BY + 1);
        ClusterSpec memory spec = _spec();
        spec.region = "us-east-1";
        uint32 later = uint32(time / 1 hours + 200);
        _decide(address(registry), abi.encodeCall(IClusterRegistry.scheduleSpec, (cluster, later, spec)));
        (, uint32 scheduled) = registry.scheduledSpec(cluster);
        require(scheduled == later);
        uint16[] memory countries = new uint16[](1);
        countries[0] = 840;
        _decide(
            address(identities),
            abi.encodeCall(identities.scheduleCountries, (address(share), countries, false))
        );
        require(!identities.isCountryExcluded(address(share), 840));
    }

    function test_act__role_over_another_cluster__is_beyond_the_vehicle() external {
        uint64 role = Powers.over(Powers.OPERATOR, ClusterId.wrap(77));
        bytes memory data = abi.encodeCall(IAccessManager.grantRole, (role, HEIR, uint32(0)));
        _consent(SPONSOR, address(authority), data);
        _consent(TRUSTEE, address(authority), data);
        _consent(address(governor), address(authority), data);
        vm.expectPartialRevert(IAccessManager.AccessManagerUnauthorizedAccount.selector);
        vehicle.act(address(authority), data);
    }
}
