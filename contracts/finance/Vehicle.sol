// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20} from "@openzeppelin/contracts/token/ERC20/IERC20.sol";
import {SafeERC20} from "@openzeppelin/contracts/token/ERC20/utils/SafeERC20.sol";
import {Address} from "@openzeppelin/contracts/utils/Address.sol";
import {Math} from "@openzeppelin/contracts/utils/math/Math.sol";
import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {IAccessManager} from "@openzeppelin/contracts/access/manager/IAccessManager.sol";
import {Authorised} from "../access/Authorised.sol";
import {IAuthority} from "../access/interfaces/IAuthority.sol";
import {Powers} from "../access/Powers.sol";
import {HoldingLimits, IHoldingRules} from "../compliance/interfaces/IHoldingRules.sol";
import {Epochs} from "../libraries/Epochs.sol";
import {IMetricsOracle} from "../oracle/interfaces/IMetricsOracle.sol";
import {ClusterSpec, IClusterRegistry} from "../registry/interfaces/IClusterRegistry.sol";
import {IRelatedParties} from "../registry/interfaces/IRelatedParties.sol";
import {ICapitalProceeds, ProceedsKind} from "../revenue/interfaces/ICapitalProceeds.sol";
import {IncomeKind} from "../revenue/interfaces/IRevenueSink.sol";
import {IWaterfall} from "../revenue/interfaces/IWaterfall.sol";
import {IClusterShare} from "../share/interfaces/IClusterShare.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {MeterReading} from "../types/MeterReading.sol";
import {Consents} from "./Consents.sol";
import {IFacility} from "./IFacility.sol";
import {IOffering, OfferingState, OfferingTerms} from "./IOffering.sol";
import {Charter, Financing, Hardware, IVehicle} from "./IVehicle.sol";

/// @notice The contracts that a Vehicle works with, fixed at its construction.
struct VehicleSystem {
    IAuthority authority;
    IClusterRegistry registry;
    IHoldingRules identities;
    IMetricsOracle oracle;
    IWaterfall waterfall;
    ICapitalProceeds capital;
    IRelatedParties related;
    IOffering offering;
    IERC20 stablecoin;
}

