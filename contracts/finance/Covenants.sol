// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IAccessManager} from "@openzeppelin/contracts/access/manager/IAccessManager.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {Powers} from "../access/Powers.sol";
import {IHoldingRules} from "../compliance/interfaces/IHoldingRules.sol";
import {Epochs} from "../libraries/Epochs.sol";
import {IMetricsOracle} from "../oracle/interfaces/IMetricsOracle.sol";
import {ClusterSpec, IClusterRegistry} from "../registry/interfaces/IClusterRegistry.sol";
import {IRelatedParties} from "../registry/interfaces/IRelatedParties.sol";
import {IWaterfall} from "../revenue/interfaces/IWaterfall.sol";
import {IEnforcement} from "../share/interfaces/IEnforcement.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {Collateral} from "./Collateral.sol";
import {IAuction} from "./IAuction.sol";
import {CallKind, ICovenants} from "./ICovenants.sol";
import {IFacility} from "./IFacility.sol";
import {ILendingVault, LendingLimit} from "./ILendingVault.sol";
import {IOffering} from "./IOffering.sol";
import {Consent, Delivery, Hardware, IVehicle, NOTICE, Office, RoutineLimits, SILENCE} from "./IVehicle.sol";

/// @notice The system's contracts, as the shares of all releases name them.
interface IShareSystem {
    function ENFORCEMENT() external view returns (address);
    function WATERFALL() external view returns (address);
}

/// @notice See ICovenants.
contract Covenants is ICovenants {
    uint256 private constant NEVER = type(uint256).max;

    /// @dev A loan has a say if it is owed more than one of so many parts of all debt.
    uint256 private constant DEBT_PARTS = 20;

    uint256 private constant WEEK_EPOCHS = 168;

    /// @dev The position of `payee` among the arguments of `IFacility.open`.
    uint256 private constant PAYEE_ARGUMENT = 4;

    IVehicle public immutable VEHICLE;
    address private immutable AUTHORITY;
    IClusterRegistry private immutable REGISTRY;
    address private immutable IDENTITIES;
    IMetricsOracle private immutable ORACLE;
    address private immutable RELATED;
    IOffering private immutable OFFERING;

    constructor(
        address authority,
        IClusterRegistry registry,
        address identities,
        IMetricsOracle oracle,
        address related,
        IOffering offering
    ) {
        VEHICLE = IVehicle(msg.sender);
        (AUTHORITY, REGISTRY, IDENTITIES) = (authority, registry, identities);
        (ORACLE, RELATED, OFFERING) = (oracle, related, offering);
    }

    // ------------------------------------------------------------------ calls

    /// @inheritdoc ICovenants
    function kindOf(address target, bytes calldata data) public view returns (CallKind) {
        bytes4 selector = bytes4(data);
        // Until then, the sponsor could name itself as the governor.
        if (_clusterId() == ClusterId.wrap(0)) revert IVehicle.Vehicle_CallNotAllowed(target, selector);
        if (target == address(VEHICLE)) {
            if (selector == IVehicle.replaceTransferAgent.selector) return CallKind.ReplaceTransferAgent;
            if (selector == IVehicle.windUp.selector) return CallKind.WindUp;
            if (selector == IVehicle.changeSponsor.selector) return CallKind.ReplaceSponsor;
        } else if (target == address(OFFERING)) {
            if (selector == IOffering.changePayee.selector) return CallKind.ChangePayee;
            if (selector == IOffering.postpone.selector) return CallKind.ChangeDeal;
        } else if (target == address(REGISTRY)) {
            if (selector == IClusterRegistry.scheduleSpec.selector) return CallKind.ChangeDeal;
        } else if (target == IDENTITIES) {
            if (
                selector == IHoldingRules.scheduleLimits.selector
                    || selector == IHoldingRules.scheduleCountries.selector
                    || selector == IHoldingRules.withdrawRules.selector
            ) return CallKind.Other;
        } else if (target == AUTHORITY) {
            // An issuer is the admin of no other roles than its cluster's operator and transfer agent.
            bool isGrant = selector == IAccessManager.grantRole.selector;
            if (isGrant || selector == IAccessManager.revokeRole.selector) {
                bool isOperator = _argument(data, 0) == Powers.over(Powers.OPERATOR, _clusterId());
                if (isOperator) return isGrant ? CallKind.AppointOperator : CallKind.DismissOperator;
                return isGrant ? CallKind.AppointTransferAgent : CallKind.Other;
            }
        } else if (target == RELATED) {
            if (selector == IRelatedParties.declare.selector) return CallKind.DeclareRelated;
        } else if (selector == IEnforcement.cancelTransfers.selector) {
            if (target == _system().ENFORCEMENT()) return CallKind.CancelTransfers;
        } else if (selector == IWaterfall.drawReserve.selector) {
            if (target == _system().WATERFALL()) return CallKind.DrawReserve;
        } else if (selector == IFacility.open.selector && _rankOf(target) != NEVER) {
            address account = address(uint160(_argument(data, PAYEE_ARGUMENT)));
            return _rankOf(account) == NEVER ? CallKind.Other : CallKind.Refinance;
        }
        revert IVehicle.Vehicle_CallNotAllowed(target, selector);
    }

    function _system() private view returns (IShareSystem) {
        return IShareSystem(VEHICLE.share());
    }

    /// @dev Reads the word that the target will read. The target rejects a word with bits beyond its type.
    function _argument(bytes calldata data, uint256 index) private pure returns (uint256) {
        return uint256(bytes32(data[4 + 32 * index:]));
    }

    /// @inheritdoc ICovenants
    function readyAt(address target, bytes calldata data) external view returns (uint256 ready) {
        CallKind kind = kindOf(target, data);
        Consent memory holders = _consentOf(target, data, Office.Holders);
        if (kind == CallKind.CancelTransfers) {
            if (!holders.agreed) revert IVehicle.Vehicle_ConsentMissing(Office.Holders);
            return holders.givenAt;
        }
        Office missing;
        (ready, missing) = _withOffices(kind, target, data, holders.agreed);
        uint256 noticeEndsAt = holders.givenAt + NOTICE;
        if (kind == CallKind.ChangePayee) ready = Math.max(ready, noticeEndsAt);
        bool isRole = (kind >= CallKind.ReplaceSponsor && kind <= CallKind.AppointOperator)
            || kind == CallKind.ReplaceTransferAgent;
        if (holders.agreed && isRole) ready = Math.min(ready, noticeEndsAt);
        if (ready == NEVER) revert IVehicle.Vehicle_ConsentMissing(missing);
    }

    /// @return ready When all who decide are satisfied; NEVER if `missing` is not.
    function _withOffices(CallKind kind, address target, bytes calldata data, bool hasYes)
        private
        view
        returns (uint256 ready, Office missing)
    {
        Consent memory given = _consentOf(target, data, Office.Trustee);
        if (!given.agreed) return (NEVER, Office.Trustee);
        ready = given.givenAt;
        given = _consentOf(target, data, Office.Sponsor);
        if (given.givenAt == 0) ready = Math.max(ready, VEHICLE.sponsorSince()) + SILENCE;
        else if (!given.agreed) return (NEVER, Office.Sponsor);
        if (kind == CallKind.ChangeDeal && lenderAgents().length != 0) {
            if (!_consentOf(target, data, Office.LeadAgent).agreed) return (NEVER, Office.LeadAgent);
        }
        if (!hasYes && kind != CallKind.Other && kind != CallKind.DismissOperator) {
            return (NEVER, Office.Holders);
        }
    }

    /// @inheritdoc ICovenants
    function lenderAgents() public view returns (address[] memory agents) {
        agents = _facilities();
        uint256 totalUsd6 = VEHICLE.financing().debtUsd6;
        uint256 count = 0;
        for (uint256 i = 0; i < agents.length; ++i) {
            address facility = agents[i];
            if (_debtOf(facility) * DEBT_PARTS > totalUsd6) agents[count++] = IFacility(facility).agent();
        }
        assembly ("memory-safe") {
            mstore(agents, count)
        }
    }

    function _consentOf(address target, bytes calldata data, Office office)
        private
        view
        returns (Consent memory)
    {
        return VEHICLE.consentOf(target, data, office);
    }

    // ------------------------------------------------------------------ specifications

    /// @inheritdoc ICovenants
    function checkRoutine(ClusterSpec memory spec) external view {
        // Without reports, the Waterfall cannot leave a specification behind, and `distribute` reads each one.
        uint256 epoch = Epochs.epochAt(block.timestamp);
        uint256 since = REGISTRY.specEpochAt(_clusterId(), epoch);
        uint256 firstEpoch = _firstEpoch();
        uint256 reported = Math.max(firstEpoch, ORACLE.reading(_clusterId()).epoch);
        if (firstEpoch != 0 && reported + WEEK_EPOCHS < since && epoch < since + WEEK_EPOCHS) {
            revert IVehicle.Vehicle_ReportsBehind(Epochs.startOf(since + WEEK_EPOCHS));
        }
        checkCharter(spec);
    }

    /// @inheritdoc ICovenants
    function checkCharter(ClusterSpec memory spec) public view {
        ClusterSpec memory current = _specIn(Epochs.epochAt(block.timestamp));
        (uint32 gpus, uint32 tariff) = (spec.gpuCount, spec.tariffUsd6PerKwh);
        uint32 rate = spec.contractedRateUsd6PerGpuHour;
        (spec.gpuSetRoot, spec.documentsRoot) = (current.gpuSetRoot, current.documentsRoot);
        (spec.gpuCount, spec.tariffUsd6PerKwh) = (current.gpuCount, current.tariffUsd6PerKwh);
        spec.contractedRateUsd6PerGpuHour = current.contractedRateUsd6PerGpuHour;
        if (keccak256(abi.encode(spec)) != keccak256(abi.encode(current))) {
            revert IVehicle.Vehicle_NotRoutine();
        }

        RoutineLimits memory limits = VEHICLE.routineLimits();
        // Until the cluster is live, nobody has lent against GPUs that could go missing.
        uint256 fewest = _firstEpoch() == 0 ? 1 : current.gpuCount;
        // A price above its cap was agreed with the other values as they are. It must not block the replacement of a GPU.
        if (
            current.tariffUsd6PerKwh > limits.maxTariffUsd6PerKwh
                || current.contractedRateUsd6PerGpuHour > limits.maxContractedRateUsd6PerGpuHour
        ) {
            limits = RoutineLimits(
                current.gpuCount, current.tariffUsd6PerKwh, current.contractedRateUsd6PerGpuHour
            );
        }
        _check("gpuCount", gpus, fewest, limits.maxGpus);
        _check("tariffUsd6PerKwh", tariff, 0, limits.maxTariffUsd6PerKwh);
        _check("contractedRateUsd6PerGpuHour", rate, 0, limits.maxContractedRateUsd6PerGpuHour);
    }

    function _check(string memory term, uint256 value, uint256 min, uint256 max) private pure {
        if (value < min || value > max) revert IVehicle.Vehicle_TermOutOfRange(term, value, min, max);
    }

    // ------------------------------------------------------------------ loans

    /// @inheritdoc ICovenants
    function checkPayee(address facility, address account) external view returns (bool isRefinancing) {
        // The Offering never names a facility, the Vehicle or itself.
        if (account == payee()) return false;
        isRefinancing = _rankOf(account) < _rankOf(facility) && IFacility(account).isRepaying();
        if (!isRefinancing) revert ILendingVault.Facility_InvalidPayee(account);
    }

    /// @inheritdoc ICovenants
    function checkSweep(address facility) external view {
        address[] memory facilities = _facilities();
        for (uint256 i = facilities.length - 1; facilities[i] != facility; --i) {
            if (_debtOf(facilities[i]) != 0) revert ILendingVault.Facility_OwedBehind(facilities[i]);
        }
    }

    /// @inheritdoc ICovenants
    function payee() public view returns (address) {
        return OFFERING.termsOf(_clusterId()).payee;
    }

    /// @inheritdoc ICovenants
    function lendable(address refinanced) external view returns (uint256 amountUsd6, LendingLimit limit) {
        ClusterId id = _clusterId();
        (ClusterSpec memory spec, uint32 fromEpoch) = REGISTRY.scheduledSpec(id);
        // Its cost would rank before a lender who had no say in it.
        if (fromEpoch != 0) {
            try this.checkCharter(spec) {}
            catch {
                return (0, LendingLimit.SpecScheduled);
            }
        }
        address[] memory facilities = _facilities();
        (bool isAhead, bool isAuction) = (true, IAuction(VEHICLE.auction()).isSelling());
        for (uint256 i = 0; i < facilities.length; ++i) {
            address other = facilities[i];
            if (other == msg.sender) isAhead = false;
            if (other == refinanced || (refinanced != address(0) && !isAhead && !isAuction)) continue;
            if (IFacility(other).isInDefault()) return (0, LendingLimit.InDefault);
            if (!isAhead) continue;
            if (IFacility(other).isSwept()) return (0, LendingLimit.SweptAhead);
            // A loan that stays ahead can default again in a second, and the sale then closes below the new one.
            if (isAuction && _debtOf(other) != 0) return (0, LendingLimit.AuctionRunning);
        }
        // Refinancing is repayment. The old lender cannot stop it by a dispute or an auction.
        if (refinanced != address(0)) return (_debtOf(refinanced), LendingLimit.RefinancedDebt);
        if (isAuction) return (0, LendingLimit.AuctionRunning);
        return Collateral.lendableDown(VEHICLE, REGISTRY, ORACLE, id);
    }

    /// @inheritdoc ICovenants
    function firstFloorUsd6() external view returns (uint256) {
        uint256 firstEpoch = _firstEpoch();
        Hardware memory hardware = VEHICLE.hardware();
        Delivery memory delivery = VEHICLE.delivery();
        // GPUs can still be paid for during the auction, and a vote can remove some that were.
        hardware.acceptedGpus = delivery.isComplete ? delivery.deliveredGpus : hardware.plannedGpus;
        uint256 bookUsd6 =
            Collateral.valueDown(hardware, _specIn(firstEpoch).depreciationLifeSeconds, firstEpoch);
        return Math.max(bookUsd6 - bookUsd6 / 4, Math.ceilDiv(hardware.pricePaidUsd6, 10));
    }

    /// @dev 0 for the most senior facility; NEVER for an account that is none.
    function _rankOf(address account) private view returns (uint256) {
        address[] memory facilities = _facilities();
        for (uint256 i = 0; i < facilities.length; ++i) {
            if (facilities[i] == account) return i;
        }
        return NEVER;
    }

    function _specIn(uint256 epoch) private view returns (ClusterSpec memory spec) {
        // slither-disable-next-line unused-return
        (spec,) = REGISTRY.specAt(_clusterId(), epoch);
    }

    /// @dev 0 until the cluster is live.
    function _firstEpoch() private view returns (uint256 epoch) {
        // slither-disable-next-line unused-return
        (epoch,) = REGISTRY.epochRange(_clusterId());
    }

    /// @dev Each external call is written once: this code must fit into the Vehicle's creation code (EIP-3860).
    function _facilities() private view returns (address[] memory) {
        return VEHICLE.facilities();
    }

    function _debtOf(address facility) private view returns (uint256) {
        return IFacility(facility).debtUsd6();
    }

    function _clusterId() private view returns (ClusterId) {
        return VEHICLE.clusterId();
    }
}