/// @notice See IVehicle.
contract Vehicle is Consents, ReentrancyGuardTransient {
    using SafeERC20 for IERC20;

    /// @notice Availability that the registered GPUs need to be accepted, in 1/10,000.
    uint256 public constant MIN_AVAILABLE_BPS = 9500;

    uint256 public constant DEFAULT_TEST_EPOCHS = 168;
    uint256 public constant MAX_TEST_EPOCHS = 8760;

    /// @notice How many epochs a test can exceed the charter's length. A longer average could hide GPUs that died long
    ///         ago.
    uint256 public constant MAX_EXTRA_EPOCHS = 168;

    uint256 private constant BPS = 10_000;
    /// @dev The last day that the holding rules know, in 2149.
    uint16 private constant LOCKED = type(uint16).max;

    /// @dev Where the running test began: after `epoch`, when the meters had counted `availableGpuSeconds`.
    struct Test {
        uint32 epoch;
        uint56 availableGpuSeconds;
    }

    IClusterRegistry public immutable REGISTRY;
    IHoldingRules public immutable IDENTITIES;
    IMetricsOracle public immutable ORACLE;
    IWaterfall public immutable WATERFALL;
    ICapitalProceeds public immutable CAPITAL;
    IRelatedParties public immutable RELATED;
    IOffering public immutable OFFERING;
    IERC20 public immutable STABLECOIN;

    /// @inheritdoc IVehicle
    address public sponsor;
    /// @inheritdoc IVehicle
    ClusterId public clusterId;
    uint32 private _maxTariffUsd6PerKwh;
    uint32 private _maxContractedRateUsd6PerGpuHour;

    Hardware private _hardware;
    uint16 private _testEpochs;
    uint16[3] private _lockedUntilDay;
    Test private _test;
    address[] private _facilities;

    constructor(VehicleSystem memory system, address sponsor_) Authorised(system.authority) {
        if (sponsor_ == address(0)) revert Vehicle_ZeroAddress();
        (REGISTRY, IDENTITIES, ORACLE) = (system.registry, system.identities, system.oracle);
        (WATERFALL, CAPITAL, RELATED) = (system.waterfall, system.capital, system.related);
        (OFFERING, STABLECOIN) = (system.offering, system.stablecoin);
        sponsor = sponsor_;
    }

    modifier onlySelf() {
        if (msg.sender != address(this)) revert Vehicle_NeedsConsent(msg.sender);
        _;
    }

    // ------------------------------------------------------------------ before and during the sale

    /// @inheritdoc IVehicle
    function constitute(
        ClusterId clusterId_,
        address[] calldata facilities_,
        Charter calldata charter,
        OfferingTerms calldata terms
    ) external {
        if (msg.sender != sponsor) {
            revert Vehicle_NotTheSponsor(msg.sender, sponsor);
        }
        if (clusterId != ClusterId.wrap(0)) revert Vehicle_AlreadyConstituted(clusterId);
        address issuer = REGISTRY.issuerOf(clusterId_);
        if (issuer != address(this)) revert Vehicle_NotTheIssuer(clusterId_, issuer);
        if (REGISTRY.cluster(clusterId_).share == address(0)) revert Vehicle_NoShare(clusterId_);
        (ClusterSpec memory spec,) = REGISTRY.specAt(clusterId_, Epochs.epochAt(block.timestamp));
        _checkCharter(charter, spec);

        clusterId = clusterId_;
        _maxTariffUsd6PerKwh = charter.maxTariffUsd6PerKwh;
        _maxContractedRateUsd6PerGpuHour = charter.maxContractedRateUsd6PerGpuHour;
        _hardware.plannedGpus = spec.gpuCount;
        _hardware.pricePaidUsd6 = spec.pricePaidUsd6;
        _testEpochs = charter.testEpochs;
        _lockedUntilDay = charter.limits.lockedUntilDay;
        _facilities = facilities_;
        emit VehicleConstituted(clusterId_, facilities_, charter);

        for (uint256 i = 0; i < facilities_.length; ++i) {
            address vehicle = IFacility(facilities_[i]).vehicle();
            if (vehicle != address(this)) revert Vehicle_FacilityOfAnotherVehicle(facilities_[i], vehicle);
            WATERFALL.appendTranche(clusterId_, facilities_[i]);
        }
        IAuthority authority_ = IAuthority(authority());
        authority_.grantRole(Powers.over(Powers.OPERATOR, clusterId_), charter.operator, 0);
        authority_.grantRole(Powers.over(Powers.TRANSFER_AGENT, clusterId_), charter.transferAgent, 0);
        HoldingLimits memory limits = charter.limits;
        limits.lockedUntilDay = [LOCKED, LOCKED, LOCKED];
        IDENTITIES.scheduleLimits(_share(), limits);
        if (charter.excludedCountries.length != 0) {
            IDENTITIES.scheduleCountries(_share(), charter.excludedCountries, true);
        }
        OFFERING.offer(clusterId_, spec.gpuCount, terms);
    }

    function _checkCharter(Charter calldata charter, ClusterSpec memory spec) private pure {
        if (charter.operator == address(0) || charter.transferAgent == address(0)) {
            revert Vehicle_ZeroAddress();
        }
        _check("testEpochs", charter.testEpochs, 1, MAX_TEST_EPOCHS);
        // With caps below the registered terms, the TRUSTEE could not even register the serial numbers.
        _check("maxTariffUsd6PerKwh", charter.maxTariffUsd6PerKwh, spec.tariffUsd6PerKwh, type(uint32).max);
        _check(
            "maxContractedRateUsd6PerGpuHour",
            charter.maxContractedRateUsd6PerGpuHour,
            spec.contractedRateUsd6PerGpuHour,
            type(uint32).max
        );
    }

    function _check(string memory term, uint256 value, uint256 minimum, uint256 maximum) private pure {
        if (value < minimum || value > maximum) {
            revert Vehicle_TermOutOfRange(term, value, minimum, maximum);
        }
    }

    /// @inheritdoc IVehicle
    function issue(address investor, uint256 amount) external {
        if (msg.sender != address(OFFERING)) revert Vehicle_NotTheOffering(msg.sender);
        (address[] memory accounts, uint256[] memory amounts) = (new address[](1), new uint256[](1));
        (accounts[0], amounts[0]) = (investor, amount);
        IClusterShare(_share()).issue(accounts, amounts);
    }

    /// @inheritdoc IVehicle
    function goLive(bytes32 certificate) external onlyPower(Powers.TRUSTEE, clusterId) {
        ClusterId id = clusterId;
        if (OFFERING.stateOf(id) != OfferingState.Sold) revert Vehicle_NotSold(id);
        uint32 firstEpoch = _currentEpoch() + 1;
        uint256 deliverBy = OFFERING.termsOf(id).deliverBy;
        if (Epochs.startOf(firstEpoch) > deliverBy) {
            revert Vehicle_TooLateToGoLive(Epochs.startOf(firstEpoch), deliverBy);
        }
        // The root may be zero until the serial numbers are known, since a made-up one would stop the meters.
        (ClusterSpec memory spec,) = REGISTRY.specAt(id, firstEpoch);
        if (spec.gpuSetRoot == 0) revert Vehicle_NoGpuSet(firstEpoch);

        _test.epoch = firstEpoch - 1;
        emit HardwareInstalled(id, msg.sender, certificate);
        REGISTRY.goLive(id);
        HoldingLimits memory limits = IDENTITIES.limitsOf(_share());
        for (uint256 i = 0; i < 3; ++i) {
            // The offices can have loosened a lock-up before, and none becomes longer once shares exist.
            uint16 day = _lockedUntilDay[i];
            if (day < limits.lockedUntilDay[i]) limits.lockedUntilDay[i] = day;
        }
        IDENTITIES.scheduleLimits(_share(), limits);
    }

    // ------------------------------------------------------------------ routine

    /// @inheritdoc IVehicle
    function scheduleSpec(uint32 fromEpoch, ClusterSpec calldata spec)
        external
        onlyPower(Powers.TRUSTEE, clusterId)
    {
        (ClusterSpec memory current,) = REGISTRY.specAt(clusterId, _currentEpoch());
        ClusterSpec memory rest = spec;
        (rest.gpuSetRoot, rest.documentsRoot) = (current.gpuSetRoot, current.documentsRoot);
        (rest.gpuCount, rest.tariffUsd6PerKwh) = (current.gpuCount, current.tariffUsd6PerKwh);
        rest.contractedRateUsd6PerGpuHour = current.contractedRateUsd6PerGpuHour;
        if (keccak256(abi.encode(rest)) != keccak256(abi.encode(current))) revert Vehicle_NotRoutine();
        // Until the cluster is live, nobody has lent against GPUs that could go missing.
        uint256 fewest = _test.epoch == 0 ? 1 : current.gpuCount;
        // A value that the offices have raised above its cap must not block the replacement of a GPU.
        _check("gpuCount", spec.gpuCount, fewest, Math.max(_hardware.plannedGpus, current.gpuCount));
        _check(
            "tariffUsd6PerKwh",
            spec.tariffUsd6PerKwh,
            0,
            Math.max(_maxTariffUsd6PerKwh, current.tariffUsd6PerKwh)
        );
        _check(
            "contractedRateUsd6PerGpuHour",
            spec.contractedRateUsd6PerGpuHour,
            0,
            Math.max(_maxContractedRateUsd6PerGpuHour, current.contractedRateUsd6PerGpuHour)
        );
        REGISTRY.scheduleSpec(clusterId, fromEpoch, spec);
    }

    /// @inheritdoc IVehicle
    function withdrawSpec() external onlyPower(Powers.TRUSTEE, clusterId) {
        (, uint32 fromEpoch) = REGISTRY.scheduledSpec(clusterId);
        (uint32 firstEpoch,) = REGISTRY.epochRange(clusterId);
        if (fromEpoch != 0 && fromEpoch == firstEpoch) revert Vehicle_SpecInUse(fromEpoch);
        REGISTRY.withdrawSpec(clusterId);
    }

    /// @inheritdoc IVehicle
    function accept() external returns (bool passed) {
        ClusterId id = clusterId;
        Test memory began = _test;
        MeterReading memory reading = ORACLE.reading(id);
        uint32 lastEpoch = testEndsWith();
        if (lastEpoch == 0 || reading.epoch < lastEpoch) {
            revert Vehicle_TestRunning(reading.epoch, lastEpoch);
        }
        uint256 gpus = _gpusIn(began.epoch + 1);
        uint256 contracted = gpus * (reading.epoch - began.epoch) * Epochs.EPOCH_SECONDS;
        uint256 available = reading.availableGpuSeconds - began.availableGpuSeconds;
        // With fewer GPUs at the end, those that were removed could make up for dead ones.
        passed = available * BPS >= contracted * MIN_AVAILABLE_BPS && _gpusIn(reading.epoch) >= gpus
            && reading.epoch <= lastEpoch + MAX_EXTRA_EPOCHS;
        _test = Test({epoch: reading.epoch, availableGpuSeconds: reading.availableGpuSeconds});
        emit HardwareTested(id, passed, began.epoch, reading.epoch, gpus, available);
        if (!passed) return false;
        gpus = Math.min(gpus, _hardware.plannedGpus);
        _hardware.acceptedGpus = uint32(gpus);
        _hardware.passedAt = uint40(Epochs.endOf(reading.epoch));
        OFFERING.recordAccepted(id, gpus);
    }

    function _gpusIn(uint32 epoch) private view returns (uint256) {
        (ClusterSpec memory spec,) = REGISTRY.specAt(clusterId, epoch);
        return spec.gpuCount;
    }

    // ------------------------------------------------------------------ by consent

    /// @inheritdoc IVehicle
    function act(address target, bytes calldata data) external nonReentrant returns (bytes memory answer) {
        // Undistributed income can cure a default.
        (, bool isInDefault) = leadAgent();
        if (isInDefault) WATERFALL.distribute(clusterId);
        bytes32 callId = _spendConsents(target, data);
        emit CallMade(callId, msg.sender, target, data);
        return Address.functionCall(target, data);
    }

    /// @inheritdoc Consents
    function _checkCall(address target, bytes calldata data) internal view override {
        bytes4 selector = bytes4(data);
        if (target == address(this)) {
            if (selector == IVehicle.windUp.selector || selector == IVehicle.changeSponsor.selector) return;
        } else if (target == address(OFFERING)) {
            if (selector == IOffering.changePayee.selector || selector == IOffering.postpone.selector) {
                return;
            }
        } else if (target == address(REGISTRY)) {
            if (selector == IClusterRegistry.scheduleSpec.selector) return;
        } else if (target == address(IDENTITIES)) {
            if (
                selector == IHoldingRules.scheduleLimits.selector
                    || selector == IHoldingRules.scheduleCountries.selector
                    || selector == IHoldingRules.withdrawRules.selector
            ) return;
        } else if (target == authority()) {
            // An issuer is the admin of no other roles than its cluster's operator and transfer agent.
            if (
                selector == IAccessManager.grantRole.selector
                    || selector == IAccessManager.revokeRole.selector
            ) return;
        } else if (target == address(RELATED)) {
            if (selector == IRelatedParties.declare.selector) return;
        } else if (selector == IFacility.open.selector) {
            for (uint256 i = 0; i < _facilities.length; ++i) {
                if (target == _facilities[i]) return;
            }
        }
        revert Vehicle_CallNotAllowed(target, selector);
    }

    /// @inheritdoc Consents
    function _needsNotice(address, bytes calldata data) internal pure override returns (bool) {
        bytes4 selector = bytes4(data);
        return selector == IVehicle.windUp.selector || selector == IOffering.changePayee.selector;
    }

    /// @inheritdoc IVehicle
    function changeSponsor(address sponsor_) external onlySelf {
        if (sponsor_ == address(0)) revert Vehicle_ZeroAddress();
        emit SponsorChanged(sponsor, sponsor_);
        sponsor = sponsor_;
    }

    /// @inheritdoc IVehicle
    function windUp(address payer, uint256 priceUsd6, ProceedsKind kind, bytes32 document) external onlySelf {
        ClusterId id = clusterId;
        // slither-disable-next-line unused-return
        (, bool isInDefault) = leadAgent();
        // slither-disable-next-line unused-return
        WATERFALL.distribute(id);
        uint256 before = STABLECOIN.balanceOf(address(this));
        if (priceUsd6 != 0) STABLECOIN.safeTransferFrom(payer, address(this), priceUsd6);
        uint256 received = Math.saturatingSub(STABLECOIN.balanceOf(address(this)), before);
        if (received != priceUsd6) revert Vehicle_Short(priceUsd6, received);

        uint256 left = priceUsd6 - _repayLenders(priceUsd6);
        uint256 lendersUsd6 = priceUsd6 - left;
        uint256 debtUsd6 = financing().debtUsd6;
        if (debtUsd6 != 0 && !isInDefault) revert Vehicle_LendersUnpaid(debtUsd6);
        uint256 operatorUsd6 = _payOperator(id, left, document);
        left -= operatorUsd6;
        emit ClusterWoundUp(id, payer, kind, document, priceUsd6, lendersUsd6, operatorUsd6, left);
        REGISTRY.retire(id);
        if (left == 0) return;
        STABLECOIN.forceApprove(address(CAPITAL), left);
        CAPITAL.depositProceeds(id, left, kind, document);
    }

    function _repayLenders(uint256 limitUsd6) private returns (uint256 paidUsd6) {
        for (uint256 i = 0; i < _facilities.length; ++i) {
            address facility = _facilities[i];
            uint256 left = limitUsd6 - paidUsd6;
            STABLECOIN.forceApprove(facility, left);
            paidUsd6 += IFacility(facility).repay(left);
            STABLECOIN.forceApprove(facility, 0);
        }
    }

    /// @dev The operator ranks first for income, so all of this payment reaches it.
    function _payOperator(ClusterId id, uint256 limitUsd6, bytes32 document)
        private
        returns (uint256 paidUsd6)
    {
        paidUsd6 = Math.min(limitUsd6, WATERFALL.state(id).operatorShortfall);
        if (paidUsd6 == 0) return 0;
        STABLECOIN.forceApprove(address(WATERFALL), paidUsd6);
        // slither-disable-next-line unused-return
        WATERFALL.receiveIncome(id, paidUsd6, IncomeKind.Other, document);
        // slither-disable-next-line unused-return
        WATERFALL.distribute(id);
    }

    // ------------------------------------------------------------------ views

    /// @inheritdoc IVehicle
    function isIssuer() external view returns (bool) {
        return clusterId != ClusterId.wrap(0) && REGISTRY.issuerOf(clusterId) == address(this);
    }

    /// @inheritdoc IVehicle
    function offering() external view returns (address) {
        return address(OFFERING);
    }

    /// @inheritdoc IVehicle
    function hardware() external view returns (Hardware memory) {
        return _hardware;
    }

    /// @inheritdoc IVehicle
    function financing() public view returns (Financing memory totals) {
        totals.sharesSoldUsd6 = OFFERING.soldUsd6(clusterId);
        for (uint256 i = 0; i < _facilities.length; ++i) {
            totals.lentUsd6 += IFacility(_facilities[i]).lentUsd6();
            totals.debtUsd6 += IFacility(_facilities[i]).debtUsd6();
        }
    }

    /// @inheritdoc IVehicle
    function facilities() external view returns (address[] memory) {
        return _facilities;
    }

    /// @inheritdoc IVehicle
    function testEndsWith() public view returns (uint32 epoch) {
        return _test.epoch == 0 ? 0 : _test.epoch + _testEpochs;
    }

    /// @inheritdoc IVehicle
    function leadAgent() public view returns (address agent, bool isInDefault) {
        for (uint256 i = 0; i < _facilities.length; ++i) {
            IFacility facility = IFacility(_facilities[i]);
            if (facility.debtUsd6() != 0) return (facility.agent(), facility.isInDefault());
        }
    }

    /// @inheritdoc Consents
    function _leadAgent() internal view override returns (address agent, bool isInDefault) {
        return leadAgent();
    }

    /// @inheritdoc Consents
    function _clusterId() internal view override returns (ClusterId) {
        return clusterId;
    }

    /// @inheritdoc Consents
    function _sponsor() internal view override returns (address) {
        return sponsor;
    }

    function _share() private view returns (address) {
        return REGISTRY.cluster(clusterId).share;
    }

    function _currentEpoch() private view returns (uint32) {
        return uint32(Epochs.epochAt(block.timestamp));
    }
}
